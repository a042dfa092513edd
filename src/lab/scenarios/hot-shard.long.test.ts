/** A hot shard's load is spread, for writes and for reads, with and without faults. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { passSeeds } from './seeds.testkit.ts'

test('the load of a hot shard is spread, and then the steps end', async () => {
  await passSeeds({
    scenario: 'hot-shard',
    count: 5,
    repeatEvery: 5,
    shows: ({ answered }, seed) => assert.ok(answered > 1_000, `seed ${seed}: only ${answered} answers`),
  })
})
