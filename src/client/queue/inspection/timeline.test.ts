/** Tests how stored steps become a timeline, and what is retained of it. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { StepRecord } from '../steps/format.ts'
import { stepAxis } from './describe-steps.ts'
import {
  expandTimeline,
  notableSteps,
  retainTimeline,
  timelineOf,
  type StepStatus,
  type JobTimeline,
  type RetainedTimeline,
} from './timeline.ts'

const START_MS = 1_800_000_000_000
const FAILURE = { error: 'busy', failedMs: START_MS, status: 503, stack: 'at call\n'.repeat(400) }

function stepsOf(
  length: number,
  name: string,
  more: (i: number) => Partial<StepRecord> = () => ({}),
): readonly StepStatus[] {
  const recordOf = (i: number): StepRecord => {
    const startedMs = START_MS + 500 * i
    return { kind: 'step', state: 'completed', order: i, startedMs, endedMs: startedMs + 400, ...more(i) }
  }
  return timelineOf(Array.from({ length }, (_, i) => [`${name} ${i}`, recordOf(i)] as const).toReversed(), 'active')
}

function retained(steps: readonly StepStatus[]): JobTimeline {
  const json = JSON.stringify(retainTimeline(steps))
  assert.ok(Buffer.byteLength(json) < 525_000)
  return expandTimeline(JSON.parse(json) as RetainedTimeline)
}

test('steps that start in one millisecond are in commit order', () => {
  const names = stepsOf(3, 'step', () => ({ startedMs: START_MS })).map(({ name }) => name)
  assert.deepEqual(names, ['step 0', 'step 1', 'step 2'])
})

test('a step runs only while its job is active, and waits only until its job ends', () => {
  const statesOf = (state: StepRecord['state']): readonly unknown[] =>
    (['active', 'waiting', 'dead', 'done'] as const).map(
      (job) => timelineOf([['a', { kind: 'step', state, startedMs: 0 }]], job)[0]?.state,
    )
  assert.deepEqual(statesOf('running'), ['running', 'interrupted', 'interrupted', 'interrupted'])
  assert.deepEqual(statesOf('retrying'), ['retrying', 'retrying', 'interrupted', 'interrupted'])
})

test('10,000 steps are retained whole', () => {
  const steps = stepsOf(10_000, 'translate the page', (i) =>
    i === 7 ? { failedAttempts: 1, failures: [FAILURE] } : {},
  )
  assert.deepEqual(retained(steps), { steps })
})

test('a larger timeline loses its stacks, and then old steps without errors', () => {
  const flaky = retained(stepsOf(200, 'call', () => ({ failedAttempts: 1, failures: [FAILURE] })))
  assert.deepEqual(
    [flaky.omittedSteps, flaky.steps?.[0]?.failures],
    [undefined, [{ error: 'busy', failedMs: START_MS, status: 503 }]],
  )
  const all = stepsOf(2_000, 'ü'.repeat(200), (i) => (i === 7 ? { state: 'failed' } : {}))
  const { steps = [], omittedSteps = 0 } = retained(all)
  assert.deepEqual(steps, [all[7], ...all.slice(omittedSteps + 1)])
})

test('a short list has what the run waits for, however early that started', () => {
  const steps = stepsOf(100, 'step', (i) => (i === 0 ? { state: 'waiting' } : i === 50 ? { failedAttempts: 1 } : {}))
  assert.deepEqual(
    notableSteps(steps, 3).map(({ name }) => name),
    ['step 0', 'step 50', 'step 99'],
  )
})

test('spans stay on the axis if the operator’s clock is behind', () => {
  const steps = stepsOf(2, 'step', (i) => (i === 1 ? { state: 'waiting' } : {}))
  assert.deepEqual(steps.map(stepAxis(steps, 0).spanOf), [
    { durationMs: 400, from: 0, to: 0.8 },
    { durationMs: 0, from: 1, to: 1 },
  ])
})
