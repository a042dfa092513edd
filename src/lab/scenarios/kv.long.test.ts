import assert from 'node:assert/strict'
import { test } from 'node:test'
import { passSeeds } from './seeds.testkit.ts'

test('one to seven servers keep acknowledged writes under faults', async () => {
  await passSeeds({
    scenario: 'kv',
    count: 10,
    repeatEvery: 10,
    shows: ({ answered }, seed) => assert.ok(answered > 50, `seed ${seed}: only ${answered} answers`),
  })
})
