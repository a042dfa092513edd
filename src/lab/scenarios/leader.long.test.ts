import assert from 'node:assert/strict'
import { test } from 'node:test'
import { passSeeds } from './seeds.testkit.ts'

test('a partitioned leader steps down, a returning server causes no election, and reads need no write', async () => {
  await passSeeds({
    scenario: 'leader',
    count: 4,
    repeatEvery: 4,
    shows: ({ answered }, seed) => assert.ok(answered >= 9, `seed ${seed}: only ${answered} reads were answered`),
  })
})
