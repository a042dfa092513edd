/** Tests that the liveness check passes with a healthy quorum and detects a cluster without progress. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { yieldMacrotask } from '../platform/world/node/index.ts'
import { checkOf, createSimCluster, createSimulation, type Fault, type FaultPlan, startNemesis } from './index.ts'
import { createLossBudget } from './faults/loss-budget.ts'
import { checkLiveness } from './liveness.ts'

/** Runs the liveness check. With `isCut`, all servers are partitioned from each other. */
async function checked(seed: number, isCut: boolean): Promise<{ problems: readonly string[]; up: number }> {
  const simulation = createSimulation({ seed, yieldMacrotask })
  const cluster = createSimCluster(simulation, 5, { electionTimeoutMs: 300 })
  const nemesis = startNemesis({ seed, simulation, cluster, clients: [] }, [])
  const stage = { seed, simulation, cluster, budget: createLossBudget(() => cluster.configs()) }
  return simulation.runAsync(async () => {
    await simulation.sleep(2_000)
    if (isCut)
      for (const { name } of cluster.servers)
        for (const other of cluster.servers) if (other.name !== name) simulation.partition(name, other.name)
    nemesis.healAll()
    const problems = await checkLiveness(stage, nemesis)
    return { problems, up: cluster.servers.filter(({ up }) => up).length }
  })
}

test('a quorum makes progress under any minority fault, which is then healed', async () => {
  for (let seed = 1; seed <= 4; seed++) assert.deepEqual(await checked(seed, false), { problems: [], up: 5 })
})

test('healthy servers that commit nothing are reported as a livelock', async () => {
  const { problems } = await checked(1, true)
  assert.deepEqual(problems.map(checkOf), ['livelock'])
  assert.match(problems[0] ?? '', /S\d, S\d, S\d are a healthy quorum.*while S\d, S\d are not/)
})

test('a member being removed uses up the fault budget of a three-server cluster', async () => {
  const simulation = createSimulation({ seed: 1, yieldMacrotask })
  const cluster = createSimCluster(simulation, 3, { electionTimeoutMs: 300 })
  const nemesis = startNemesis({ seed: 1, simulation, cluster, clients: [] }, [])
  const budget = createLossBudget(() => cluster.configs())
  const broken: Fault[] = []
  const inflict = (faults: FaultPlan): (() => void) => {
    broken.push(...faults)
    return nemesis.inflict(faults)
  }
  await simulation.runAsync(async () => {
    await simulation.sleep(2_000)
    const going = cluster.servers[1]?.member?.id
    assert.ok(going !== undefined && budget.take(going))
    assert.deepEqual(await checkLiveness({ seed: 1, simulation, cluster, budget }, { inflict }), [])
    assert.equal(broken.length, 0)
    budget.giveBack(going)
    assert.deepEqual(await checkLiveness({ seed: 1, simulation, cluster, budget }, { inflict }), [])
    assert.equal(broken.length, 1)
  })
})

test('latency added to a leader stays within the server timeouts', async () => {
  const simulation = createSimulation({ seed: 1, yieldMacrotask })
  const cluster = createSimCluster(simulation, 3, { electionTimeoutMs: 300 })
  const budget = createLossBudget(() => cluster.configs())
  const delaysMs: number[] = []
  const inflict = (faults: readonly Fault[]): (() => void) => {
    for (const fault of faults) if (fault.kind === 'slow-links') delaysMs.push(fault.params.addedMs)
    return () => undefined
  }
  await simulation.runAsync(async () => {
    await simulation.sleep(2_000)
    for (let seed = 1; seed <= 100 && delaysMs.length === 0; seed++)
      await checkLiveness({ seed, simulation, cluster, budget }, { inflict }, { requestTimeoutMs: 300 })
  })
  // A write crosses the leader's links four times.
  assert.ok(4 * (delaysMs[0] ?? Infinity) < 300, `added ${delaysMs.join()} ms`)
})
