/** A lagging server must not take its own feature level for the cluster's: clients treat `unimplemented` as final. */
import assert from 'node:assert/strict'
import { EMPTY, text } from '../../../platform/base/index.ts'
import { codeOf } from '../../../platform/base/error-code.testkit.ts'
import { type Client, connectClient } from '../../../client/index.ts'
import type { SimServer } from '../../../lab/index.ts'
import { type ClusterTest, clusterTest } from '../scenario.testkit.ts'

const LAG_MS = 100

const readHistory = async (client: Client) => client.history()[Symbol.asyncIterator]().next()
const persistedLevel = ({ process }: SimServer) =>
  (JSON.parse(text(process.disk.peek('data/identity.json') ?? EMPTY)) as { level?: number }).level ?? 0
const connect = (it: ClusterTest, { address }: SimServer) =>
  connectClient(it.simulation.process('app').world, { endpoints: [address] })

clusterTest('a joined server denies no feature before it has caught up', {}, async (it) => {
  const leader = await it.leader()
  await it.fill(leader, 10)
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
  for (const { name } of followers) simulation.at(simulation.nowMs + LAG_MS, () => simulation.heal(name, leader.name))
  await Promise.all([readHistory(client), finished])
  client.close()
})
