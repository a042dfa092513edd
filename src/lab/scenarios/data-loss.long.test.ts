/**
 * Tests intolerable data loss: if servers can detect it, no response may be wrong; otherwise the checkers must detect
 * it.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { yieldMacrotask } from '../../platform/world/node/index.ts'
import { type Case, runScenario, type Scenario, scenarioOf, type ScenarioRun } from '../index.ts'

async function run(scenario: Scenario | undefined, seed: number, expects = scenario?.expects): Promise<ScenarioRun> {
  assert.ok(scenario !== undefined)
  const checked = expects === undefined ? scenario : { ...scenario, expects }
  return runScenario(checked, scenario.draw(seed, { clients: 2 }), { yieldMacrotask })
}

test('checkers detect acknowledged writes lost by disks that fake fsync', async () => {
  assert.deepEqual((await run(scenarioOf('lying-fsync'), 2)).problems, [])
})

test('an undetected loss fails the run', async () => {
  const { problems } = await run(scenarioOf('disk-corruption'), 1, ['linearizable'])
  assert.match(problems.join(), /^undetected-loss: /)
})

test('checkers need not fail if an edited plan loses no acknowledged write', async () => {
  const lying = scenarioOf('lying-fsync')
  assert.ok(lying !== undefined)
  // No check has this name.
  const unseen: Scenario = { ...lying, expects: ['none'] }
  const { seed, plan, workload } = lying.draw(2, { clients: 2 })
  const problemsOf = async (given: Partial<Case>): Promise<string> =>
    (await runScenario(unseen, { seed, plan, workload, ...given }, { yieldMacrotask })).problems.join('\n')
  assert.match(await problemsOf({}), /^undetected-loss: /)
  for (const kind of ['crash', 'lying-syncs'])
    assert.equal(await problemsOf({ plan: plan.filter((fault) => fault.kind !== kind) }), '', `without ${kind}`)
  assert.doesNotMatch(await problemsOf({ workload: { ...workload, only: [] } }), /blind/)
})

test('any number of servers with detected corruption stay out, and no response is wrong', async () => {
  const { problems, faults } = await run(scenarioOf('disk-corruption'), 2)
  assert.deepEqual(problems, [])
  assert.ok((faults['flipped-bits'] ?? 0) + (faults['misdirected-writes'] ?? 0) > 0)
})
