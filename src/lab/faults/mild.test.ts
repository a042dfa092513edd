import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { FaultPlan } from './fault.ts'
import { withMildFaults } from './mild.ts'
import { parsePlan } from './plan.ts'

const STORY: FaultPlan = [
  { kind: 'crash', atMs: 500, untilMs: 600, params: { targets: [0], keepWrites: false, silent: false } },
  { kind: 'remove-member', atMs: 900, params: { target: 0 } },
]

test('every seed has all scripted faults, and about half add varied mild ones', () => {
  const workload = { servers: 3, clients: 2, durationMs: 4_000 }
  const plans = Array.from({ length: 100 }, (_, seed) => withMildFaults(STORY, seed, workload))
  for (const plan of plans) {
    assert.ok(parsePlan(plan).ok)
    assert.deepEqual(
      plan.filter((fault) => STORY.includes(fault)),
      STORY,
    )
  }
  const alone = plans.filter(({ length }) => length === STORY.length).length
  assert.ok(alone >= 50 && alone < 60, `${alone} seeds have no other faults`)
  const kinds = new Set(plans.map((plan) => [...new Set(plan.map(({ kind }) => kind))].toSorted().join()))
  assert.ok(kinds.size > 25, `only ${kinds.size} sets of kinds`)
})
