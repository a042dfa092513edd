/** Directed cases of what the workload `archive` has found. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connectClient } from '../../../client/index.ts'
import { yieldMacrotask } from '../../../platform/world/node/index.ts'
import { createSimCluster } from '../../cluster.ts'
import { simulationOf } from '../../sim/simulation.ts'
import { restoreMember } from './archive-copy.ts'

test('the archive has an available space whose replica got all its data by a full sync', async () => {
  const simulation = simulationOf({ seed: 1, yieldMacrotask })
  const cluster = createSimCluster(simulation, 2, {
    backup: { to: 's3://bucket/store' },
    tuning: { keepEntries: 4, checkpointDelayMs: 300 },
  })
  const play = async (): Promise<void> => {
    const client = connectClient(simulation.process('client').world, {
      endpoints: cluster.endpoints,
      timeoutMs: 60_000,
    })
    while (cluster.leader() === undefined) await simulation.sleep(100)
    await client.spaces.create('carts', { kind: 'available' })
    const carts = client.space('carts', { kind: 'available' })
    // Once the log is compacted, a new replica needs a full sync.
    for (let count = 0; count < 20; count++)
      await carts
        .counter('items')
        .add(1)
        .then(async () => simulation.sleep(500))
    const joined = cluster.join('S3')
    while ((cluster.writesAt(joined.name, 'carts')?.size ?? 0) === 0) await simulation.sleep(100)
    const assertRestores = async (machine: string): Promise<void> => {
      await client.maintenance.archived()
      const copy = await restoreMember({ simulation, cluster }, joined, { machine, image: 'oldest' })
      assert.deepEqual(copy?.vectors.get('carts'), cluster.writesAt(joined.name, 'carts'))
    }
    await assertRestores('before-its-first-entry')
    await carts.counter('items').add(1)
    await simulation.sleep(5_000)
    await assertRestores('after-its-first-entry')
    client.close()
  }
  await simulation.runAsync(play, { untilMs: 600_000 })
  assert.deepEqual(cluster.problems, [])
})
