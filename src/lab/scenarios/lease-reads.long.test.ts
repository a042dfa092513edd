import assert from 'node:assert/strict'
import { test } from 'node:test'
import { yieldMacrotask } from '../../platform/world/node/index.ts'
import { runScenario, scenarioOf } from '../index.ts'
import { passSeeds } from './seeds.testkit.ts'

test('lease reads are never stale while clock drift is within bounds', async () => {
  await passSeeds({
    scenario: 'lease-reads',
    count: 3,
    repeatEvery: 3,
    shows: ({ answered }, seed) => assert.ok(answered > 50, `seed ${seed}: only ${answered} answers`),
  })
})

test('a frozen leader clock makes only lease reads stale', async () => {
  const frozen = scenarioOf('frozen-clock')
  assert.ok(frozen !== undefined)
  const { seed, plan, workload } = frozen.draw(1)
  const { expects: _, ...checked } = frozen
  const problemsOf = async (trustsClocks: boolean): Promise<readonly string[]> =>
    (await runScenario(checked, { seed, plan, workload: { ...workload, trustsClocks } }, { yieldMacrotask })).problems
  assert.match((await problemsOf(true)).join('\n'), /^linearizable: /m)
  assert.deepEqual(await problemsOf(false), [])
})
