/** Restores of queues that have limits, groups or delayed jobs. */
import assert from 'node:assert/strict'
import { connectClient } from '../../client/index.ts'
import { createSimCluster } from '../../lab/index.ts'
import { previewOneSpace, restoreOneSpace } from './index.ts'
import { operatorTest } from './operator.testkit.ts'

operatorTest(
  'a restore by value writes limits first, and names the groups that it reorders',
  async ({ client, save, open, lines }) => {
    const queue = client.queue('q')
    await queue.configure({ groups: { concurrency: 1 } })
    await queue.pushMany([1, 2], { group: 'kept' })
    for (const id of ['b', 'a']) await queue.push(id, { id, group: 'swapped' })
    await queue.push('delayed', { delayMs: 60_000 })
    const restore = await open(await save())
    await client.deleteRange({ prefix: '' })
    for (const run of [previewOneSpace, restoreOneSpace]) {
      await run(restore, 'default')
      assert.deepEqual(
        lines.splice(0).filter((line) => /out of order|exit/.test(line)),
        ['warning: the jobs of the group "swapped" in the queue "q" may run out of order', 'exit 1'],
      )
    }
    const writtenAt = async (prefix: string): Promise<number> =>
      (await client.range({ prefix })).kvs[0]?.createRevision ?? Number.NaN
    assert.ok((await writtenAt('q/settings')) < (await writtenAt('q/jobs/')))
    assert.ok((await writtenAt('q/later/')) < (await writtenAt('q/due/')))
  },
)

for (const feature of ['leaderLeases', 'restores'] as const)
  operatorTest(
    `a cluster at the level ${feature} refuses a limited queue until its upgrade is finished`,
    async ({ it, client, save, open }) => {
      await client.spaces.create('app')
      await client.space('app').queue('q').configure({ concurrency: 1 })
      const saved = await open(await save())
      const older = createSimCluster(it.simulation, 1, { beginsAsOlder: true }, [], 2)
      await it.until('it has a leader', () => older.leader() !== undefined)
      await it.completed<void>((done) => older.leader()?.running?.need(feature, Number.MAX_SAFE_INTEGER, done))
      const restore = {
        ...saved,
        addresses: older.endpoints,
        client: connectClient(saved.world, { endpoints: older.endpoints }),
      }
      await assert.rejects(restoreOneSpace(restore, 'app'), { code: 'unimplemented', message: /cannot enforce/ })
      assert.equal((await restore.client.spaces.list()).length, 1)
      await restore.client.maintenance.finishUpgrade()
      await restoreOneSpace(restore, 'app')
      assert.equal((await restore.client.space('app').queue('q').settings()).concurrency, 1)
    },
  )
