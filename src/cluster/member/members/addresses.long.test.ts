/** How members learn a server's new address. */
import assert from 'node:assert/strict'
import { connectClient } from '../../../client/index.ts'
import type { SimServer } from '../../../lab/index.ts'
import { type ClusterTest, clusterTest } from '../scenario.testkit.ts'

async function urlsOf({ simulation }: ClusterTest, { name }: SimServer, asked: SimServer): Promise<readonly string[]> {
  const client = connectClient(simulation.process('operator').world, { endpoints: [asked.address] })
  await client.get('anything')
  const { members } = await client.memberList()
  client.close()
  return members.find((member) => member.name === name)?.peerUrls ?? []
}

clusterTest('a server that restarts before publishing its new address publishes it later', {}, async (it) => {
  await it.leader()
  const [moving, ...others] = it.cluster.servers as [SimServer, SimServer, SimServer]
  for (const server of it.cluster.servers) server.crash()
  moving.member?.move()
  // With its peers down, it cannot publish the address.
  for (let times = 0; times < 2; times++) {
    moving.start()
    await it.until('it runs', () => moving.running !== undefined)
    await it.simulation.sleep(100)
    moving.crash()
  }
  for (const server of it.cluster.servers) server.start()
  await it.leader()
  await it.simulation.sleep(2_000)
  for (const server of it.cluster.servers)
    assert.deepEqual(await urlsOf(it, moving, server), [`http://${moving.address}`], server.name)

  // An address set later by an operator survives restarts.
  const client = connectClient(it.simulation.process('operator').world, { endpoints: [moving.address] })
  const [chosen, id] = [`http://${moving.name}.example:2380`, moving.running?.memberId ?? 0n]
  await client.memberUpdate({ id, peerUrls: [chosen, `http://${moving.address}`] })
  client.close()
  moving.crash()
  moving.start()
  await it.leader()
  await it.simulation.sleep(2_000)
  assert.ok((await urlsOf(it, moving, others[0])).includes(chosen))
})

clusterTest('a server that moves away and back is listed at its current address', {}, async (it) => {
  await it.leader()
  const [moving] = it.cluster.servers as [SimServer]
  const first = moving.address
  // Each incarnation crashes at a different point: before, during or after publishing.
  for (let lifeMs = 0; lifeMs <= 400; lifeMs += 25) {
    moving.crash()
    moving.member?.move()
    moving.start()
    await it.until('it runs', () => moving.running !== undefined)
    await it.simulation.sleep(lifeMs)
  }
  moving.crash()
  if (moving.address !== first) moving.member?.move()
  moving.start()
  await it.leader()
  await it.simulation.sleep(2_000)
  for (const server of it.cluster.servers)
    assert.deepEqual(await urlsOf(it, moving, server), [`http://${first}`], server.name)
})
