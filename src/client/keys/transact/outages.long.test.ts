/** Tests transaction functions through outages and lost responses, and against another client's load. */
import assert from 'node:assert/strict'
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

const update = async (client: Client): Promise<unknown> => client.with<number>({}).update('n', (n = 0) => n + 1)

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
