/** Smoke test: runs the first seeds of the long scenarios that no test of their own runs. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { passSeeds } from './seeds.testkit.ts'

/** Per scenario, the number of seeds and the minimum responses for a meaningful run. */
const SCENARIOS = {
  users: [1, 20],
  'crdt-replica-changes': [1, 50],
  application: [1, 50],
  'resource-leaks': [1, 50],
  outages: [2, 50],
  notary: [1, 50],
  ageing: [1, 300],
  archive: [3, 50],
} as const

for (const [scenario, [count, least]] of Object.entries(SCENARIOS))
  test(`${scenario}: the first seeds pass, and leave the same trace again`, async () => {
    await passSeeds({
      scenario,
      count,
      repeatEvery: count,
      shows: ({ answered }, seed) => assert.ok(answered >= least, `seed ${seed}: only ${answered} answers`),
    })
  })
