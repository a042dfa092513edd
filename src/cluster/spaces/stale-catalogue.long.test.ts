/** Spaces elect leaders even if some servers are partitioned from the home group and have a stale catalogue. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { groupId, memberId, text } from '../../platform/base/index.ts'
import { connectClient, type Client, type SpaceInfo } from '../../client/index.ts'
import type { SimServer } from '../../lab/index.ts'
import type { SpaceRecord } from '../../protocol/wire/index.ts'
import { createReplicaAddresses } from '../member/groups/replica-addresses.ts'
import { clusterTest, type ClusterTest } from '../member/scenario.testkit.ts'

/** Deadline for electing a leader. The space's election timeout is two seconds. */
const SOON_MS = 10_000

function clientOf({ simulation }: ClusterTest, servers: readonly SimServer[]): Client {
  return connectClient(simulation.process('operator').world, { endpoints: servers.map(({ address }) => address) })
}

const idOf = ({ running }: SimServer): bigint => running?.memberId ?? 0n

async function infoOf(client: Client): Promise<SpaceInfo> {
  const found = (await client.spaces.list()).find(({ name }) => name === 'orders')
  assert.ok(found)
  return found
}

async function until(it: ClusterTest, what: string, isTrue: () => Promise<boolean>): Promise<void> {
  const end = it.simulation.nowMs + 30_000
  while (!(await isTrue())) {
    assert.ok(it.simulation.nowMs < end, `not in time: ${what}`)
    await it.simulation.sleep(100)
  }
}

/** Moves a replica and waits for the move to complete. */
async function move(it: ClusterTest, client: Client, from: SimServer, to: SimServer): Promise<void> {
  await client.spaces.move('orders', idOf(from), idOf(to))
  await until(it, `the copy of ${from.name} is on ${to.name}`, async () =>
    (await infoOf(client)).replicas.every(({ name, state }) => name !== from.name && state === undefined),
  )
}

type ServersOfSpace = {
  /** Leads the home group, and has no replica of the space. */
  readonly home: SimServer
  readonly leader: SimServer
  readonly followers: readonly [SimServer, SimServer]
  /** Has no replica of the space. */
  readonly free: SimServer
}

async function placeOf(it: ClusterTest, client: Client, home: SimServer): Promise<ServersOfSpace> {
  await until(it, 'the leader is announced', async () => (await infoOf(client)).leader !== undefined)
  const { replicas, leader: id } = await infoOf(client)
  const others = it.cluster.servers.filter((server) => server !== home)
  const free = others.find(({ name }) => replicas.every((copy) => copy.name !== name))
  assert.ok(free)
  if (replicas.some(({ name }) => name === home.name)) {
    await move(it, client, home, free)
    return placeOf(it, client, home)
  }
  const leader = others.find((server) => idOf(server) === id)
  const followers = others.filter((server) => server !== leader && server !== free)
  assert.ok(leader)
  return { home, leader, followers: followers as [SimServer, SimServer], free }
}

for (const isHomeLost of [false, true]) {
  const what = isHomeLost ? 'the home group has lost its majority' : 'the leader of the space has died'
  clusterTest(`a server that missed a move elects with the moved copy after ${what}`, { servers: 5 }, async (it) => {
    const client = clientOf(it, it.cluster.servers)
    const home = await it.leader()
    // Wait for all servers to publish themselves, or their replicas would move as soon as they are unreachable.
    await until(it, 'all have started', async () =>
      (await client.memberList()).members.every(({ unstarted }) => unstarted !== true),
    )
    await client.spaces.create('orders')
    await client.space('orders').put('a', '1')
    const { leader, followers, free: comes } = await placeOf(it, client, home)
    const [behind, leaves] = followers
    it.simulation.partition(behind.name, home.name)
    await move(it, client, leaves, comes)
    const lost = isHomeLost ? [leader, home, leaves] : [leader]
    for (const server of lost) server.crash()

    const orders = clientOf(it, [comes]).space('orders')
    await orders.put('a', '2', { timeoutMs: SOON_MS })
    const near = clientOf(it, [behind]).space('orders')
    assert.equal(text((await near.get('a'))?.value ?? new Uint8Array()), '2')

    it.simulation.heal(behind.name, home.name)
    for (const server of lost) server.start()
    await client.space('orders').put('a', '3')
  })
}

clusterTest('a space that is created while a server is drained is placed on the others', { servers: 4 }, async (it) => {
  const client = clientOf(it, [await it.leader()])
  await client.spaces.create('first')
  for (const server of it.cluster.servers) {
    // Staggered, so that some are planned after the drain is proposed and before it is applied.
    const creating = [0, 0.25, 0.5, 1, 2, 4].map(async (delayMs, i) => {
      await it.simulation.sleep(delayMs)
      await client.spaces.create(`s${i}-${server.name.at(-1)}`)
    })
    await Promise.all([...creating, client.spaces.drain(idOf(server))])
    await client.spaces.drain(idOf(server), { undo: true })
  }
})

clusterTest('a move to a server that is no member is refused', { servers: 4 }, async (it) => {
  const client = clientOf(it, [await it.leader()])
  const { replicas } = await client.spaces.create('orders')
  await assert.rejects(client.spaces.move('orders', replicas[0]?.memberId ?? 0n, 12_345n), { code: 'member-not-found' })
})

test('an unlisted replica’s server is learned from its first message', () => {
  const [one, other, third] = [memberId(1n), memberId(2n), memberId(3n)]
  const [here, there, comes, gone] = [memberId(11n), memberId(12n), memberId(13n), memberId(14n)]
  const placed = (version: number, last: typeof comes): SpaceRecord => ({
    number: groupId(5),
    name: 'orders',
    wanted: 3,
    version,
    founders: [],
    copies: [
      { id: here, server: one, state: 'stays', reason: 'created' },
      { id: last, server: other, state: 'stays', reason: 'created' },
    ],
  })
  let spaces: readonly SpaceRecord[] = [placed(1, there)]
  const addresses = createReplicaAddresses({
    group: groupId(5),
    spaces: () => spaces,
    removed: () => new Set([gone]),
    peers: () => [other, third],
  })
  assert.equal(addresses.serverOf(comes), undefined)
  assert.deepEqual(addresses.candidateServers(), [other, third])
  assert.equal(addresses.accepts(other, comes), true)
  assert.deepEqual([addresses.serverOf(comes), addresses.replicaAt(other)], [other, comes])
  assert.equal(addresses.accepts(third, there), false, 'the catalogue says that it is on another server')
  assert.equal(addresses.accepts(third, gone), false)
  // A message from the listed replica shows that the unlisted one was its predecessor.
  assert.equal(addresses.accepts(other, there), true)
  assert.equal(addresses.replicaAt(other), there)

  assert.equal(addresses.accepts(third, comes), true)
  spaces = [placed(2, comes)]
  assert.deepEqual([addresses.serverOf(comes), addresses.replicaAt(third)], [other, undefined])
  spaces = []
  assert.equal(addresses.accepts(other, comes), false)
  assert.deepEqual([addresses.serverOf(comes), addresses.candidateServers()], [undefined, []])
})
