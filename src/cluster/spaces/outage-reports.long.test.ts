/** The event history reports an outage by whether a space takes writes, not by the state of one replica. */
import assert from 'node:assert/strict'
import { connectClient } from '../../client/index.ts'
import { eventHistoryOf } from '../../lab/event-history.ts'
import { clusterTest } from '../member/scenario.testkit.ts'

clusterTest('a replica that cannot catch up hides no outage', {}, async (it) => {
  const { simulation, cluster } = it
  await it.leader()
  await using client = connectClient(simulation.process('operator').world, {
    endpoints: cluster.endpoints,
    timeoutMs: 30_000,
  })
  const { replicas } = await client.spaces.create('carts', { kind: 'available', replicas: 1 })
  await simulation.sleep(1_000)
  const holder = cluster.servers.find(({ name }) => name === replicas[0]?.name) ?? assert.fail()
  holder.crash({ keepWrites: true, silent: false })
  await it.leader()
  await client.spaces.resize('carts', 2)
  await simulation.sleep(20_000)
  assert.deepEqual(
    cluster.catalogue()[0]?.copies.map(({ state }) => state),
    ['stays', 'joining'],
  )
  holder.start()
  await simulation.sleep(5_000)
  assert.match(
    JSON.stringify(eventHistoryOf(cluster.servers, simulation.nowMs)),
    /For 2\d\ss nothing could be written to carts/,
  )
})

/** A leader on a stalled disk gives way after an election timeout. */
const PATIENT = { server: { electionTimeoutMs: 3_000 } } as const

clusterTest('writes that followers commit past the leader’s stalled disk are no outage', PATIENT, async (it) => {
  const { simulation, cluster } = it
  const leader = await it.leader()
  const [follower = assert.fail()] = await it.followers()
  await simulation.sleep(2_000)
  const heal = leader.process.disk.impair({ stalled: true })
  for (let i = 0; i < 20; i++) {
    assert.equal(await it.put(follower, 'key', String(i), 300), 'ok')
    await simulation.sleep(100)
  }
  assert.equal(cluster.leader()?.name, leader.name)
  heal()
  await simulation.sleep(1_000)
  assert.deepEqual(eventHistoryOf(cluster.servers, simulation.nowMs), [])
})
