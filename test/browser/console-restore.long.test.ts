/** The console during a restore of the whole cluster, when the space `default` rejects clients. */
import { describe, test } from 'node:test'
import { missing } from '../compatibility/etcd/etcd.testkit.ts'
import { consoleStage, shows } from './console.testkit.ts'

describe('the console', { skip: missing('chromium') }, () => {
  const stage = consoleStage()

  test('says that a restore is unfinished', async () => {
    const { maintenance } = stage.client
    await maintenance.finishUpgrade()
    const plan = { snapshot: 'monday', steps: 4, bumpRevision: 0 }
    await maintenance.restore({ type: 'beginCluster', backup: new Uint8Array(32), revision: 7, ...plan })
    const { page } = await stage.opened('')
    await shows(page, 'The restore of this cluster is unfinished, at step 1 of 4')
    await page.close()
  })
})
