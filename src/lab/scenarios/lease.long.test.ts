import assert from 'node:assert/strict'
import { test } from 'node:test'
import { passSeeds } from './seeds.testkit.ts'

test('leases under faults expire neither early nor late, and delete their keys', async () => {
  const { seeds, tally } = await passSeeds({
    scenario: 'lease',
    count: 4,
    repeatEvery: 4,
    shows: ({ answered, tally: { expired = 0 } }, seed) =>
      assert.ok(answered >= 4 && expired > 0, `seed ${seed}: ${answered} granted, ${expired} ran out`),
  })
  const { survived = 0, revoked = 0 } = tally
  if (seeds >= 20) assert.ok(survived > 0 && revoked > 0, 'the seeds show what they are to show')
})
