/** A cluster that sizes itself through unreliable hooks, under faults. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { passSeeds } from './seeds.testkit.ts'

test('the cluster grows and shrinks through slow, stale and crashing hooks, and loses no write', async () => {
  const { tally } = await passSeeds({
    scenario: 'scaling',
    count: 2,
    repeatEvery: 5,
    shows: ({ answered }, seed) => assert.ok(answered > 20, `seed ${seed}: only ${answered} answers`),
  })
  assert.ok((tally['staleRounds'] ?? 0) + (tally['crashedRounds'] ?? 0) > 0, 'no hook misbehaved')
  assert.ok((tally['fixedPoints'] ?? 0) > 0, 'the fixed point was never checked')
})
