import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setLoopTimer } from './loop-timer.ts'

/** Runs a timer of 2 s, each of whose steps ends late by `stallMs(step)`. */
function run(stallMs: (step: number) => number): { readonly steps: number; readonly lastRanMs: number } {
  let [nowMs, steps, lastStallMs, hasFired] = [0, 0, 0, false]
  const pending: (readonly [number, () => void])[] = []
  const setTimer = (delayMs: number, callback: () => void) => (pending.push([delayMs, callback]), { cancel() {} })
  setLoopTimer({ monotonicMs: () => nowMs, setTimer }, 2_000, () => (hasFired = true))
  for (const [delayMs, callback] of pending) {
    const lateMs = stallMs(steps++)
    nowMs += delayMs + lateMs
    if (lateMs > 0) lastStallMs = nowMs
    callback()
  }
  assert.ok(hasFired)
  return { steps, lastRanMs: nowMs - lastStallMs }
}

test('a loop timer keeps its time in a loop that runs', () => assert.equal(run(() => 0).lastRanMs, 2_000))

test('a loop timer has most of its time left after four stalls', () =>
  assert.equal(run((step) => (step < 4 ? 3_000 : 0)).lastRanMs, 1_500))

test('a loop timer fires in a loop that is always late', () => assert.equal(run(() => 3_000).steps, 16))
