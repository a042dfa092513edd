/**
 * Tests that a healthy majority must make progress while other servers are broken, and that a cluster without progress
 * is found.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { yieldMacrotask } from '../world/node/index.ts'
import { checkOf, createSimCluster, createSimulation, type Fault, type FaultPlan, startNemesis } from './index.ts'
import { createBudget } from './faults/budget.ts'
import { judgeProgress } from './liveness.ts'
import { runScenario, SCENARIOS } from './scenarios.ts'

/** Returns the problems that the check finds in a cluster. If `isCut` is true, its servers do not hear each other. */
async function judged(seed: number, isCut: boolean): Promise<{ problems: readonly string[]; up: number }> {
  const simulation = createSimulation({ seed, yieldMacrotask })
  const cluster = createSimCluster(simulation, 5, { electionTimeoutMs: 300 })
  const nemesis = startNemesis({ seed, simulation, cluster, clients: [] }, [])
  const stage = { seed, simulation, cluster, budget: createBudget(() => cluster.configs()) }
  return simulation.runAsync(async () => {
    await simulation.sleep(2_000)
    if (isCut)
      for (const { name } of cluster.servers)
        for (const other of cluster.servers) if (other.name !== name) simulation.partition(name, other.name)
    nemesis.mend()
    const problems = await judgeProgress(stage, nemesis)
    return { problems, up: cluster.servers.filter(({ up }) => up).length }
  })
}

test('a majority goes on whatever is wrong with the rest, which is mended afterwards', async () => {
  for (let seed = 1; seed <= 4; seed++) assert.deepEqual(await judged(seed, false), { problems: [], up: 5 })
})

test('livelock: servers that are well and agree on nothing', async () => {
  const { problems } = await judged(1, true)
  assert.deepEqual(problems.map(checkOf), ['livelock'])
  assert.match(problems[0] ?? '', /S\d, S\d, S\d are well and a majority.*while S\d, S\d are not/)
})

test('who is being removed is gone for the judge: of three servers no other is kept down beside it', async () => {
  const simulation = createSimulation({ seed: 1, yieldMacrotask })
  const cluster = createSimCluster(simulation, 3, { electionTimeoutMs: 300 })
  const nemesis = startNemesis({ seed: 1, simulation, cluster, clients: [] }, [])
  const budget = createBudget(() => cluster.configs())
  const broken: Fault[] = []
  const inflict = (faults: FaultPlan): (() => void) => {
    broken.push(...faults)
    return nemesis.inflict(faults)
  }
  await simulation.runAsync(async () => {
    await simulation.sleep(2_000)
    const going = cluster.servers[1]?.member?.id
    assert.ok(going !== undefined && budget.take(going))
    assert.deepEqual(await judgeProgress({ seed: 1, simulation, cluster, budget }, { inflict }), [])
    assert.equal(broken.length, 0)
    budget.giveBack(going)
    assert.deepEqual(await judgeProgress({ seed: 1, simulation, cluster, budget }, { inflict }), [])
    assert.equal(broken.length, 1)
  })
})

test('a slow leader is no slower than the timeouts of its servers allow', async () => {
  // This seed failed once: its servers wait 300 ms for a write, and the slow links of their leader took 400.
  const clash = SCENARIOS.find(({ name }) => name === 'clash')
  assert.ok(clash !== undefined)
  assert.deepEqual((await runScenario(clash, clash.draw(10), { yieldMacrotask })).problems, [])
})
