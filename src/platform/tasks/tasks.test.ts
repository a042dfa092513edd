/** Task scheduling after success, error and `wake`, and task status. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { err, failure, ok } from '../base/index.ts'
import { createSimulation } from '../../lab/index.ts'
import { UNTIL_WOKEN, type StepDone } from './task.ts'
import { createTasks, type Tasks } from './tasks.ts'

const FULL = err(failure('disk-full', 'no room'))

/** A process with tasks. `run` lets time pass. */
function begin(): { readonly tasks: Tasks; readonly nowMs: () => number; readonly run: (ms: number) => void } {
  const simulation = createSimulation({ seed: 1 })
  const { world } = simulation.process('a')
  const nowMs = (): number => Math.round(world.clock.monotonicMs())
  return { tasks: createTasks(world), nowMs, run: (ms) => void simulation.run({ untilMs: simulation.nowMs + ms }) }
}

test('steps run at the interval, which a step can override', () => {
  const { tasks, nowMs, run } = begin()
  const startMs = nowMs()
  const begun: number[] = []
  const step = (ended: StepDone): void => {
    begun.push(nowMs() - startMs)
    if (begun.length === 2) ended(ok(), 10)
    else if (begun.length === 4) ended(ok(), UNTIL_WOKEN)
    else ended()
  }
  const task = tasks.begin({ name: 'count', everyMs: 100, step })
  run(1_000)
  assert.deepEqual(begun, [100, 200, 210, 310])
  task.wake()
  assert.deepEqual(begun.length, 5)
})

test('wake during a step causes one more step, never two at once', () => {
  const { tasks, run } = begin()
  const ends: StepDone[] = []
  const task = tasks.begin({ name: 'wait', everyMs: UNTIL_WOKEN, step: (ended) => void ends.push(ended) })
  run(1_000)
  assert.equal(ends.length, 0)
  for (let i = 0; i < 3; i++) task.wake()
  run(1_000)
  assert.equal(ends.length, 1)
  ends[0]?.()
  // Completing a step twice has no effect.
  ends[0]?.()
  run(1_000)
  assert.equal(ends.length, 2)
  ends[1]?.()
  run(1_000)
  assert.equal(ends.length, 2)
})

test('backoff grows while steps fail, and a success resets it', () => {
  const { tasks, nowMs, run } = begin()
  const begun: number[] = []
  let isFull = true
  const step = (ended: StepDone): void => {
    begun.push(nowMs())
    ended(isFull ? FULL : ok())
  }
  const task = tasks.begin({ name: 'write', everyMs: 60_000, step })
  task.wake()
  run(600_000)
  const pauses = begun.slice(1).map((atMs, at) => atMs - (begun[at] ?? 0))
  for (const [at, pauseMs] of pauses.entries()) {
    const mostMs = Math.min(60_000, 1_000 * 2 ** at)
    assert.ok(pauseMs >= mostMs / 2 && pauseMs <= mostMs, `pause ${at} takes ${pauseMs} ms`)
  }
  assert.ok(pauses.length > 10)
  isFull = false
  // `wake` skips the backoff.
  task.wake()
  assert.equal(begun.at(-1), nowMs())
  isFull = true
  run(60_000)
  const failedMs = begun.at(-1) ?? 0
  run(1_000)
  assert.ok((begun.at(-1) ?? 0) > failedMs)
})

test('status shows each task’s activity, failure count and last error', () => {
  const { tasks, run } = begin()
  const ends: StepDone[] = []
  for (let i = 0; i < 2; i++)
    tasks.begin({ name: 'move', everyMs: UNTIL_WOKEN, step: (ended) => void ends.push(ended) }).wake()
  tasks.begin({ name: 'free', everyMs: 10_000, step: (ended) => ended() })
  run(2_000)
  ends[0]?.(FULL)
  run(400)
  const [free, move] = tasks.status()
  const nothing = {
    runningMs: undefined,
    failingMs: undefined,
    steps: 0,
    failures: 0,
    busyMs: 0,
    lastFailure: undefined,
  }
  assert.deepEqual(free, { name: 'free', ...nothing })
  assert.deepEqual(move, {
    name: 'move',
    runningMs: 2_400,
    failingMs: 400,
    steps: 1,
    failures: 1,
    busyMs: 2_000 + 2_400,
    lastFailure: { code: 'disk-full', message: 'no room', agoMs: 400 },
  })
  ends[1]?.()
  run(1_000)
  // The first one fails again, and has done so all the time.
  ends[2]?.(FULL)
  assert.equal(tasks.status()[1]?.failingMs, 1_400)
  run(4_000)
  ends[3]?.()
  assert.equal(tasks.status()[1]?.failingMs, undefined)
})

test('no step runs after a task or all tasks are stopped', () => {
  const { tasks, run } = begin()
  let steps = 0
  const plan = { name: 'count', everyMs: 100, step: (ended: StepDone) => (steps++, ended()) }
  const one = tasks.begin(plan)
  one.end()
  one.wake()
  run(1_000)
  const other = tasks.begin(plan)
  other.wake()
  tasks.close()
  other.wake()
  tasks.begin(plan).wake()
  run(1_000)
  assert.equal(steps, 1)
})
