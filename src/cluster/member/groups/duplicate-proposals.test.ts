/** A follower forwards a write again if it cannot tell whether the leader got it. */
import assert from 'node:assert/strict'
import { connectClient } from '../../../client/index.ts'
import type { SimServer } from '../../../lab/index.ts'
import { clusterTest } from '../scenario.testkit.ts'

clusterTest('a write that reaches the log twice takes effect once', {}, async (it) => {
  const [follower] = (await it.followers()) as [SimServer]
  const leader = await it.leader()
  const { world } = it.simulation.process('writer')
  // Without a client session, only the servers can deduplicate the write.
  const client = connectClient(world, { endpoints: [follower.address], resendWrites: false })
  await client.put('before', 'x')
  const entries = (): number => leader.running?.status().lastIndex ?? 0
  const before = entries()
  it.simulation.partition(leader.name, follower.name, { oneWay: true })
  const written = client.put('once', 'x')
  await it.until('the leader has it', () => entries() > before)
  it.simulation.resetConnections(leader.name, follower.name)
  it.simulation.heal(leader.name, follower.name)
  await written
  await it.until('the leader has it again', () => entries() > before + 1)
  await it.simulation.sleep(100)
  assert.equal((await client.get('once'))?.version, 1)
  client.close()
})
