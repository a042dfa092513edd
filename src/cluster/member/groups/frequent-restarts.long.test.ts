/** Maintenance on servers that restart often, as in an application that is often deployed. */
import assert from 'node:assert/strict'
import type { SimServer } from '../../../lab/index.ts'
import { clusterTest } from '../scenario.testkit.ts'

clusterTest('servers that restart often compact their logs', {}, async (it) => {
  const [behind] = (await it.followers()) as [SimServer]
  behind.crash()
  const others = it.cluster.servers.filter((server) => server !== behind)
  for (let round = 0; round < 10; round++) {
    await it.fill(await it.leader(), 30)
    // The log is compacted after a checkpoint.
    await it.simulation.sleep(1_000)
    for (const server of others) server.crash()
    for (const server of others) server.start()
  }
  const leader = await it.leader()
  behind.start()
  await it.until('it has caught up', () => behind.running?.status().revision === leader.running?.status().revision)
  assert.equal(it.count('snapshot-begins'), 1, 'the leader still had its first entries')
})

clusterTest(
  'a daily hash check does not wait for a day of uptime',
  { server: { corruptCheckMs: 86_400_000 } },
  async (it) => {
    await it.until('the replicas are compared', () => it.count('replicas-compared') > 0, 6 * 60_000)
  },
)
