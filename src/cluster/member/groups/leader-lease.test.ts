/** A follower restarts during a leader lease, which the new process must recover from the WAL. */
import assert from 'node:assert/strict'
import { connectClient } from '../../../client/index.ts'
import type { SimServer } from '../../../lab/index.ts'
import { type ClusterTest, clusterTest } from '../scenario.testkit.ts'

/** The leader's election timeout minus clock drift. */
const LEASE_MS = 900

/**
 * Isolates the leader and restarts the only follower that it still reached, while the third server campaigns often.
 * Returns how long that one needs to be elected.
 */
async function failoverMs(it: ClusterTest, trustClocks: boolean): Promise<number> {
  const { simulation } = it
  const leader = await it.leader()
  const [follower, rival] = (await it.followers()) as [SimServer, SimServer]
  await it.put(leader, 'key', 'old')
  await simulation.sleep(1_000)
  simulation.partition(leader.name, rival.name)
  rival.crash({ silent: false })
  rival.configure?.(() => ({ electionTimeoutMs: 150, heartbeatIntervalMs: 15 }))
  rival.start()
  const client = connectClient(simulation.process('reader').world, { endpoints: [leader.address] })
  await client.get('key', { trustClocks })
  await simulation.sleep(2_000)
  assert.equal(it.cluster.leader(), leader)

  simulation.partition(leader.name, follower.name)
  const isolatedMs = simulation.nowMs
  follower.crash({ silent: false })
  follower.start()
  if (trustClocks) assert.ok(await client.get('key', { trustClocks, timeoutMs: 50 }), 'the leader has a lease')
  client.close()
  await it.until('another server leads', () => (it.cluster.leader() ?? leader) !== leader)
  return simulation.nowMs - isolatedMs
}

clusterTest(
  'a follower that restarts within a lease helps to elect no other leader before it expires',
  {},
  async (it) => {
    assert.ok((await failoverMs(it, true)) > LEASE_MS)
  },
)

clusterTest('without a lease, the same restart lets another leader be elected sooner', {}, async (it) => {
  assert.ok((await failoverMs(it, false)) < LEASE_MS)
})
