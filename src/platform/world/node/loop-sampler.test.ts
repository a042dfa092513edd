import assert from 'node:assert/strict'
import { test } from 'node:test'
import { openNodeWorld, silentDiagnostics } from './index.ts'
import { startLoopSampler } from './loop-sampler.ts'

/** A sampled loop in virtual time that has become idle. Another timer fires every `heartbeatMs`. */
function idleLoop(heartbeatMs: number) {
  const timers = new Set<{ readonly dueMs: number; readonly callback: () => void }>()
  let [nowMs, busyMs] = [0, 0]
  let seen = { wakeUps: 0, delaysMs: [] as number[] }
  const setTimer = (delayMs: number, callback: () => void) => {
    const timer = { dueMs: nowMs + delayMs, callback }
    timers.add(timer)
    return () => void timers.delete(timer)
  }
  const setCountedTimer: typeof setTimer = (delayMs, callback) =>
    setTimer(delayMs, () => {
      seen.wakeUps++
      callback()
    })
  const loop = { nowMs: () => nowMs, busyMs: () => busyMs, setTimer: setCountedTimer }
  const sampler = startLoopSampler(loop, (delayMs) => seen.delaysMs.push(delayMs))
  const beat = (dueMs: number): void => {
    setTimer(heartbeatMs, () => {
      sampler.onTimer(dueMs)
      beat(nowMs + heartbeatMs)
    })
  }
  const run = (forMs: number, busyShare = 0) => {
    seen = { wakeUps: 0, delaysMs: [] }
    for (const untilMs = nowMs + forMs; nowMs < untilMs; nowMs++) {
      busyMs += busyShare
      for (const timer of [...timers].sort((a, b) => a.dueMs - b.dueMs))
        if (timer.dueMs <= nowMs && timers.delete(timer)) timer.callback()
    }
    return seen
  }
  beat(heartbeatMs)
  run(3_000)
  return { run, stall: (forMs: number) => void (nowMs += forMs) }
}

test('an idle loop is sampled without being woken', () => {
  assert.deepEqual(idleLoop(100).run(1_000), { wakeUps: 0, delaysMs: Array.from({ length: 10 }, () => 0) })
})

test('a stall of an idle loop is noticed once, whenever it begins, also without other timers', () => {
  for (const heartbeatMs of [7, 100, Number.POSITIVE_INFINITY])
    for (let offsetMs = 0; offsetMs < 130; offsetMs += 13) {
      const { run, stall } = idleLoop(heartbeatMs)
      run(offsetMs)
      stall(300)
      const [delayMs = 0, ...later] = run(1_000).delaysMs
      assert.ok(delayMs >= 300 - 125 && delayMs <= 300, `${delayMs} ms at ${offsetMs} of ${heartbeatMs}`)
      assert.deepEqual([later.length, Math.max(...later)], [49, 0], 'the fixed rate follows')
    }
})

test('a loop is sampled at the fixed rate while it is busy', () => {
  const { run } = idleLoop(100)
  run(1_000, 0.5)
  assert.equal(run(5_000, 0.5).delaysMs.length, 250)
  run(3_000)
  assert.equal(run(1_000).wakeUps, 0)
})

test('a World logs and counts a stall of its thread', async (t) => {
  const events: string[] = []
  const diagnostics = { ...silentDiagnostics, log: (_level: string, event: string) => void events.push(event) }
  const world = openNodeWorld({ diagnostics, onFail: assert.fail })
  t.after(() => world.stop())
  const { loopDelaySeconds } = world.vitals?.('.') ?? assert.fail()
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 600)
  while (loopDelaySeconds.count === 0) await new Promise<void>((resolve) => world.clock.setTimer(1, resolve))
  assert.ok(events.includes('loop-delayed'))
})
