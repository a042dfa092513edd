import assert from 'node:assert/strict'
import { test } from 'node:test'
import { passSeeds } from './seeds.testkit.ts'

test('sharded indexes agree with their records through splits, builds and drops', async () => {
  await passSeeds({
    scenario: 'sharded-indexes',
    count: 3,
    repeatEvery: 3,
    shows: ({ tally }, seed) => assert.ok((tally?.['pages'] ?? 0) > 0, `seed ${seed} read no page`),
  })
})

test('a later seed of sharding also queries and searches indexes, through splits', async () => {
  await passSeeds({
    scenario: 'sharding',
    count: 1,
    onlySeed: 1_002,
    repeatEvery: 1,
    shows({ tally }) {
      for (const event of ['pages', 'searches', 'definitions', 'children']) assert.ok((tally[event] ?? 0) > 0, event)
    },
  })
})
