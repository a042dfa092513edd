/** Servers with separate peer and metrics ports, in the simulator: who gets the cluster key, and what each port serves. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY, SkeinError, utf8 } from '../platform/base/index.ts'
import { connectClient, type Client } from '../client/index.ts'
import { createServerConnection } from '../client/rpc/index.ts'
import type { KeyHandover, RunningServer, ServerOptions } from '../cluster/member/index.ts'
import { createSimulation, type Simulation } from '../lab/index.ts'
import { httpGet } from '../lab/http-get.ts'
import type { TlsOptions } from '../platform/world/index.ts'
import { yieldMacrotask } from '../platform/world/node/index.ts'
import type { Metadata } from '../protocol/http/index.ts'
import { DESCRIBE_PATH, GET_KEY_REQUEST, GET_KEY_PATH, PROVE_KEY_PATH, SPACE_METADATA } from '../protocol/wire/index.ts'
import { startServer } from './index.ts'

const NAMES = ['A', 'B', 'C']
const certificateOf = (host: string): TlsOptions => ({ cert: `sim-cert:${host};${host}`, requestClientCert: true })
const peerAddress = (name: string): string => `${name}:2380`

type Start = Partial<
  Pick<ServerOptions, 'cluster' | 'join' | 'clusterKey' | 'acceptClusterKey' | 'foundsByMajority'>
> & {
  readonly keyHandover?: KeyHandover
}

/** Starts a server whose peer port has mTLS if it takes part in the handover. */
function start(simulation: Simulation, name: string, { keyHandover, ...more }: Start): Promise<RunningServer> {
  const tls = keyHandover && certificateOf(name)
  const listeners: ServerOptions['listeners'] = {
    clients: [],
    advertisedClientUrls: [`http://${name}:2379`],
    metrics: [{ address: `${name}:2381`, hasTls: false }],
    peers: { listen: [peerAddress(name)], tls, ...(keyHandover && { keyHandover }) },
  }
  const own = { name, dataDirectory: 'data', listen: `${name}:2379`, advertise: peerAddress(name), listeners }
  return new Promise((resolve, reject) =>
    startServer(
      simulation.process(name).world,
      { ...own, engine: 'memory', insecure: true, ...more },
      () => undefined,
      (result) => (result.ok ? resolve(result.value) : reject(new SkeinError(result.error))),
    ),
  )
}

/** The options of one of the members of a new cluster, as `skein etcd` sets them. */
const listed = (name: string, names = NAMES): Start => ({
  foundsByMajority: true,
  cluster: names.map((one) => ({ name: one, address: peerAddress(one) })),
  keyHandover: {
    sources: names.filter((one) => one !== name).map(peerAddress),
    otherwise: name === names[0] ? 'generate' : 'wait',
  },
})

const JOINS: Start = { join: ['A:2380'], keyHandover: { sources: ['A:2380'], otherwise: 'time-out' } }

const connect = (simulation: Simulation, name: string): Client =>
  connectClient(simulation.process('client').world, { endpoints: [`${name}:2379`], timeoutMs: 30_000 })

/** Sends one call, and returns `ok` or the error code. */
function call(
  simulation: Simulation,
  to: string,
  tls: TlsOptions | undefined,
  path: string,
  message: Uint8Array = EMPTY,
  metadata: Metadata = new Map(),
): Promise<string> {
  const { world } = simulation.process('client')
  const connection = createServerConnection(world, to, tls, 1_000)
  const deadlineMs = world.clock.monotonicMs() + 5_000
  return new Promise((resolve) =>
    connection.call({ path, metadata: () => metadata, message, deadlineMs }, ({ status }) => {
      connection.close()
      resolve(status.code === 0 ? 'ok' : (status.metadata?.get('skein-code') ?? `gRPC ${status.code}`))
    }),
  )
}

const askKey = (simulation: Simulation, to: string, tls: TlsOptions | undefined, address: string): Promise<string> =>
  call(simulation, to, tls, GET_KEY_PATH, GET_KEY_REQUEST.encode({ address }))

function simulated(name: string, run: (simulation: Simulation) => Promise<void>): void {
  test(name, async () => {
    const simulation = createSimulation({ seed: 1, yieldMacrotask })
    await simulation.runAsync(async () => run(simulation))
  })
}

simulated('listed members agree on one cluster key, in whatever order they start', async (simulation) => {
  const early = start(simulation, 'C', listed('C'))
  await simulation.sleep(60_000)
  await Promise.all([early, start(simulation, 'A', listed('A'))])
  await connect(simulation, 'C').put('a', 'one')
  const { members } = await connect(simulation, 'C').memberList()
  assert.deepEqual(members.find(({ name }) => name === 'B')?.clientUrls, [], 'a peer URL is no client URL')
  // B gets the key from C, which has stored it, and without a quorum.
  for (const name of ['A', 'C']) simulation.process(name).crash({ silent: false })
  simulation.process('C').restart()
  await start(simulation, 'C', listed('C'))
  await start(simulation, 'B', listed('B'))
  assert.deepEqual((await connect(simulation, 'B').get('a'))?.value, utf8('one'))
})

simulated('a member that lost its disk neither generates a second key nor gets the first', async (simulation) => {
  await Promise.all(NAMES.map(async (name) => start(simulation, name, listed(name))))
  await simulation.sleep(5_000)
  const process = simulation.process('A')
  process.crash({ silent: false })
  process.disk.lose('data')
  process.restart()
  await assert.rejects(start(simulation, 'A', listed('A')), { code: 'wrong-instance', hint: /etcdctl member remove/ })
})

simulated(
  'only an added member gets the cluster key, at the peer port, with a certificate for its host',
  async (simulation) => {
    await start(simulation, 'A', listed('A', ['A']))
    const client = connect(simulation, 'A')
    await assert.rejects(start(simulation, 'B', JOINS), { code: 'member-not-found', hint: /etcdctl member add/ })
    const { member } = await client.memberAdd({ peerUrls: ['https://B:2380'], isLearner: true })
    const [own, other] = [certificateOf('B'), certificateOf('C')]
    assert.equal(await askKey(simulation, 'A:2380', other, 'B:2380'), 'certificate-refused')
    assert.equal(await askKey(simulation, 'A:2380', {}, 'B:2380'), 'certificate-refused')
    assert.equal(await askKey(simulation, 'A:2380', other, 'C:2380'), 'member-not-found')
    assert.equal(await askKey(simulation, 'A:2380', own, 'B:2381'), 'member-not-found')
    assert.equal(await askKey(simulation, 'A:2380', own, 'B'.repeat(100_000)), 'invalid-request')
    for (const port of ['A:2379', 'A:2381'])
      assert.equal(await askKey(simulation, port, undefined, 'B:2380'), 'gRPC 12')
    assert.equal(await askKey(simulation, 'A:2380', own, 'B:2380'), 'ok')
    await start(simulation, 'B', JOINS)
    await simulation.sleep(3_000)
    assert.equal(await askKey(simulation, 'A:2380', own, 'B:2380'), 'wrong-instance')
    await client.memberRemove(member?.id ?? 0n)
    assert.equal(await askKey(simulation, 'A:2380', own, 'B:2380'), 'member-not-found')
  },
)

simulated('a peer port without TLS serves members only, and gives no key', async (simulation) => {
  const clusterKey = new Uint8Array(32).fill(9)
  const { cluster = [] } = listed('A')
  await Promise.all(['A', 'B'].map(async (name) => start(simulation, name, { cluster, clusterKey })))
  assert.equal(await askKey(simulation, 'A:2380', undefined, 'C:2380'), 'gRPC 12')
  await start(simulation, 'C', { cluster, clusterKey })
  await simulation.sleep(5_000)
  for (const path of ['/etcdserverpb.Cluster/MemberList', '/etcdserverpb.Maintenance/Snapshot'])
    assert.equal(await call(simulation, 'A:2380', undefined, path), 'permission-denied', path)
  await assert.rejects(start(simulation, 'D', { join: ['A:2380'], clusterKey }), { code: 'member-not-found' })

  // Two of the servers have no replica of this space, and forward its calls and streams.
  await connect(simulation, 'A').spaces.create('orders', { replicas: 1 })
  for (const name of NAMES) {
    const orders = connect(simulation, name).space('orders')
    await orders.put(name, 'written')
    assert.deepEqual((await orders.get(name))?.value, utf8('written'))
    let sizeBytes = 0
    for await (const { bytes } of orders.maintenance.snapshot()) sizeBytes += bytes.length
    assert.ok(sizeBytes > 0)
  }
})

simulated('during a rotation, peer ports serve both keys and hand over none', async (simulation) => {
  const [old, next] = [new Uint8Array(32).fill(9), new Uint8Array(32).fill(8)]
  await start(simulation, 'A', { ...listed('A'), clusterKey: old, acceptClusterKey: next })
  await start(simulation, 'B', { ...listed('B'), clusterKey: next, acceptClusterKey: old })
  await assert.rejects(start(simulation, 'C', listed('C')), /while it is being rotated/)
  await start(simulation, 'C', { ...listed('C'), clusterKey: next, acceptClusterKey: old })
  await simulation.sleep(5_000)
  await connect(simulation, 'A').spaces.create('orders', { replicas: 1 })
  for (const name of NAMES) await connect(simulation, name).space('orders').put(name, 'forwarded')
  assert.equal(
    (
      await connect(simulation, 'A')
        .space('orders')
        .range({ key: utf8('A'), rangeEnd: utf8('Z') })
    ).kvs.length,
    NAMES.length,
  )
})

simulated('a peer port tells only members which spaces exist', async (simulation) => {
  await start(simulation, 'A', { cluster: [{ name: 'A', address: 'A:2380' }] })
  await connect(simulation, 'A').spaces.create('orders', { replicas: 1 })
  assert.equal(await call(simulation, 'A:2380', undefined, DESCRIBE_PATH), 'ok')
  for (const path of [DESCRIBE_PATH, PROVE_KEY_PATH])
    for (const space of ['unknown', 'orders']) {
      const metadata = new Map([[SPACE_METADATA, space]])
      assert.equal(await call(simulation, 'A:2380', undefined, path, EMPTY, metadata), 'permission-denied')
    }
})

simulated('the metrics port serves probes and metrics, and nothing else', async (simulation) => {
  await start(simulation, 'A', { cluster: [{ name: 'A', address: 'A:2380' }] })
  await simulation.sleep(3_000)
  const { world } = simulation.process('client')
  const statusAt = async (address: string, path: string): Promise<number | undefined> =>
    new Promise((done) => httpGet(world, address, path, (reply) => done(reply?.status)))
  for (const path of ['/livez', '/readyz', '/readyz/non_learner', '/health?serializable=true', '/metrics']) {
    assert.equal(await statusAt('A:2381', path), 200, path)
    assert.equal(await statusAt('A:2380', path), 404, path)
  }
  for (const path of ['/version', '/history', '/console/', '/v3/kv/range'])
    assert.equal(await statusAt('A:2381', path), 404, path)
  assert.equal(await call(simulation, 'A:2381', undefined, '/etcdserverpb.Cluster/MemberList'), 'gRPC 12')
})
