/** A lagging server does not know the newest member, so no decision may rest on its local view. */
import assert from 'node:assert/strict'
import { codeOf } from '../../../platform/base/error-code.testkit.ts'
import { connectClient } from '../../../client/index.ts'
import type { SimServer } from '../../../lab/index.ts'
import { type ClusterTest, clusterTest } from '../scenario.testkit.ts'

const LAG_MS = 100

/** Adds a member, and returns a client of a follower that learns of it only `LAG_MS` later. */
async function addBehindFollower(it: ClusterTest) {
  const { simulation } = it
  const leader = await it.leader()
  const [lagging] = (await it.followers()) as [SimServer]
  const { world } = simulation.process('operator')
  const direct = connectClient(world, { endpoints: [leader.address] })
  const client = connectClient(world, { endpoints: [lagging.address] })
  await client.spaces.create('orders')
  simulation.partition(leader.name, lagging.name, { oneWay: true })
  const { member } = await direct.memberAdd({ peerUrls: ['http://S4:2379'], isLearner: true })
  direct.close()
  assert.equal((await client.memberList()).members.length, 3, 'the local list is stale')
  simulation.at(simulation.nowMs + LAG_MS, () => simulation.heal(leader.name, lagging.name))
  return { client, id: member?.id ?? assert.fail('no member was added') }
}

clusterTest('a linearizable member list has every acknowledged change', {}, async (it) => {
  const { client, id } = await addBehindFollower(it)
  const { members } = await client.memberList({ linearizable: true })
  assert.ok(members.some((member) => member.id === id))
  client.close()
})

clusterTest('a lagging server drains a new member, and refuses an unknown one', {}, async (it) => {
  const { client, id } = await addBehindFollower(it)
  const { drained } = await client.spaces.drain(id)
  assert.ok(drained.some(({ memberId }) => memberId === id))
  assert.equal(await codeOf(client.spaces.drain(id + 1n)), 'member-not-found')
  client.close()
})
