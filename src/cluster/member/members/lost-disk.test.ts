/** A server that has lost its disk is rejected also by members that never met it before. */
import assert from 'node:assert/strict'
import type { SimServer } from '../../../lab/index.ts'
import { type ClusterTest, clusterTest } from '../scenario.testkit.ts'
import { readIdentity, saveIdentity, type Identity } from './identity.ts'

const OPTIONS = { servers: 5, server: { voterCount: 7 } } as const

/** Returns a follower, once it has published its instance id. */
async function publishedFollower(it: ClusterTest): Promise<SimServer> {
  const [follower = assert.fail('there is no follower')] = await it.followers()
  await it.simulation.sleep(1_000)
  return follower
}

async function storedIdentity(it: ClusterTest, { process }: SimServer): Promise<Identity> {
  const read = await it.completed<Identity | undefined>((done) => readIdentity(process.world, 'data', done))
  return read ?? assert.fail('there is no identity')
}

const connections = ({ logged }: ClusterTest, { name }: SimServer): number =>
  logged.filter(({ process, event }) => process === name && event === 'peer-up').length

clusterTest('a joining server never connects to a voter that has lost its disk', OPTIONS, async (it) => {
  const wiped = await publishedFollower(it)
  const leader = await it.leader()
  wiped.member?.loseDisk()
  it.lose(wiped)
  const before = connections(it, wiped)
  const joiner = it.cluster.join('N1')
  // The log reaches the new server late, so that only the join can tell it the instance ids.
  const undo = it.simulation.link(leader.name, 'N1').impair({ addedMs: 200 })
  await it.until('it knows the leader', () => joiner.running?.status().leader !== undefined)
  undo()
  await it.simulation.sleep(2_000)
  assert.equal(connections(it, wiped), before)
})

clusterTest('the published instance id replaces a pin from a first contact', OPTIONS, async (it) => {
  const follower = await publishedFollower(it)
  const leader = await it.leader()
  const { member, instance } = await storedIdentity(it, leader)
  follower.crash({ keepWrites: true, silent: false })
  follower.process.restart()
  const before = await storedIdentity(it, follower)
  const peers = new Map([...before.peers, [member, new Uint8Array(16).fill(7)]])
  await it.completed<void>((done) => saveIdentity(follower.process.world, 'data', { ...before, peers }, done))
  follower.crash({ keepWrites: true, silent: false })
  follower.start()
  await it.until('it follows again', () => follower.running?.status().leader === member)
  await it.simulation.sleep(100)
  assert.deepEqual((await storedIdentity(it, follower)).peers.get(member), instance)
})

clusterTest('a majority on empty disks elects no leader beside the survivor', { problems: /./ }, async (it) => {
  const lost = await it.followers()
  await it.simulation.sleep(2_000)
  const mounts = lost.map((server) => {
    server.crash({ keepWrites: true, silent: false })
    const mount = server.process.disk.image()
    server.process.disk.lose('data')
    return mount
  })
  for (const server of lost) server.start()
  await it.simulation.sleep(20_000)
  for (const server of lost)
    assert.deepEqual([server.running?.status().lastIndex, server.running?.status().leader], [1, undefined])
  for (const server of lost) server.crash({ keepWrites: false, silent: false })
  for (const mount of mounts) mount()
  for (const server of lost) server.start()
})
