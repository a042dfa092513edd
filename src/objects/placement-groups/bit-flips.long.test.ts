/** Tests bit flips between servers without TLS: they may cause delays, but never corrupt content. */
import assert from 'node:assert/strict'
import { startNemesis, type FaultPlan } from '../../lab/index.ts'
import { areEqual, contentOf, clusterTest, until } from './sim-cluster.testkit.ts'

const NAMES = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h'] as const

clusterTest('bits flipped in transit between servers are neither stored nor served', { seed: 21 }, async (b) => {
  const { simulation, cluster } = b
  const endMs = simulation.nowMs + 60_000
  const plan: FaultPlan = [0, 1, 2].map((target) => ({
    kind: 'changed-bytes',
    atMs: simulation.nowMs,
    untilMs: endMs,
    params: { target, chance: 0.05 },
  }))
  startNemesis({ seed: 1, simulation, cluster, clients: [] }, plan)
  for (const [salt, name] of NAMES.entries()) {
    const body = contentOf(40_000, salt)
    const put = async (): Promise<number> =>
      (await b.ask(salt % 3, { method: 'PUT', path: `/photos/${name}`, body })).status
    for (let status = await put(); status !== 200; status = await put()) {
      assert.ok(status === 0 || status >= 500, `${name}: ${status}`)
      assert.ok(simulation.nowMs < endMs, `${name} was never taken`)
    }
    for (const server of [0, 1, 2]) {
      const read = await b.ask(server, { method: 'GET', path: `/photos/${name}` })
      if (read.status === 200 && read.isWhole) assert.deepEqual(read.body, body, `${name} through S${server + 1}`)
    }
  }
  assert.ok(b.events.includes('bytes-changed'), 'no bit was flipped in a stream with files')
  await simulation.sleep(endMs - simulation.nowMs)
  await until(b, 'three copies', () => areEqual(b))
  for (const server of [0, 1, 2])
    for (const [salt, name] of NAMES.entries()) {
      const { body } = await b.ask(server, { method: 'GET', path: `/photos/${name}` })
      assert.deepEqual(body, contentOf(40_000, salt), `${name} through S${server + 1}`)
    }
})
