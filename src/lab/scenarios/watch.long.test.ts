import assert from 'node:assert/strict'
import { test } from 'node:test'
import { passSeeds } from './seeds.testkit.ts'

test('watches under faults neither miss nor repeat events', async () => {
  const { seeds, tally } = await passSeeds({
    scenario: 'watch',
    count: 4,
    repeatEvery: 4,
    changes: { durationMs: 5_000 },
    shows: ({ answered, tally: { told = 0 } }, seed) =>
      assert.ok(told > answered && answered > 20, `seed ${seed}: only ${told} events told`),
  })
  const { resumed = 0, compacted = 0 } = tally
  if (seeds >= 20) assert.ok(resumed > 0 && compacted > 0, 'the seeds show what they are to show')
})
