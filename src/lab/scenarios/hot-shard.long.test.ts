/** A hot shard's load is spread, for writes and for reads, with and without faults. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FIRST_SEED, passSeeds, SEEDS } from './seeds.testkit.ts'

/** Writes, both kinds of call under faults, and reads. */
const OFFSETS = SEEDS === undefined ? [0, 1, 4] : Array.from({ length: SEEDS }, (_, i) => i)

// Together, the seeds come close to a test's time limit.
for (const onlySeed of OFFSETS.map((offset) => FIRST_SEED + offset))
  test(`the load of a hot shard is spread, and then the steps end (SKEIN_SEED=${onlySeed})`, async () => {
    await passSeeds({
      scenario: 'hot-shard',
      count: 1,
      onlySeed,
      repeatEvery: 5,
      shows: ({ answered }, seed) => assert.ok(answered > 1_000, `seed ${seed}: only ${answered} answers`),
    })
  })
