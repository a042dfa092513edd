/** What a server remembers of members that have left. */
import assert from 'node:assert/strict'
import { memberId } from '../../../platform/base/index.ts'
import { connectClient } from '../../../client/index.ts'
import type { SimServer } from '../../../lab/index.ts'
import { MAX_SERVERS } from '../../../replication/replica/index.ts'
import { type ClusterTest, clusterTest } from '../scenario.testkit.ts'
import { readIdentity, saveIdentity, type Identity } from './identity.ts'

const OPTIONS = { server: { voterCount: 3, electionTimeoutMs: 300 } } as const

async function storedIdentity(it: ClusterTest, { process }: SimServer): Promise<Identity> {
  const read = await it.completed<Identity | undefined>((done) => readIdentity(process.world, 'data', done))
  return read ?? assert.fail('there is no identity')
}

async function joinAndRemove(it: ClusterTest, name: string): Promise<void> {
  const server = it.cluster.join(name)
  await it.until(`${name} serves`, () => server.running !== undefined)
  const client = connectClient(it.simulation.process('client').world, { endpoints: it.cluster.endpoints })
  await client.memberRemove(server.member?.id ?? 0n)
  await it.until(`${name} has stopped`, () => server.removed)
  it.lose(server)
  client.close()
}

clusterTest('the identity file lists only the present members', OPTIONS, async (it) => {
  const leader = await it.leader()
  for (const name of ['N1', 'N2', 'N3']) await joinAndRemove(it, name)
  await it.simulation.sleep(2_000)
  const { peers, peerLevels } = await storedIdentity(it, leader)
  assert.deepEqual([peers.size, peerLevels.size], [2, 2])
})

clusterTest('an identity file of over a megabyte opens, and shrinks without losing a member', OPTIONS, async (it) => {
  const leader = await it.leader()
  await it.simulation.sleep(1_000)
  leader.crash({ keepWrites: true, silent: false })
  leader.process.restart()
  const before = await storedIdentity(it, leader)
  const former = Array.from({ length: 20_000 }, (_, n) => [memberId(2n ** 63n + BigInt(n)), before.instance] as const)
  const grown = { ...before, peers: new Map([...before.peers, ...former]) }
  await it.completed<void>((done) => saveIdentity(leader.process.world, 'data', grown, done))
  assert.ok((leader.process.disk.peek('data/identity.json')?.length ?? 0) > 2 ** 20)
  leader.crash({ keepWrites: true, silent: false })
  leader.start()
  await it.leader()
  await it.simulation.sleep(1_000)
  const { peers } = await storedIdentity(it, leader)
  assert.equal(peers.size, 2 + MAX_SERVERS)
  for (const [id, instance] of before.peers) assert.deepEqual(peers.get(id), instance)
})
