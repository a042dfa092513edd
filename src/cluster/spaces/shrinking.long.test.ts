/** A space shrinks from five replicas while two servers are dead. No removal may cost it the quorum. */
import assert from 'node:assert/strict'
import type { Client } from '../../client/index.ts'
import type { SimServer } from '../../lab/index.ts'
import { type ClusterTest, clusterTest } from '../member/scenario.testkit.ts'
import { clientOf } from './available-replicas.testkit.ts'

const FIVE = { servers: 5 } as const
/** After this time a leader counts a silent follower as inactive. */
const NOTICED_MS = 2_500

type Five = readonly [SimServer, SimServer, SimServer, SimServer, SimServer]
type Orders = { readonly client: Client; readonly servers: Five }

/** Returns the servers in the order of the catalogue, in which equally ranked replicas are chosen to leave. */
async function createOrders(it: ClusterTest): Promise<Orders> {
  await it.leader()
  const client = clientOf(it)
  const { replicas } = await client.spaces.create('orders', { replicas: 5 })
  await client.space('orders').put('key', 'before')
  const servers = replicas.map(({ name }) => it.cluster.servers.find((server) => server.name === name))
  return { client, servers: servers as unknown as Five }
}

/** Returns the names of the replicas' servers, with the state of those that move. */
async function replicasOf(client: Client): Promise<readonly string[]> {
  const { replicas = [] } = (await client.spaces.list()).find(({ name }) => name === 'orders') ?? {}
  return replicas.map(({ name, state }) => (state === undefined ? name : `${name} ${state}`)).toSorted()
}

async function untilReplicas(it: ClusterTest, client: Client, expected: readonly string[]): Promise<void> {
  const endMs = it.simulation.nowMs + 20_000
  while (it.simulation.nowMs < endMs && (await replicasOf(client)).join() !== expected.toSorted().join())
    await it.simulation.sleep(100)
  assert.deepEqual(await replicasOf(client), expected.toSorted())
}

/**
 * Shrinks the space with a planner unaware of the failures: the two servers are partitioned from the space's leader but
 * not from the home group's leader. Then they crash.
 */
async function shrinkUnaware(
  it: ClusterTest,
  { client, servers: [planner] }: Orders,
  {
    leader,
    dead,
    wanted,
  }: { readonly leader: SimServer; readonly dead: readonly SimServer[]; readonly wanted: number },
): Promise<void> {
  const homeLeader = await it.leader()
  if (homeLeader !== planner) assert.equal(await it.moveLeader(homeLeader, planner), 'ok')
  await client.space('orders').moveLeader(leader.running?.memberId ?? assert.fail('it runs'))
  for (const { name } of dead) it.simulation.partition(leader.name, name)
  await it.simulation.sleep(NOTICED_MS)
  const orders = (await client.spaces.list()).find(({ name }) => name === 'orders')
  assert.deepEqual([it.cluster.leader()?.name, orders?.leader], [planner.name, leader.running?.memberId])
  await clientOf(it, [planner.name]).spaces.resize('orders', wanted)
  await it.simulation.sleep(200)
  for (const server of dead) server.crash()
}

clusterTest(
  'a space that shrinks drops the replicas of dead servers first, wherever they are listed',
  FIVE,
  async (it) => {
    const { client, servers } = await createOrders(it)
    const [first, second, third, ...dead] = servers
    for (const server of dead) server.crash({ silent: false })
    await it.simulation.sleep(NOTICED_MS)
    await it.leader()
    await client.spaces.resize('orders', 3)
    await untilReplicas(it, client, [first.name, second.name, third.name])
    await client.space('orders').put('key', 'after')
  },
)

clusterTest('a space keeps surplus replicas while its quorum depends on them', FIVE, async (it) => {
  const orders = await createOrders(it)
  const { client, servers } = orders
  const [first, second, leader, ...dead] = servers
  const staying = [leader, ...dead].map(({ name }) => name)
  await shrinkUnaware(it, orders, { leader, dead, wanted: 3 })
  await it.simulation.sleep(4_000)
  assert.deepEqual(await replicasOf(client), [`${first.name} leaving`, `${second.name} leaving`, ...staying].toSorted())
  await client.space('orders').put('key', 'after')
  for (const server of dead) {
    it.simulation.heal(leader.name, server.name)
    server.start()
  }
  await untilReplicas(it, client, staying)
})

clusterTest(
  'a space removes its dead replicas although two live ones are listed to leave before them',
  FIVE,
  async (it) => {
    const orders = await createOrders(it)
    const [, , third, fourth, leader] = orders.servers
    await shrinkUnaware(it, orders, { leader, dead: [third, fourth], wanted: 1 })
    await untilReplicas(it, orders.client, [leader.name])
    await orders.client.space('orders').put('key', 'after')
  },
)
