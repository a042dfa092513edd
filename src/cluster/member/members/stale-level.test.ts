/** A lagging server must not take its own feature level for the cluster's: clients treat `unimplemented` as final. */
import assert from 'node:assert/strict'
import { EMPTY, text } from '../../../platform/base/index.ts'
import { codeOf } from '../../../platform/base/error-code.testkit.ts'
import { type Client, connectClient } from '../../../client/index.ts'
import type { SimServer } from '../../../lab/index.ts'
import { type ClusterTest, clusterTest } from '../scenario.testkit.ts'
import { isolate } from '../../spaces/available-replicas.testkit.ts'

const LAG_MS = 100

const readHistory = async (client: Client) => client.history()[Symbol.asyncIterator]().next()
const persistedLevel = ({ process }: SimServer) =>
  (JSON.parse(text(process.disk.peek('data/identity.json') ?? EMPTY)) as { level?: number }).level ?? 0
const connect = (it: ClusterTest, { address }: SimServer) =>
  connectClient(it.simulation.process('app').world, { endpoints: [address] })

clusterTest('a joined server denies no feature before it has caught up', {}, async (it) => {
  const leader = await it.leader()
  await it.fill(leader, 10)
  await it.until('the cluster has its level', () => (leader.running?.status().level ?? 0) > 0)
  const peers = [...it.cluster.servers]
  it.onLog(({ process, event }) => {
    if (process === 'N1' && event === 'serving') for (const { name } of peers) it.simulation.partition(name, 'N1')
  })
  const joined = it.cluster.join('N1')
  await it.until('it serves', () => joined.running !== undefined)
  assert.equal(joined.running?.status().level, 0)
  const client = connect(it, joined)
  assert.equal(await codeOf(client.maintenance.hashKv(joined.address, 0)), 'no-leader')
  assert.equal(await codeOf(readHistory(client)), 'no-leader')
  for (const { name } of peers) it.simulation.heal(name, 'N1')
  await it.leader()
  await readHistory(client)
  client.close()
})

clusterTest('a server denies no feature whose raise is in its log', { server: { beginsAsOlder: true } }, async (it) => {
  const { simulation } = it
  const leader = await it.leader()
  const followers = await it.followers()
  const client = connect(it, leader)
  assert.equal(await codeOf(readHistory(client)), 'unimplemented')
  for (const { name } of followers) simulation.partition(name, leader.name, { oneWay: true })
  const finished = client.maintenance.finishUpgrade()
  await it.until('the raise is appended', () => persistedLevel(leader) > 0)
  assert.equal(leader.running?.status().level, 0)
  assert.equal(await codeOf(client.maintenance.hashKv(leader.address, 0, { timeoutMs: LAG_MS })), 'too-many-requests')
  for (const { name } of followers) simulation.at(simulation.nowMs + LAG_MS, () => simulation.heal(name, leader.name))
  // Calls to one server are not retried, so the server waits for the raise.
  const hash = client.maintenance.hashKv(leader.address, 0)
  const snapshot = async () => {
    for await (const { bytes } of client.maintenance.snapshot(leader.address, 'etcd')) assert.ok(bytes.length > 0)
  }
  await Promise.all([readHistory(client), hash, snapshot(), finished])
  client.close()
})

clusterTest(
  'a partitioned server refuses nothing finally that it has missed',
  { server: { beginsAsOlder: true } },
  async (it) => {
    const client = connect(it, await it.leader())
    const [lagging = assert.fail()] = await it.followers()
    const stale = connect(it, lagging)
    await client.spaces.createSharded('users')
    await stale.space('users', { kind: 'sharded' }).put('ann/name', 'Ann')
    const heal = isolate(it, lagging.name)
    await client.maintenance.finishUpgrade()
    await client.spaces.split('users', 'm/', { timeoutMs: 30_000 })
    await it.simulation.sleep(5_000)
    const watch = client.space('users', { kind: 'sharded' }).watch({ prefix: '' })
    await watch.started
    const after = watch.token ?? assert.fail()
    assert.equal(after.split(',').length, 3, 'the token names both shards')
    const { member } = await client.memberAdd({ peerUrls: ['http://N1:2379'], isLearner: true })

    const resumed = stale.space('users', { kind: 'sharded' }).watch({ prefix: '', after })
    const calls: readonly (() => Promise<unknown>)[] = [
      async () => stale.queue('ledger').push(1, { group: 'account', id: 'entry' }),
      async () => stale.queue('ledger').configure({ concurrency: 1 }),
      async () => stale.maintenance.setVoters(3),
      async () => stale.spaces.drain(member?.id),
    ]
    for (const call of calls) assert.equal(await codeOf(call()), 'no-leader', String(call))
    // Longer than the client refetches a shard map that lacks a shard of its token.
    await it.simulation.sleep(30_000)
    heal()
    await resumed.started
    for (const call of calls) await call()
    for (const each of [client, stale]) each.close()
  },
)
