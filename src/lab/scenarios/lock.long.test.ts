import assert from 'node:assert/strict'
import { test } from 'node:test'
import { passSeeds } from './seeds.testkit.ts'

test('locks under faults: a worker that has lost the lock never writes the fenced key', async () => {
  const { seeds, tally } = await passSeeds({
    scenario: 'lock',
    count: 5,
    repeatEvery: 5,
    shows: ({ answered, tally: { fenced = 0 } }, seed) =>
      assert.ok(answered > 0 && fenced > 0, `seed ${seed}: held ${answered} times, ${fenced} writes`),
  })
  const { answered = 0, overlaps = 0, losses = 0 } = tally
  if (seeds < 5) return
  // The seeds must show that a lock without fencing does not guarantee mutual exclusion.
  assert.ok(overlaps > 0 && losses > 0, 'the seeds show what they are to show')
  // The holder is partitioned for seconds on purpose; others must acquire the lock in between.
  assert.ok(answered > 2 * seeds, `held ${answered} times in ${seeds} seeds`)
})
