/** A cluster below the floor rises with a quorum, and accepts no writes until then. `floorLevel` plays an early release. */
import assert from 'node:assert/strict'
import { EMPTY, FLOOR_LEVEL, MAX_SUPPORTED_LEVEL, protocolOf, text } from '../../../platform/base/index.ts'
import type { SimServer } from '../../../lab/index.ts'
import { DEVICE_PUSH } from '../../../protocol/wire/index.ts'
import { type CreateLinks, createLinks } from '../../../replication/transport/index.ts'
import { cartsAt, clientOf } from '../../spaces/available-replicas.testkit.ts'
import { type ClusterTest, clusterTest } from '../scenario.testkit.ts'

const OLD_LEVEL = 26
const OLD = { server: { floorLevel: OLD_LEVEL } } as const

const levelOf = ({ running }: SimServer): number | undefined => running?.status().level
const storedIdentity = ({ process }: SimServer) =>
  JSON.parse(text(process.disk.peek('data/identity.json') ?? EMPTY)) as { awaitsFounders?: boolean }

/** Kills every server. They have the floor from their next start. */
function install({ cluster }: ClusterTest): [SimServer, SimServer, SimServer] {
  for (const server of cluster.servers) {
    assert.equal(levelOf(server), OLD_LEVEL)
    server.configure?.(() => ({ floorLevel: undefined }))
    server.crash({ keepWrites: false, silent: false })
  }
  return cluster.servers as [SimServer, SimServer, SimServer]
}

clusterTest('a killed cluster rises to the floor with two of its three servers, and no further', OLD, async (it) => {
  await it.fill(await it.leader(), 20)
  const [first, second, third] = install(it)
  for (const server of [first, second]) server.start()
  await it.leader()
  assert.equal(await it.put(first, 'after', 'the rise'), 'ok')
  assert.equal(levelOf(first), FLOOR_LEVEL)
  third.start()
  await it.simulation.sleep(5_000)
  assert.deepEqual(it.cluster.servers.map(levelOf), [FLOOR_LEVEL, FLOOR_LEVEL, FLOOR_LEVEL])
})

clusterTest('until the rise, spaces that have a quorum serve reads, and refuse writes', OLD, async (it) => {
  await it.leader()
  const operator = clientOf(it)
  const { clusterId: life } = await operator.spaces.create('carts', { kind: 'available' })
  await operator.spaces.create('orders', { replicas: 1 })
  await operator.space('orders').put('a', 'before')
  const { leader } = (await operator.spaces.list()).find(({ name }) => name === 'orders') ?? {}
  const alone = it.cluster.servers.find(({ running }) => running?.memberId === leader) ?? assert.fail()
  const carts = cartsAt(it, alone.name)
  const token = await carts.deviceToken({ person: 'ann', write: ['ann/'] })
  const views = carts.counter('views')
  await views.add(1)
  // A checkpoint stores the catalogue.
  await it.simulation.sleep(2_000)
  const servers = install(it)
  alone.start()
  await it.until('it serves', () => alone.running !== undefined)
  const orders = clientOf(it, [alone.name]).space('orders')
  assert.equal(text((await orders.get('a'))?.value ?? EMPTY), 'before')
  assert.equal(await views.get(), 1)
  const refusal = { code: 'no-leader', message: /before a quorum of servers has raised the cluster to level 53/ }
  await assert.rejects(orders.put('a', 'refused'), refusal)
  await assert.rejects(views.add(10), refusal)
  const batch = {
    life,
    server: 0n,
    door: 0n,
    attempt: 1,
    device: new Uint8Array(16),
    number: 1,
    writes: [],
    person: '',
  }
  await assert.rejects(carts.devices.push(token, DEVICE_PUSH.encode(batch), new AbortController().signal), refusal)

  const held = ['first', 'second'].map(async (value) => orders.put('b', value, { timeoutMs: 20_000 }))
  await it.simulation.sleep(500)
  for (const server of servers) server.start()
  await Promise.all(held)
  await views.add(100)
  const values = await Promise.all(['a', 'b'].map(async (key) => text((await orders.get(key))?.value ?? EMPTY)))
  assert.deepEqual([...values, await views.get()], ['before', 'second', 101])
})

/** Peer connections of the release before the floor's. */
const earlyLinks: CreateLinks = (world, options, handlers) => {
  const protocols = { lowestProtocol: protocolOf(0), highestProtocol: protocolOf(FLOOR_LEVEL - 1) }
  const { links, accept } = createLinks(world, { ...options, ...protocols }, handlers)
  return { accept, links: { ...links, requireProtocol: () => undefined } }
}

clusterTest(
  'a server below the floor is refused even before the cluster has risen',
  { ...OLD, problems: /version-mismatch/ },
  async (it) => {
    await it.fill(await it.leader(), 5)
    const [upgraded, early, last] = install(it)
    const upgrade = early.configure?.(() => ({ createLinks: earlyLinks, floorLevel: OLD_LEVEL }))
    const earlier = it.logged.length
    for (const server of [upgraded, early]) server.start()
    await it.simulation.sleep(10_000)
    // A later refusal is not enough: the two must never connect.
    assert.ok(it.logged.slice(earlier).every(({ event }) => event !== 'peer-up'))
    assert.equal(upgraded.running?.status().leader, undefined)
    const refusals = it.logged.filter(({ process, event }) => process === upgraded.name && event === 'peer-refused')
    assert.match(JSON.stringify(refusals.map(({ fields }) => fields)), /version-mismatch.*0\.11\.0/)
    upgrade?.()
    early.crash({ silent: false })
    for (const server of [early, last]) server.start()
  },
)

clusterTest(
  'founders at the floor stay unconfirmed until the last one has started',
  { server: { foundsByMajority: true } },
  async (it) => {
    const [first, second, late] = it.cluster.servers as [SimServer, SimServer, SimServer]
    late.crash({ keepWrites: true, silent: false })
    assert.equal(await it.put(await it.leader(), 'a', 'b'), 'ok')
    await it.simulation.sleep(2_000)
    assert.deepEqual([levelOf(first), storedIdentity(first).awaitsFounders], [FLOOR_LEVEL, true])
    late.start()
    await it.until('all are confirmed', () =>
      [first, second, late].every((server) => server.running && storedIdentity(server).awaitsFounders === undefined),
    )
  },
)

clusterTest(
  'a server that joins does not take an added member that has never started for a founder',
  {},
  async (it) => {
    const leader = await it.leader()
    await it.until('all founders have started', () => levelOf(leader) === MAX_SUPPORTED_LEVEL)
    await clientOf(it).memberAdd({ peerUrls: ['http://N1:2379'], isLearner: true })
    const joiner = it.cluster.join('S4')
    await it.until('it has joined', () => levelOf(joiner) === MAX_SUPPORTED_LEVEL)
    await it.simulation.sleep(5_000)
    // Its continuous backup waits for the same record.
    assert.equal(storedIdentity(joiner).awaitsFounders, undefined)
    assert.equal(joiner.running?.condition()?.levelAwaits, undefined)
  },
)

clusterTest(
  'a server that joins waits for a founder that has never started',
  { servers: 5, server: { foundsByMajority: true } },
  async (it) => {
    const late = it.cluster.servers.at(-1) ?? assert.fail()
    late.crash({ keepWrites: true, silent: false })
    await it.leader()
    const joiner = it.cluster.join('S6')
    await it.until('it has joined', () => levelOf(joiner) === FLOOR_LEVEL)
    await it.simulation.sleep(5_000)
    assert.deepEqual(joiner.running?.condition()?.levelAwaits, [late.name])
    late.start()
    await it.until('it is confirmed', () => storedIdentity(joiner).awaitsFounders === undefined)
  },
)
