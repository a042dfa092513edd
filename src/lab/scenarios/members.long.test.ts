/** Membership changes under faults: no acknowledged write is lost, and all replicas converge. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { passSeeds } from './seeds.testkit.ts'

test('membership changes under faults lose no acknowledged write', async () => {
  const { seeds, tally } = await passSeeds({
    scenario: 'members',
    count: 4,
    repeatEvery: 4,
    shows: ({ answered }, seed) => assert.ok(answered > 50, `seed ${seed}: only ${answered} answers`),
  })
  const { joined = 0, replaced = 0, removed = 0 } = tally
  if (seeds >= 4) assert.ok(joined > 0 && replaced > 0 && removed > 0, 'the operator did nothing')
})
