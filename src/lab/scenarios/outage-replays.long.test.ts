import assert from 'node:assert/strict'
import { test } from 'node:test'
import { yieldMacrotask } from '../../platform/world/node/index.ts'
import { runScenario, scenarioOf } from '../index.ts'

/** Seeds in which the liveness check fails the leader after the workload. */
const LOSE_THE_LEADER_LATER = [18, 20, 22]

test('the outage tally excludes the faults of the liveness check', async () => {
  const scenario = scenarioOf('outages')
  assert.ok(scenario !== undefined)
  for (const seed of LOSE_THE_LEADER_LATER) {
    // The workload ends before the outage begins, so clients notice nothing at all.
    const run = await runScenario(scenario, scenario.draw(seed, { durationMs: 2_000 }), { yieldMacrotask })
    const { leaderChanges, refused, unknown, lost, usualMs = 0 } = { ...run.tally }
    assert.deepEqual(run.problems, [], `seed ${seed}`)
    assert.deepEqual([leaderChanges, refused, unknown, lost], [0, 0, 0, 0], `seed ${seed}`)
    assert.ok(usualMs < 100, `seed ${seed}: a write took ${usualMs} ms`)
    assert.ok(run.elections > 1, `seed ${seed}: no leader was lost, so this run shows nothing`)
  }
})
