/** Lagging servers and isolated leaders stop serving a deleted space before its name is free, in a simulated cluster. */
import assert from 'node:assert/strict'
import { codecs, connectClient, type Client } from '../../client/index.ts'
import { clusterTest, type ClusterTest } from '../member/scenario.testkit.ts'
import type { SimServer } from '../../lab/index.ts'

const LEASE_MS = 2_000
const BY_LEASE = { trustClocks: true, timeoutMs: 100 }

function clientAt({ simulation }: ClusterTest, server: SimServer, username?: string): Client {
  return connectClient(simulation.process('application').world, {
    endpoints: [server.address],
    dialLeaders: false,
    ...(username !== undefined && { auth: { username, password: 'secret' } }),
  })
}

/** Returns a function that heals the partition. */
function isolate({ simulation, cluster }: ClusterTest, server: SimServer): () => void {
  const others = cluster.servers.filter((other) => other !== server)
  for (const other of others) simulation.partition(server.name, other.name)
  return () => {
    for (const other of others) simulation.heal(server.name, other.name)
  }
}

/** Finds the leader of the newest space or shard, and moves the home group's leader away from it. */
async function leadersOf(it: ClusterTest): Promise<{ leader: SimServer; home: SimServer }> {
  await it.simulation.sleep(1_000)
  const id = (await clientAt(it, await it.leader()).spaces.list()).at(-1)?.leader
  const leader = it.cluster.servers.find(({ running }) => running?.memberId === id) ?? assert.fail('no leader')
  if (leader === (await it.leader()))
    assert.equal(await it.moveLeader(leader, (await it.followers())[0] as SimServer), 'ok')
  return { leader, home: await it.leader() }
}

async function withLease(it: ClusterTest) {
  const creator = clientAt(it, await it.leader())
  await creator.spaces.create('orders')
  await creator.space('orders').put('a', 'old')
  const { leader, home } = await leadersOf(it)
  const orders = clientAt(it, leader).space('orders').with({ codec: codecs.text })
  const read = async () => (await orders.get('a', BY_LEASE))?.value
  await read()
  await it.simulation.sleep(1_000)
  return { leader, home, read }
}

clusterTest('an isolated leader serves no lease read after its space was deleted', {}, async (it) => {
  const { leader, home, read } = await withLease(it)
  isolate(it, leader)
  assert.equal(await read(), 'old')
  await clientAt(it, home).spaces.delete('orders')
  await assert.rejects(read(), { code: 'timed-out' })
})

/** `next` runs on a server that has restarted since it deleted the space, and so has forgotten its fence. */
async function checkInterruptedDeletion(it: ClusterTest, next: (client: Client) => Promise<unknown>): Promise<void> {
  const { leader, home, read } = await withLease(it)
  const third = it.cluster.servers.find((one) => one !== leader && one !== home) as SimServer
  isolate(it, leader)
  await assert.rejects(clientAt(it, third).spaces.delete('orders', { timeoutMs: 200 }))
  third.crash({ silent: false })
  third.start()
  await it.until('it has restarted', () => third.running !== undefined)
  assert.equal((await clientAt(it, third).spaces.list()).length, 1)
  assert.equal(await read(), 'old')
  await next(clientAt(it, third))
  await assert.rejects(read(), { code: 'timed-out' })
}

clusterTest('a new space waits for the lease of its predecessor', {}, async (it) =>
  checkInterruptedDeletion(it, async ({ spaces }) => spaces.create('orders')),
)

clusterTest('a new sharded space waits for the lease of its predecessor', {}, async (it) =>
  checkInterruptedDeletion(it, async ({ spaces }) => spaces.createSharded('orders')),
)

clusterTest('a repeated deletion waits for the lease', {}, async (it) =>
  checkInterruptedDeletion(it, async ({ spaces }) =>
    assert.rejects(spaces.delete('orders'), { code: 'space-unknown' }),
  ),
)

clusterTest('a deletion waits out the lease that a lagging follower has renewed', { servers: 5 }, async (it) => {
  const { leader, home, read } = await withLease(it)
  const operator = clientAt(it, home)
  const replicas = (await operator.spaces.list()).at(-1)?.replicas.map(({ name }) => name) ?? []
  const lagging = it.cluster.servers.find((one) => one !== leader && one !== home && replicas.includes(one.name))
  assert.ok(lagging)
  for (const server of [leader, lagging]) it.simulation.partition(server.name, home.name)
  const deleted = operator.spaces.delete('orders')
  await it.simulation.sleep(900)
  it.simulation.heal(lagging.name, home.name)
  assert.equal(await read(), 'old')
  await deleted
  await assert.rejects(read(), { code: 'timed-out' })
})

async function checkLaggingWrite(it: ClusterTest, kind: 'strong' | 'sharded'): Promise<void> {
  const { spaces } = clientAt(it, await it.leader())
  if (kind === 'strong') await spaces.create('orders', { replicas: 1 })
  else await spaces.createSharded('orders', { replicas: 1, splits: ['m/'] })
  const { leader, home } = await leadersOf(it)
  const client = clientAt(it, leader)
  const orders = kind === 'strong' ? client.space('orders') : client.space('orders', { kind })
  await orders.put('z/1', 'old')
  const healed = it.simulation.sleep(500).then(isolate(it, leader))
  await clientAt(it, home).spaces.delete('orders')
  await assert.rejects(orders.put('z/1', 'lost'), { code: 'space-unknown' })
  await healed
}

clusterTest('a lagging server acknowledges no write to a deleted strong space', {}, async (it) =>
  checkLaggingWrite(it, 'strong'),
)

clusterTest('a lagging server acknowledges no write to a deleted sharded space', {}, async (it) =>
  checkLaggingWrite(it, 'sharded'),
)

clusterTest('a deletion waits for no lease if all servers confirm it, also with users', {}, async (it) => {
  const server = await it.leader()
  const { users } = clientAt(it, server)
  await users.add('root', 'secret')
  await users.grant('root', 'root')
  await users.enable()
  const root = clientAt(it, server, 'root')
  await root.spaces.create('strong')
  await root.spaces.createSharded('sharded')
  await root.spaces.create('available', { kind: 'available' })
  for (const name of ['strong', 'sharded', 'available']) await root.spaces.delete(name, { timeoutMs: LEASE_MS / 4 })
  assert.equal((await root.spaces.list()).length, 1)
  await root.users.disable()
})

clusterTest('a space whose only server is down can be deleted', {}, async (it) => {
  await clientAt(it, await it.leader()).spaces.create('orders', { replicas: 1 })
  const { leader, home } = await leadersOf(it)
  leader.crash()
  const { spaces } = clientAt(it, home)
  await spaces.delete('orders', { timeoutMs: LEASE_MS * 1.5 })
  assert.equal((await spaces.list()).length, 1)
})

clusterTest('a deletion that has timed out still frees the name', {}, async (it) => {
  const { leader, home } = await withLease(it)
  leader.crash()
  const { spaces } = clientAt(it, home)
  await assert.rejects(spaces.delete('orders', { timeoutMs: 200 }))
  await it.simulation.sleep(LEASE_MS)
  await spaces.create('orders', { timeoutMs: 200 })
})

/** Crashes the deleting server during its fence, which waits for a server that stays down. */
async function checkCollected(it: ClusterTest, crashes: 'leader' | 'follower'): Promise<void> {
  const { leader, home } = await withLease(it)
  const deleter = crashes === 'leader' ? home : it.cluster.servers.find((one) => one !== leader && one !== home)
  assert.ok(deleter)
  leader.crash()
  await assert.rejects(clientAt(it, deleter).spaces.delete('orders', { timeoutMs: 200 }))
  deleter.crash({ silent: false })
  deleter.start()
  await it.simulation.sleep(5 * LEASE_MS)
  assert.equal(it.count('deletion-unconfirmed'), 0, 'a deletion has time to finish its own fence')
  await it.simulation.sleep(10 * LEASE_MS)
  assert.equal(it.count('deletion-unconfirmed', { space: 'orders', server: leader.name }), 1)
  // A tombstone would make this wait for a lease.
  await clientAt(it, await it.leader()).spaces.create('orders', { timeoutMs: LEASE_MS / 4 })
}

clusterTest('the leader collects the tombstone of an interrupted deletion', {}, async (it) =>
  checkCollected(it, 'follower'),
)

clusterTest('a new leader collects the tombstone that its predecessor has left', {}, async (it) =>
  checkCollected(it, 'leader'),
)

clusterTest('calls that are resent during a fence get a definite result', {}, async (it) => {
  const { leader } = await withLease(it)
  leader.crash({ silent: false })
  const connect = () =>
    connectClient(it.simulation.process('operator').world, { endpoints: it.cluster.endpoints }).spaces
  await assert.rejects(connect().delete('orders', { timeoutMs: 200 }))
  const [one, other] = await Promise.all([
    connect().create('orders', { ifNotExists: true }),
    connect().create('orders', { ifNotExists: true }),
    assert.rejects(connect().delete('orders'), { code: 'space-unknown' }),
  ])
  assert.equal(one.clusterId, other.clusterId)
})
