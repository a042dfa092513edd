/** Servers that have lost a part of their data directory, and replicas that cannot go anywhere. */
import assert from 'node:assert/strict'
import { text } from '../../platform/base/index.ts'
import type { Client } from '../../client/index.ts'
import type { SimServer } from '../../lab/index.ts'
import { type ClusterTest, clusterTest, SMALL } from '../member/scenario.testkit.ts'
import { clientOf } from './available-replicas.testkit.ts'

const FAST = { voterCount: 3, electionTimeoutMs: 300 } as const
const FOUR = { servers: 4, server: FAST } as const

/** Creates a space on all servers, and writes until its log is compacted. */
async function createOrders(it: ClusterTest): Promise<Client> {
  const { servers } = it.cluster
  await it.until('all serve', () => servers.every(({ running }) => running !== undefined))
  await it.leader()
  const client = clientOf(it, ['S2'])
  await client.spaces.create('orders', { replicas: servers.length })
  for (let n = 0; n < 3 * (SMALL.tuning?.keepEntries ?? 0); n++) await client.space('orders').put(`key${n}`, 'value')
  await it.simulation.sleep(2_000)
  return client
}

async function restartWithout(it: ClusterTest, server: SimServer, path: string): Promise<void> {
  server.crash({ keepWrites: true, silent: false })
  if (path.endsWith('.json')) {
    server.process.restart()
    await it.completed<void>((done) => server.process.world.disk.remove(`data/${path}`, done))
    server.crash({ keepWrites: true, silent: false })
  } else assert.ok(server.process.disk.misplace(`data/${path}`))
  server.start()
}

const refusesWithout = (name: string, path: string, code: string) => async (it: ClusterTest) => {
  await createOrders(it)
  const server = it.cluster.servers.find((one) => one.name === name) as SimServer
  await restartWithout(it, server, path)
  await it.until('it has exited', () => !server.up, 5_000)
  assert.match(server.member?.refused ?? it.cluster.problems.join(), new RegExp(code))
  server.member?.retire()
  it.lose(server)
}

clusterTest('a data server without its log does not start', FOUR, refusesWithout('S4', 'log', 'log-damaged'))
clusterTest('a data server without its engine does not start', FOUR, refusesWithout('S4', 'engine', 'engine-damaged'))
clusterTest(
  'a voter without its copies.json does not start',
  { server: FAST, problems: /copies.json is missing/ },
  refusesWithout('S1', 'copies.json', 'identity-damaged'),
)

clusterTest(
  'a replica that a running server cannot open is rebuilt, even without a spare server',
  { server: FAST },
  async (it) => {
    const client = await createOrders(it)
    const [first, , third] = it.cluster.servers as [SimServer, SimServer, SimServer]
    const lost = it.cluster.copyAt('S1', 'orders')
    // The home group's log is still complete, so the server starts.
    await restartWithout(it, first, 'engine')
    await it.until('it reports the replica', () => it.count('copy-lost', { space: 'orders' }) === 1)
    await it.until('it has a new replica', () => ![undefined, lost].includes(it.cluster.copyAt('S1', 'orders')))
    await it.simulation.sleep(3_000)
    third.crash()
    await client.space('orders').put('after', 'value')
    const stored = await clientOf(it, ['S1']).space('orders').get('key0')
    assert.equal(stored && text(stored.value), 'value')
  },
)

clusterTest('a damaged replica stays listed while its space has no leader', { server: FAST }, async (it) => {
  const client = await createOrders(it)
  await client.spaces.resize('orders', 1)
  await it.simulation.sleep(5_000)
  const replicas = async () => (await client.spaces.list()).find(({ name }) => name === 'orders')?.replicas ?? []
  const [only] = await replicas()
  const server = it.cluster.servers.find(({ name }) => name === only?.name) as SimServer
  await restartWithout(it, server, 'engine')
  await it.until('it reports the replica', () => it.count('copy-lost') === 1)
  await it.simulation.sleep(5_000)
  assert.deepEqual(await replicas(), [only])
})

clusterTest(
  'the removal of the last server that may hold a replica is refused at once',
  { server: FAST },
  async (it) => {
    await it.leader()
    const client = clientOf(it)
    const { replicas } = await client.spaces.create('orders', { replicas: 1 })
    const holder = replicas[0]?.memberId ?? 0n
    for (const { member } of it.cluster.servers) if (member?.id !== holder) await client.spaces.drain(member?.id)
    await assert.rejects(client.memberRemove(holder), { code: 'invalid-request', message: /last replica of orders/ })
    await it.simulation.sleep(500)
    assert.equal((await client.spaces.drain()).drained.length, 2)
  },
)

clusterTest('a refused declaration of a lost disk drains no server', { server: FAST }, async (it) => {
  await it.leader()
  const client = clientOf(it)
  const { replicas } = await client.spaces.create('carts', { kind: 'available', replicas: 1 })
  const holder = it.cluster.servers.find(({ name }) => name === replicas[0]?.name) as SimServer
  for (const server of it.cluster.servers) if (server !== holder) await client.spaces.drain(server.member?.id)
  holder.crash({ keepWrites: true, silent: false })
  await it.leader()
  await assert.rejects(client.spaces.drain(holder.member?.id, { diskLost: true }), /last replica of carts/)
  assert.equal((await client.spaces.drain()).drained.length, 2)
  holder.start()
})
