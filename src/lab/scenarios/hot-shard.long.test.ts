/** A hot shard's load is spread, for writes and for reads, with and without faults. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FIRST_SEED, passSeeds, SEEDS } from './seeds.testkit.ts'

// Together, the seeds come close to a test's time limit.
for (let onlySeed = FIRST_SEED; onlySeed < FIRST_SEED + (SEEDS ?? 5); onlySeed++)
  test(`the load of a hot shard is spread, and then the steps end (SKEIN_SEED=${onlySeed})`, async () => {
    await passSeeds({
      scenario: 'hot-shard',
      count: 1,
      onlySeed,
      repeatEvery: 5,
      shows: ({ answered }, seed) => assert.ok(answered > 1_000, `seed ${seed}: only ${answered} answers`),
    })
  })
