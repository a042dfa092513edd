import assert from 'node:assert/strict'
import { test } from 'node:test'
import { passSeeds } from './seeds.testkit.ts'

/** Minimum average responses per run. Some seeds repeatedly take all servers down. */
const ANSWERS = 40

test('spaces under faults do not affect each other', async () => {
  const { seeds, tally } = await passSeeds({
    scenario: 'spaces',
    count: 5,
    repeatEvery: 5,
    shows: ({ answered }, seed) => assert.ok(answered > 0, `seed ${seed}: no answer`),
  })
  assert.ok((tally['answered'] ?? 0) >= ANSWERS * seeds, `${tally['answered']} answers in ${seeds} runs`)
})
