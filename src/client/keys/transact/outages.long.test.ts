/** Tests transaction functions through outages and lost responses, and against another client's load. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createSimCluster, createSimulation } from '../../../lab/index.ts'
import { yieldMacrotask } from '../../../platform/world/node/index.ts'
import { connectClient, type Client } from '../../index.ts'
import { clusterTest } from '../../simulated.testkit.ts'

/** Resolves with the number of runs. */
async function increment(client: Client, inFirstRun?: () => void): Promise<number> {
  const view = client.with<number>({})
  let runs = 0
  return client.transact(async (tx) => {
    tx.do(view.op.put('n', ((await tx.get(view, 'n')) ?? 0) + 1))
    if (++runs === 1) inFirstRun?.()
    return runs
  })
}
const countOf = async (client: Client): Promise<unknown> => (await client.with({}).get('n'))?.value

clusterTest('an outage is retried until the timeout', async ({ clients: [ann], cluster, simulation }) => {
  cluster.servers[0]?.crash()
  await assert.rejects(increment(ann), { code: 'unreachable' })
  simulation.at(simulation.nowMs + 500, () => cluster.servers[0]?.start())
  await increment(ann)
  const blind = ann.transact(async (tx) =>
    tx.do(ann.with({}).op.put('other', await simulation.sleep(100).then(() => 1))),
  )
  cluster.servers[0]?.crash()
  simulation.at(simulation.nowMs + 500, () => cluster.servers[0]?.start())
  await blind
  assert.equal(await countOf(ann), 1)
})

for (const [title, resendWrites] of [
  ['a commit whose response was lost is resent', true],
  ['an unknown outcome runs no function again', false],
] as const)
  clusterTest(title, async (scene) => {
    const { simulation, cluster } = scene
    const [server] = cluster.servers
    assert.ok(server)
    const eve = connectClient(simulation.process('eve').world, { endpoints: cluster.endpoints, resendWrites })
    await increment(eve)
    const call = increment(eve, () => simulation.partition(server.name, 'eve', { oneWay: true }))
    const checked = resendWrites
      ? call.then((runs) => assert.equal(runs, 1))
      : assert.rejects(call, { code: 'outcome-unknown' })
    while ((await countOf(scene.clients[0])) !== 2) await simulation.sleep(10)
    server.crash({ keepWrites: true, silent: true })
    simulation.heal(server.name, 'eve')
    server.start()
    await checked
    await simulation.sleep(5_000)
    assert.equal(await countOf(eve), 2)
    eve.close()
  })

/** Without a limit, luck alone would let it through before its timeout. */
const update = async (client: Client): Promise<unknown> =>
  client.with<number>({}).update('n', (n = 0) => n + 1, { attempts: 16 })

for (const [title, write] of [
  ['a client’s functions starve no other client', increment],
  ['a client’s updates starve no other client', update],
] as const)
  clusterTest(title, async ({ clients: [ann, bob], simulation }) => {
    const stop = new AbortController()
    let count = 0
    const load = Array.from({ length: 4 }, async () => {
      for (; !stop.signal.aborted; count++) await write(ann)
    })
    for (let i = 0; i < 4; i++, count++) await simulation.sleep(50).then(async () => write(bob))
    stop.abort()
    await Promise.all(load)
    assert.equal(await countOf(bob), count)
  })

test('a later read sees a transaction across shards that its shard has yet to apply', async () => {
  const simulation = createSimulation({ seed: 1, yieldMacrotask })
  const { endpoints, servers } = createSimCluster(simulation, 3)
  const links = servers.flatMap((one, i) => servers.slice(0, i).map((other) => [one.name, other.name] as const))
  await simulation.runAsync(async () => {
    await simulation.sleep(5_000)
    const client = connectClient(simulation.process('ann').world, { endpoints })
    await client.spaces.createSharded('s', { splits: ['m/'], replicas: 1 })
    const space = client.space('s', { kind: 'sharded' })
    const writeBoth = async (value: string): Promise<void> =>
      space.transact((tx) => tx.do(space.op.put('a/x', value), space.op.put('z/x', value)), { acrossPartitions: true })
    await simulation.sleep(3_000)
    await writeBoth('old')
    await simulation.sleep(1_000)
    // The client still reaches both shards, but the primary's decision does not reach the other.
    for (const link of links) simulation.partition(...link)
    await writeBoth('new')
    assert.equal((await space.get('z/x', { serializable: true }))?.value, 'old')
    simulation.at(simulation.nowMs + 200, () => links.forEach((link) => simulation.heal(...link)))
    assert.equal(await space.transact(async (tx) => (await tx.get(space, 'z/other')) ?? tx.get(space, 'z/x')), 'new')
    client.close()
  })
})
