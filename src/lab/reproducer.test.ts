import assert from 'node:assert/strict'
import { test } from 'node:test'
import { formatReproducer, parseReproducer } from './reproducer.ts'
import { SCENARIOS } from './scenario-registry.ts'

test('a saved run of every scenario can be read again', () => {
  for (const scenario of SCENARIOS)
    for (const seed of [1, 2, 500_000_007]) {
      const saved = {
        build: '',
        scenario: scenario.name,
        given: scenario.draw(seed),
        problem: '',
        traceHash: undefined,
      }
      const read = parseReproducer(formatReproducer(saved))
      assert.ok(read.ok, `${scenario.name}, seed ${seed}: ${read.ok || read.error.message}`)
    }
})
