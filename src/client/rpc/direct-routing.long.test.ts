/** A client whose only endpoint has no replica dials the leader, and falls back to the endpoint. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { clusterTest, type ClusterTest } from '../../cluster/member/scenario.testkit.ts'
import { createSimulation } from '../../lab/index.ts'
import { EMPTY } from '../../platform/base/index.ts'
import { DESCRIBE_RESPONSE, DESCRIBE_PATH } from '../../protocol/wire/index.ts'
import { connectClient, type ClientOptions } from '../index.ts'
import { createCalls } from './calls.ts'
import type { DialledConnection, ServerIdentity } from './connection.ts'
import { createDirectConnections } from './direct-connections.ts'

const TWO = { servers: 2 } as const

/** Creates a space on one of two servers, and a client with the other as its endpoint. */
async function farClient(it: ClusterTest, kind: 'strong' | 'sharded', more: Partial<ClientOptions> = {}) {
  const { simulation, cluster } = it
  await it.leader()
  const operator = connectClient(simulation.process('operator').world, { endpoints: cluster.endpoints })
  if (kind === 'strong') await operator.spaces.create('orders', { replicas: 1 })
  else await operator.spaces.createSharded('orders', { replicas: 1 })
  const holder = (await operator.spaces.list()).at(-1)?.replicas[0]?.name ?? assert.fail('it has a replica')
  const far = cluster.servers.find(({ name }) => name !== holder) ?? assert.fail('there are two servers')
  const process = simulation.process('app')
  const client = connectClient(process.world, { endpoints: [far.address], ...more })
  const space = kind === 'strong' ? client.space('orders') : client.space('orders', { kind })
  await space.put('warm', '')
  /** Returns the longest latency in simulated time. */
  const write = async (count: number): Promise<number> => {
    let longestMs = 0
    for (let at = 0; at < count; at++) {
      const beganMs = simulation.nowMs
      await space.put(`key${at}`, 'value')
      longestMs = Math.max(longestMs, simulation.nowMs - beganMs)
    }
    return longestMs
  }
  return { operator, client, space, write, holder, far, connections: () => process.held().connections }
}

for (const kind of ['strong', 'sharded'] as const) {
  clusterTest(`calls to a ${kind} space bypass the endpoint until the leader is cut off`, TWO, async (it) => {
    const { space, write, holder, far, connections, client } = await farClient(it, kind)
    await write(10)
    assert.equal(connections(), 1)
    await write(70)
    it.simulation.partition('app', far.name)
    await space.put('direct', 'value', { timeoutMs: 200 })
    it.simulation.heal('app', far.name)

    // The write arrives but its response does not, so the endpoint's attempt must be deduplicated.
    it.simulation.partition(holder, 'app', { oneWay: true })
    await space.put('once', 'value')
    assert.equal((await space.get('once'))?.version, 1)
    assert.ok((await write(20)) < 200, 'only the first call waits for the silent leader')
    client.close()
    await it.until('all connections are closed', () => connections() === 0)
  })
}

clusterTest('writes bypass an endpoint that is a follower, and reads do not', { servers: 4 }, async (it) => {
  await it.leader()
  const operator = connectClient(it.simulation.process('operator').world, { endpoints: it.cluster.endpoints })
  await operator.spaces.createSharded('orders')
  await operator.space('orders', { kind: 'sharded' }).put('warm', '')
  const { leader, replicas } = (await operator.spaces.list()).at(-1) ?? assert.fail('it has a shard')
  const follower = replicas.find(({ memberId }) => memberId !== leader)?.name
  const servers = it.cluster.servers.filter(
    ({ name }) => name === follower || replicas.every((one) => one.name !== name),
  )
  const client = connectClient(it.simulation.process('app').world, { endpoints: servers.map(({ address }) => address) })
  const space = client.space('orders', { kind: 'sharded' })
  for (let at = 0; at < 80; at++) await space.put(`key${at}`, 'value')
  for (const { name } of servers) it.simulation.partition('app', name)
  await space.put('direct', 'value', { timeoutMs: 200 })
  await assert.rejects(space.get('direct', { timeoutMs: 200 }))
})

clusterTest('no call waits for a leader whose address drops all packets', TWO, async (it) => {
  const { write, holder } = await farClient(it, 'sharded')
  it.simulation.partition('app', holder)
  for (let round = 0; round < 4; round++) {
    assert.ok((await write(40)) < 200)
    await it.simulation.sleep(1_500)
  }
})

clusterTest('with dialLeaders off, a client connects only to its endpoints', TWO, async (it) => {
  const { write, connections } = await farClient(it, 'strong', { dialLeaders: false })
  await write(80)
  assert.equal(connections(), 1)
})

clusterTest('a server reveals its address only to users', TWO, async (it) => {
  const { operator, far, holder } = await farClient(it, 'sharded')
  const shard = (await operator.spaces.list()).at(-1)?.name ?? ''
  await operator.users.add('root', 'secret')
  await operator.users.grant('root', 'root')
  await operator.users.enable()
  await it.simulation.sleep(500)
  const { world } = it.simulation.process('app')
  const auth = { username: 'root', password: 'secret' }
  const root = connectClient(world, { endpoints: [far.address], auth })
  const addressFor = async (token: Record<string, string>): Promise<string | undefined> => {
    const calls = createCalls(world, { endpoints: [far.address], metadata: { 'skein-space': shard, ...token } })
    const rpc = { path: DESCRIBE_PATH, message: EMPTY, writes: false, decode: DESCRIBE_RESPONSE.decode }
    return (await calls.call(rpc, undefined)).address
  }
  const { credentials } = createCalls(world, { endpoints: [far.address], auth })
  assert.equal(await addressFor({}), undefined)
  assert.match((await addressFor(Object.fromEntries(await credentials.fetch()))) ?? '', new RegExp(`^${holder}:`))
  await root.users.disable()
})

/** A pool whose dials reach the process `found`, while the endpoint introduces process 7. */
function poolFinding(found: bigint) {
  const simulation = createSimulation({ seed: 1 })
  const identity = (processId: bigint): ServerIdentity => ({
    clusterId: 1n,
    memberId: 2n,
    appliedIndex: 1,
    address: '127.0.0.1:7702',
    processId,
  })
  const counts = { dialled: 0, closed: 0 }
  const pool = createDirectConnections(simulation.process('app').world, () => {
    counts.dialled++
    const fake: Partial<DialledConnection> = {
      ensureHandshake: (_deadlineMs, done) => done(identity(found)),
      ready: () => identity(found),
      close: () => void counts.closed++,
    }
    return fake as DialledConnection
  })
  const pass = (ms: number): void => {
    const untilMs = simulation.nowMs + ms
    simulation.at(untilMs, () => undefined)
    simulation.run({ until: () => simulation.nowMs >= untilMs })
  }
  return { counts, pass, get: () => pool.to(2n, (done) => done(identity(7n))) }
}

test('another cluster with the same ids at the advertised address is never used, and rarely dialled', () => {
  const { counts, pass, get } = poolFinding(8n)
  for (let second = 0; second < 600; second++) {
    assert.equal(get(), undefined)
    pass(1_000)
  }
  assert.equal(counts.closed, counts.dialled)
  assert.ok(counts.dialled > 1 && counts.dialled < 20, `${counts.dialled} dials`)
})

test('a direct connection closes when idle, but not during a call', () => {
  const { counts, pass, get } = poolFinding(7n)
  get()
  const server = get() ?? assert.fail('it is connected')
  server.began()
  pass(120_000)
  assert.equal(counts.closed, 0)
  server.ended('answered')
  pass(61_000)
  assert.deepEqual(counts, { dialled: 1, closed: 1 })
})
