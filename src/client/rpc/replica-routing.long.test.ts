/** Tests that calls for a space are routed to its replicas and leader as these move. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createSimCluster, createSimulation, type SimCluster, type Simulation } from '../../lab/index.ts'
import { DESCRIBE_RESPONSE, SPACE_METADATA, type DescribeResponse } from '../../protocol/wire/index.ts'
import { yieldMacrotask } from '../../platform/world/node/index.ts'
import { createBalancer } from './balancer.ts'
import type { ServerConnection } from './connection.ts'
import { createReplicaRouting } from './replica-routing.ts'
import { connectClient, type Client, type SpaceInfo } from '../index.ts'
import { createLeaderRouting } from './leader-routing.ts'
import { createRoles } from './server-roles.ts'

type Sent = { readonly path: string; readonly address: string }
type Told = {
  readonly client: Client
  readonly cluster: SimCluster
  readonly simulation: Simulation
  /** The names of the servers that get the calls with this path while `action` runs. */
  readonly asked: (path: string, action: () => Promise<unknown>) => Promise<ReadonlySet<string>>
  readonly info: () => Promise<SpaceInfo>
}

/** Starts six servers, and creates a space with three replicas. */
async function tell(kind: 'strong' | 'available', body: (told: Told) => Promise<void>): Promise<void> {
  const simulation = createSimulation({ seed: 1, yieldMacrotask })
  const cluster = createSimCluster(simulation, 6)
  await simulation.runAsync(
    async () => {
      await simulation.sleep(3_000)
      const sent: Sent[] = []
      const tracing = {
        client: (path: string, address: string) => void sent.push({ path, address }),
        server: () => undefined,
      }
      const client = connectClient(
        { ...simulation.process('client').world, tracing },
        { endpoints: cluster.endpoints, timeoutMs: 20_000 },
      )
      await client.spaces.create('orders', { kind })
      const nameOf = (address: string): string => cluster.servers.find((one) => one.address === address)?.name ?? ''
      await body({
        client,
        cluster,
        simulation,
        async asked(path, action) {
          sent.length = 0
          await action()
          return new Set(sent.filter((one) => one.path === path).map(({ address }) => nameOf(address)))
        },
        async info() {
          const found = (await client.spaces.list()).find(({ name }) => name === 'orders')
          assert.ok(found)
          return found
        },
      })
      client.close()
    },
    { untilMs: 300_000 },
  )
  assert.deepEqual(simulation.findings, [])
}

const PUT = '/etcdserverpb.KV/Put'
const RANGE = '/etcdserverpb.KV/Range'

const leaderOf = ({ replicas, leader }: SpaceInfo): string | undefined =>
  replicas.find(({ memberId }) => memberId === leader)?.name

async function times(count: number, call: (i: number) => Promise<unknown>): Promise<void> {
  for (let i = 0; i < count; i++) await call(i)
}

test('writes go to the space’s leader, and reads to its replicas', async () => {
  await tell('strong', async ({ client, simulation, asked, info }) => {
    const orders = client.space('orders')
    await times(2, async () => orders.put('a', '0'))
    await simulation.sleep(1_000)
    const space = await info()
    const writers = await asked(PUT, async () => times(50, async (i) => orders.put('a', `${i}`)))
    assert.deepEqual([...writers], [leaderOf(space)])
    const holders = space.replicas.map(({ name }) => name)
    const readers = await asked(RANGE, async () => times(50, async () => orders.get('a')))
    assert.deepEqual(
      [...readers].filter((name) => !holders.includes(name)),
      [],
    )
  })
})

test('writes to `default` follow its leader, and reads go to all servers', async () => {
  await tell('strong', async ({ client, cluster, simulation, asked }) => {
    const write = async (): Promise<unknown> => times(60, async (i) => client.put('a', `${i}`))
    await write()
    await simulation.sleep(3_000)
    await write()
    const first = cluster.leader()
    assert.deepEqual([...(await asked(PUT, write))], [first?.name])
    const reads = async (): Promise<unknown> => Promise.all(Array.from({ length: 60 }, async () => client.get('a')))
    assert.equal((await asked(RANGE, reads)).size, 6)

    first?.crash()
    await write()
    await simulation.sleep(3_000)
    await write()
    const next = cluster.leader()
    assert.notEqual(next?.name, first?.name)
    assert.deepEqual([...(await asked(PUT, write))], [next?.name])
  })
})

test('a client without write retries spreads its writes over the servers', async () => {
  await tell('strong', async ({ cluster, simulation }) => {
    const addresses = new Set<string>()
    const tracing = {
      client: (path: string, address: string) => void (path === PUT && addresses.add(address)),
      server: () => undefined,
    }
    const { world } = simulation.process('careful')
    const client = connectClient({ ...world, tracing }, { endpoints: cluster.endpoints, resendWrites: false })
    await times(200, async () => client.put('a', '1'))
    assert.equal(addresses.size, 6)
    client.close()
  })
})

test('calls follow replica moves and a leader failover without errors', async () => {
  await tell('strong', async ({ client, cluster, simulation, asked, info }) => {
    const orders = client.space('orders')
    const before = await info()
    const life = { written: 0, isOver: false }
    const write = async (): Promise<void> => {
      for (; !life.isOver; life.written++) {
        await orders.put('a', `${life.written}`)
        await simulation.sleep(20)
      }
    }
    const writing = write()
    await simulation.sleep(1_000)
    for (const { memberId } of before.replicas) await client.spaces.drain(memberId)
    const isMoved = async (): Promise<boolean> => {
      const { replicas } = await info()
      return replicas.length === 3 && replicas.every(({ name }) => before.replicas.every((one) => one.name !== name))
    }
    while (!(await isMoved())) await simulation.sleep(500)
    await simulation.sleep(5_000)
    const moved = await info()
    assert.deepEqual([...(await asked(PUT, async () => simulation.sleep(2_000)))], [leaderOf(moved)])

    cluster.servers.find(({ name }) => name === leaderOf(moved))?.crash()
    await simulation.sleep(10_000)
    const next = leaderOf(await info())
    assert.notEqual(next, leaderOf(moved))
    assert.deepEqual([...(await asked(PUT, async () => simulation.sleep(2_000)))], [next])
    life.isOver = true
    await writing
    assert.equal((await orders.get('a'))?.version, life.written)
  })
})

test('calls for an available space stick to one replica', async () => {
  await tell('available', async ({ client, simulation, asked, info }) => {
    const cart = client.space('orders', { kind: 'available' }).set('ann')
    await times(2, async () => cart.add('book'))
    await simulation.sleep(1_000)
    const holders = (await info()).replicas.map(({ name }) => name)
    const writers = await asked('/skein.v1.Available/Write', async () => times(50, async (i) => cart.add(`book ${i}`)))
    const readers = await asked('/skein.v1.Available/Read', async () => times(50, async (i) => cart.has(`book ${i}`)))
    assert.equal(writers.size, 1)
    assert.deepEqual(readers, writers)
    assert.ok(holders.includes([...writers].join()))
  })
})

test('a watch connects to a replica, so that it depends on no other server', async () => {
  await tell('strong', async ({ cluster, simulation, info }) => {
    const watchers = Array.from({ length: 8 }, (_, i) =>
      connectClient(simulation.process(`watcher-${i}`).world, { endpoints: cluster.endpoints }),
    )
    const seen: string[] = []
    for (const [i, watcher] of watchers.entries()) {
      const orders = watcher.space('orders')
      for (let call = 0; call < 3; call++) await orders.get('a')
      await simulation.sleep(500)
      void (async () => {
        for await (const { events } of orders.watch({ key: 'a' })) if (events.length > 0) seen.push(`watcher-${i}`)
      })()
    }
    await simulation.sleep(1_000)
    const holders = (await info()).replicas.map(({ name }) => name)
    const others = cluster.servers.map(({ name }) => name).filter((name) => !holders.includes(name))
    for (const holder of holders) for (const other of others) simulation.partition(holder, other)
    const holder = cluster.servers.find(({ name }) => holders.includes(name))
    const writer = connectClient(simulation.process('writer').world, { endpoints: [holder?.address ?? ''] })
    await writer.space('orders').put('a', '1')
    await simulation.sleep(100)
    assert.equal(seen.length, watchers.length)
    for (const client of [...watchers, writer]) client.close()
  })
})

/** The servers picked first for reads and writes, given their `Describe` responses. An `etcd` must not be polled. */
function chosen(
  servers: readonly (Partial<DescribeResponse> | 'etcd')[],
  space = 'orders',
): ReadonlySet<number | undefined> {
  const simulation = createSimulation({ seed: 1, yieldMacrotask })
  const { world } = simulation.process('client')
  const connections = servers.map((server, serverIndex): ServerConnection => ({
    address: `S${serverIndex + 1}`,
    call(asked, done) {
      const described = { clusterId: 1n, memberId: 1n, appliedIndex: 1, ...(server !== 'etcd' && server) }
      const metadata = asked.metadata(server === 'etcd' ? undefined : described)
      assert.equal(metadata?.get(SPACE_METADATA), server === 'etcd' ? undefined : space)
      if (metadata === undefined)
        done({ status: { code: 14, message: '' }, outcome: 'not-processed', message: undefined })
      else done({ status: { code: 0, message: '' }, outcome: 'answered', message: DESCRIBE_RESPONSE.encode(described) })
      return () => false
    },
    stream: () => () => undefined,
    ensureHandshake() {},
    resetHandshake() {},
    close() {},
  }))
  const balancer = createBalancer(world, servers.length, (_place, done) => done(true))
  const metadata = new Map(space === 'default' ? [] : [[SPACE_METADATA, space]])
  const parts = { connections, balancer, metadata, resendWrites: true }
  const beginning =
    space === 'default'
      ? createLeaderRouting(world, parts)
      : createReplicaRouting(world, { ...parts, roles: createRoles(world, parts) })
  beginning.first(true)
  return new Set(Array.from({ length: 50 }, (_, i) => beginning.first(i % 2 === 0)))
}

test('there is no preference among servers too old to report replicas', () => {
  assert.deepEqual(chosen([{}, {}, {}]), new Set([undefined]))
  assert.deepEqual(chosen([{}, { isHere: true }, {}]), new Set([1]))
  assert.deepEqual(chosen([{ isHere: false }, { isHere: true }, { isHere: true, leads: true }]), new Set([2, 1]))
})

test('there is no preference for `default` unless a server reports that it leads', () => {
  assert.deepEqual(chosen([{}, {}, {}], 'default'), new Set([undefined]))
  assert.deepEqual(chosen(['etcd', 'etcd', 'etcd'], 'default'), new Set([undefined]))
  assert.deepEqual(chosen([{ isHere: true }, {}, {}], 'default'), new Set([undefined]))
  assert.deepEqual(chosen([{}, { isHere: true }, { isHere: true, leads: true }], 'default'), new Set([2, undefined]))
})
