import assert from 'node:assert/strict'
import { test } from 'node:test'
import { originalScenarioName, RENAMED_CHECKS, RENAMED_SCENARIOS } from './former-names.ts'
import { checkOf } from './problems.ts'
import { formatReproducer, parseReproducer } from './reproducer.ts'
import { scenarioOf } from './scenario-registry.ts'

test('a former name selects the renamed scenario, also in a reproducer', () => {
  for (const [former, current] of RENAMED_SCENARIOS) {
    const scenario = scenarioOf(former) ?? assert.fail(former)
    assert.deepEqual(scenario, { ...scenarioOf(current), name: former })
    assert.equal(originalScenarioName(current), former)
    const recorded = { build: 'b', scenario: former, given: scenario.draw(1), problem: '', traceHash: undefined }
    const parsed = parseReproducer(formatReproducer(recorded))
    assert.deepEqual(parsed.ok && [parsed.value.scenario, parsed.value.isEdited], [former, false])
  }
})

test('a problem recorded under a former name belongs to the renamed check', () => {
  for (const [former, current] of RENAMED_CHECKS)
    assert.deepEqual([checkOf(`${former}: why`), checkOf(`${current}: why`)], [current, current])
})
