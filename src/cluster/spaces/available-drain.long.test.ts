/**
 * Draining a partitioned replica of an available space, which keeps accepting writes. It stays listed until its server
 * returns or an operator declares its disk lost.
 */
import assert from 'node:assert/strict'
import type { Client } from '../../client/index.ts'
import { EMPTY, FLOOR_LEVEL, text } from '../../platform/base/index.ts'
import type { SimServer } from '../../lab/index.ts'
import { cartsAt, clientOf, isolate, untilEqual } from './available-replicas.testkit.ts'
import { clusterTest, type ClusterTest } from '../member/scenario.testkit.ts'

const FOUR = { servers: 4 } as const

type Left = {
  readonly away: SimServer
  /** The servers with a replica after the drained one was abandoned. */
  readonly holders: readonly SimServer[]
  /** The rest of the cluster. */
  readonly others: readonly SimServer[]
  readonly heal: () => void
}

/** In a store of an early release, an unlisted replica still hands its writes over. */
const OLDER = { ...FOUR, server: { floorLevel: 26 } }

/** Restarts all servers with the floor. The level rises while `away` is still partitioned. */
async function upgrade(it: ClusterTest, { others }: Left): Promise<void> {
  for (const server of it.cluster.servers) {
    server.configure?.(() => ({ floorLevel: undefined }))
    server.crash({ keepWrites: true, silent: false })
    server.start()
  }
  await it.until('the level has risen', () => others.every(({ running }) => running?.status().level === FLOOR_LEVEL))
}

const handsOverUnlisted = ({ process }: SimServer): boolean =>
  text(process.disk.peek('data/identity.json') ?? EMPTY).includes('handsOverUnlisted')

const copiesOf = async (client: Client): Promise<readonly string[]> =>
  (await client.spaces.list()).find(({ name }) => name === 'carts')?.replicas.map(({ name }) => name) ?? []

/** Partitions a replica's server, declares its disk lost, waits until the replica is unlisted, then writes to it. */
async function writeAtUnlisted(it: ClusterTest): Promise<Left> {
  await it.leader()
  const made = await clientOf(it).spaces.create('carts', { kind: 'available', replicas: 2 })
  const [first = '', second = ''] = made.replicas.map(({ name }) => name)
  await untilEqual(it, async (space) => space.counter('views').get(), [first, second])
  const away = it.cluster.servers.find(({ name }) => name === first)
  assert.ok(away?.running)
  const heal = isolate(it, away.name)
  const others = it.cluster.servers.filter((server) => server !== away)
  const client = clientOf(
    it,
    others.map(({ name }) => name),
  )
  // Wait for the peers to detect the partition.
  await it.simulation.sleep(5_000)
  await client.spaces.drain(away.running.memberId, { diskLost: true })
  const end = it.simulation.nowMs + 60_000
  let copies = await copiesOf(client)
  while (copies.length !== 2 || copies.includes(away.name)) {
    assert.ok(it.simulation.nowMs < end, copies.join())
    await it.simulation.sleep(200)
    copies = await copiesOf(client)
  }
  await cartsAt(it, away.name).set('ann').add('pen')
  return { away, holders: others.filter(({ name }) => copies.includes(name)), others, heal }
}

const items = async (it: ClusterTest, servers: readonly SimServer[]): Promise<readonly string[]> =>
  untilEqual(
    it,
    async (space) => space.set('ann').values(),
    servers.map(({ name }) => name),
  )

/** Heals the link only to a server without a replica, from which the server learns that its own is unlisted. */
async function healToOneWithout(it: ClusterTest, { away, holders, others }: Left): Promise<Client> {
  const free = others.find((server) => !holders.includes(server))
  const leader = it.cluster.leader()
  assert.ok(free && leader)
  if (leader !== free) assert.equal(await it.moveLeader(leader, free), 'ok')
  it.simulation.heal(away.name, free.name)
  await it.simulation.sleep(20_000)
  assert.equal(it.count('copy-leaves'), 0)
  return clientOf(it, [free.name])
}

clusterTest('a server that only clients reach stays a member until its writes are replicated', FOUR, async (it) => {
  await it.leader()
  const made = await clientOf(it).spaces.create('carts', { kind: 'available', replicas: 2 })
  const away = it.cluster.servers.find(({ name }) => name === made.replicas[0]?.name)
  const id = away?.running?.memberId
  assert.ok(away && id !== undefined)
  const others = it.cluster.servers.filter((server) => server !== away).map(({ name }) => name)
  const client = clientOf(it, others)
  await assert.rejects(client.spaces.drain(id, { diskLost: true }), { code: 'invalid-request' })
  const heal = isolate(it, away.name)
  await it.simulation.sleep(5_000)
  await cartsAt(it, away.name).set('ann').add('pen')
  // Without `--disk-lost` the removal waits indefinitely.
  await assert.rejects(client.memberRemove(id, { timeoutMs: 30_000 }), /--disk-lost/)
  await it.simulation.sleep(60_000)
  await assert.rejects(client.memberRemove(id, { timeoutMs: 30_000 }), /--disk-lost/)
  heal()
  it.lose(away)
  await client.memberRemove(id, { timeoutMs: 30_000 })
  await it.until('the server has left', () => away.removed)
  const holders = it.cluster.servers.filter(({ name }) => others.includes(name))
  const listed = await copiesOf(client)
  const having = holders.filter(({ name }) => listed.includes(name))
  assert.deepEqual(await items(it, having), ['pen'])
})

clusterTest('a drained server replicates its isolated writes before deleting its replica', OLDER, async (it) => {
  const left = await writeAtUnlisted(it)
  await upgrade(it, left)
  const { away, others, holders, heal } = left
  const awayNow = async (): Promise<readonly string[]> => {
    const names = others.map(({ name }) => name)
    const [home] = await clientOf(it, names).spaces.list()
    return home?.replicas.flatMap(({ name, isAway }) => (isAway ? [name] : [])) ?? []
  }
  assert.deepEqual(await awayNow(), [away.name])
  await healToOneWithout(it, left)
  away.crash()
  away.start()
  await it.simulation.sleep(20_000)
  assert.equal(it.count('copy-leaves'), 0)
  heal()
  await it.until('the copy is deleted', () => it.count('copy-leaves') > 0)
  assert.deepEqual(await items(it, holders), ['pen'])
  assert.deepEqual(await awayNow(), [])
  await it.until('the handover has ended', () => !it.cluster.servers.some(handsOverUnlisted))
})

clusterTest('a server that is reassigned a replica reuses its existing data', OLDER, async (it) => {
  const left = await writeAtUnlisted(it)
  await upgrade(it, left)
  const { away, holders, heal } = left
  const client = await healToOneWithout(it, left)
  const [from, stays] = holders
  assert.ok(from?.running && stays && away.running)
  await client.spaces.drain(away.running.memberId, { undo: true })
  await client.spaces.move('carts', from.running.memberId, away.running.memberId)
  await it.simulation.sleep(5_000)
  assert.equal(it.count('copy-leaves'), 0, 'the old replica stays until its successor has caught up')
  heal()
  await it.until('the old replica is deleted', () => it.count('copy-leaves') > 0)
  assert.deepEqual(
    it.logged.flatMap(({ process, event }) => (event === 'copy-leaves' ? [process] : [])),
    [from.name],
  )
  assert.deepEqual(await items(it, [away, stays]), ['pen'])
})

clusterTest('a replica moves under continuous writes and expiring values', FOUR, async (it) => {
  await it.leader()
  const client = clientOf(it)
  const made = await client.spaces.create('carts', { kind: 'available', replicas: 3 })
  const holders = it.cluster.servers.filter(({ name }) => made.replicas.some((copy) => copy.name === name))
  const free = it.cluster.servers.find((server) => !holders.includes(server))
  const [from] = holders
  assert.ok(from?.running && free?.running)
  const over = new AbortController()
  let added = 0
  const write = async (server: SimServer): Promise<void> => {
    const space = cartsAt(it, server.name)
    for (let i = 0; !over.signal.aborted; i++) {
      await space.counter('views').add(1)
      added++
      await space.set('online').add(`${server.name} ${i}`, { ttlSeconds: 1 })
      await it.simulation.sleep(5)
    }
  }
  const load = Promise.all(holders.map(write))
  await it.simulation.sleep(3_000)
  await client.spaces.move('carts', from.running.memberId, free.running.memberId)
  try {
    await it.until('the copy is deleted', () => it.count('copy-leaves') > 0, 10_000)
  } finally {
    over.abort()
  }
  await load
  const names = [free, ...holders.slice(1)].map(({ name }) => name)
  assert.equal(await untilEqual(it, async (space) => space.counter('views').get(), names), added)
})

clusterTest('a replica is not relied on until its server has persisted it', FOUR, async (it) => {
  await it.leader()
  const client = clientOf(it)
  const made = await client.spaces.create('carts', { kind: 'available', replicas: 1 })
  const from = it.cluster.servers.find(({ name }) => name === made.replicas[0]?.name)
  const to = it.cluster.servers.find((server) => server !== from)
  assert.ok(from?.running && to?.running)
  await cartsAt(it, from.name).set('ann').add('pen')
  to.process.disk.fault = (operation, path) =>
    operation === 'replace' && path.endsWith('copies.json') ? 'disk-full' : undefined
  await client.spaces.move('carts', from.running.memberId, to.running.memberId)
  await it.simulation.sleep(10_000)
  assert.equal(it.count('copy-leaves'), 0)
  to.crash()
  to.process.disk.fault = undefined
  to.start()
  await it.until('the copy has moved', () => it.count('copy-leaves') > 0)
  assert.deepEqual(await items(it, [to]), ['pen'])
})

/** Creates a space and starts moving a replica to a server with limited disk space. */
async function moveToFull(
  it: ClusterTest,
  roomBytes: number,
  fill: (server: string) => Promise<void>,
): Promise<{ readonly holders: readonly SimServer[]; readonly full: SimServer }> {
  await it.leader()
  const client = clientOf(it)
  const names = (await client.spaces.create('carts', { kind: 'available', replicas: 3 })).replicas.map(
    ({ name }) => name,
  )
  const holders = it.cluster.servers.filter(({ name }) => names.includes(name))
  const full = it.cluster.servers.find((server) => !holders.includes(server))
  const [first, second] = holders
  assert.ok(first && second?.running && full?.running)
  await fill(first.name)
  full.process.disk.capacityBytes = full.process.disk.usedBytes + roomBytes
  await client.spaces.move('carts', second.running.memberId, full.running.memberId)
  await it.simulation.sleep(1_000)
  return { holders, full }
}

clusterTest('bounded-staleness reads succeed while a full disk blocks a new replica', FOUR, async (it) => {
  const { holders } = await moveToFull(it, 1_000, async (server) => {
    await cartsAt(it, server).set('ann').add('pen')
  })
  await it.simulation.sleep(10_000)
  const asked = cartsAt(it, holders[0]?.name ?? '').set('ann')
  assert.deepEqual(await asked.values({ atMostStaleMs: 5_000 }), ['pen'])
})

const SHORT_LOG = { servers: 4, server: { tuning: { keepEntries: 20 } } } as const

clusterTest('a server can be drained after its half-filled replica was withdrawn', SHORT_LOG, async (it) => {
  const { holders, full } = await moveToFull(it, 1_500_000, async (server) => {
    const space = cartsAt(it, server)
    for (let i = 0; i < 40; i++) await space.register(`large ${i}`).put('x'.repeat(100_000))
    for (let i = 0; i < 60; i++) await space.register('small').put(`${i}`)
  })
  const client = clientOf(it)
  await client.spaces.drain(full.running?.memberId ?? 0n)
  await it.simulation.sleep(20_000)
  full.process.disk.capacityBytes = Number.POSITIVE_INFINITY
  await it.simulation.sleep(10_000)
  await client.spaces.drain(full.running?.memberId ?? 0n, { undo: true })
  const [first] = holders
  await client.spaces.drain(first?.running?.memberId ?? 0n)
  const end = it.simulation.nowMs + 60_000
  while ((await copiesOf(client)).includes(first?.name ?? '')) {
    assert.ok(it.simulation.nowMs < end, (await copiesOf(client)).join())
    await it.simulation.sleep(200)
  }
})
