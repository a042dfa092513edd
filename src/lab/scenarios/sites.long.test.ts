/** Two simulated clusters, linked as sites, under faults. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { passSeeds } from './seeds.testkit.ts'

test('linked sites converge while servers, agents and the carrier fail', async () => {
  const { tally } = await passSeeds({
    scenario: 'sites',
    count: 2,
    repeatEvery: 2,
    shows: ({ answered }, seed) => assert.ok(answered > 50, `seed ${seed}: only ${answered} answers`),
  })
  for (const what of ['agentCrashes', 'deleted', 'byDevice']) assert.ok((tally[what] ?? 0) > 0, what)
})
