import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EventClock } from './event-clock.ts'
import type { StepRecord } from './format.ts'

const RESUMED_MS = 100_000

function resume(...records: readonly Partial<StepRecord>[]) {
  const wall = { ms: RESUMED_MS }
  const steps = records.map((fields, revision) => ({
    record: { kind: 'step', state: 'completed', startedMs: 10_000, ...fields } as const,
    revision: revision + 1,
  }))
  return { wall, clock: new EventClock(() => wall.ms, steps) }
}

const at = (eventMs: number) => ({ atMs: eventMs, revision: 0, eventMs })

test('a run resumes at the event time of its last outcome, or of the step that a retry has reset', () => {
  const [prompt, late] = [
    { order: 0, endedMs: 20_000 },
    { order: 1, endedMs: 90_000, eventMs: 30_000 },
  ]
  const reset = { state: 'running', isReset: true, eventMs: 15_000 } as const
  for (const [expected, ...records] of [
    [RESUMED_MS],
    [10_000, { state: 'waiting' }],
    [20_000, prompt],
    [30_000, prompt, late],
    [30_000, late, prompt],
    [15_000, prompt, late, reset],
    [30_000, reset, late],
    [RESUMED_MS, prompt, { state: 'failed' }],
  ] as const)
    assert.equal(resume(...records).clock.nowMs(), expected)
})

test('event time advances with real time, jumps forwards, and stays behind real time', () => {
  const { wall, clock } = resume({ order: 0, endedMs: 20_000 })
  wall.ms += 500
  assert.deepEqual([clock.fieldFor(undefined), clock.fieldFor(at(40_000))], [{ eventMs: 20_500 }, { eventMs: 40_000 }])
  const times = [5_000, 40_000, 200_000].map((eventMs) => [clock.advanceTo(eventMs), clock.nowMs(), clock.isLagging()])
  assert.deepEqual(times, [
    [undefined, 20_500, true],
    [undefined, 40_000, true],
    [undefined, wall.ms, false],
  ])
  assert.deepEqual(clock.fieldFor(undefined), {})
})

test('a timer is held only for what has happened since it began', () => {
  const { wall, clock } = resume({ order: 0, endedMs: 20_000 })
  const [before, beside] = [10_000, 20_001]
  assert.deepEqual([clock.holdMs(at(60_000), before), clock.holdMs(at(60_000), beside)], [40_000, 0])
  clock.advanceTo(50_000)
  assert.deepEqual([clock.holdMs(at(60_000), beside), clock.holdMs(at(45_000), beside)], [10_000, 0])
  wall.ms += 5_000
  assert.equal(clock.holdMs(at(102_000), beside), 47_000)
  // Of the timers that start behind the backlog, only one that was already due is in event time.
  clock.advanceTo(55_000)
  assert.deepEqual([clock.holdMs(at(60_000), 101_000), clock.holdMs(at(104_000), 101_000)], [5_000, 0])
})
