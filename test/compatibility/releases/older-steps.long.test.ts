/** What a client of 0.8.0, which knows no steps, does to jobs that have some. It runs in the simulator, to skip the waits. */
import assert from 'node:assert/strict'
import { dirname, join } from 'node:path'
import { describe } from 'node:test'
import { pathToFileURL } from 'node:url'
import type { connectClient } from '../../../src/client/index.ts'
import { Shop } from '../../../src/client/queue/steps/orders.testkit.ts'
import { clusterTest } from '../../../src/client/simulated.testkit.ts'
import { buildOlder, missing, RELEASES } from './older.testkit.ts'

const { commit } = RELEASES.find(({ version }) => version === '0.8.0') ?? assert.fail()
const SWEPT_MS = 65_000

void describe('a client of 0.8.0', { skip: missing(commit) }, async () => {
  const url = pathToFileURL(join(dirname(buildOlder(commit)), '..', 'client', 'index.js')).href
  const library = (await import(url)) as { readonly connectClient: typeof connectClient }

  clusterTest(
    'leaves steps that workers sweep, and its retry resumes a run',
    async ({ clients, simulation, cluster }) => {
      const client = library.connectClient(simulation.process('older').world, { endpoints: cluster.endpoints })
      const [shop, older] = [new Shop(clients[0], simulation), client.queue('shop/orders')]
      const runs = async (): Promise<number> => (await client.range({ prefix: 'shop/orders/workflows/' })).count
      await shop.begin('purged', { pause: 'sleep' })
      await older.purge()
      for (const id of ['cancelled', 'replaced', 'completed']) await shop.begin(id, { pause: 'sleep' })
      for (const id of ['deleted', 'retried']) await shop.begin(id, { pause: 'die' })
      await older.promote('completed')
      await (await older.take()).complete()
      await older.pause()
      await older.cancel('cancelled')
      await older.push({}, { id: 'replaced', replace: true })
      await older.dead.delete('deleted')
      await older.dead.retry('retried')
      assert.equal(await runs(), 6)

      await shop.work(SWEPT_MS)
      assert.equal(await runs(), 1)
      await older.resume()
      shop.isOpen = true
      assert.deepEqual([(await shop.resume()).toSorted(), await shop.stored()], [['after0', 'before0'], []])
      client.close()
    },
  )
})
