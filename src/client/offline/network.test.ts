/** Tests the offline client's timeouts, backoff and reconnection. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createTestStore } from './device.testkit.ts'
import { play, put, type Stage } from './scripted-remote.testkit.ts'
import type { PushResponse } from './types.ts'

test('a black-holed link is detected after 10 s with a pending write, which is sent on reconnect', () => {
  const stage = play()
  stage.run(5_000)
  put(stage, 'b25l')
  stage.run(9_900)
  assert.deepEqual([stage.device.state.isOnline, stage.sent.length], [true, 1])
  stage.run(200)
  assert.deepEqual([stage.device.state.isOnline, stage.device.trouble], [false, 'no message from the servers in time'])
  // The request is aborted, to free one of the browser's few connections.
  assert.equal(stage.counts.ended, 1)
  stage.run(1_000)
  assert.equal(stage.counts.pulls, 2)
  stage.hear({})
  assert.deepEqual([stage.device.state.isOnline, stage.sent.length], [true, 2])
  assert.deepEqual(stage.sent[1], stage.sent[0])
})

test('a push timeout keeps a live pull stream open, and doubles the next timeout', () => {
  const stage = play()
  put(stage, 'b25l')
  stage.run(6_000)
  stage.hear({})
  stage.run(5_000)
  assert.deepEqual([stage.device.state.isOnline, stage.sent.length, stage.counts.ended], [true, 2, 1])
  stage.run(15_000)
  assert.equal(stage.counts.ended, 1)
  stage.answer({ type: 'taken', results: [{ name: '5/1' }] })
  assert.equal(stage.device.unsent, 0)
})

test('a network change cancels the backoff and reconnects at once', () => {
  const stage = play()
  put(stage, 'b25l')
  const failed: PushResponse = { type: 'failed', why: 'no server was reached' }
  stage.cut()
  stage.answer(failed)
  for (let tries = 0; tries < 12; tries++) {
    stage.run(20_000)
    stage.cut()
  }
  const { pulls } = stage.counts
  stage.changeNetwork()
  assert.equal(stage.counts.pulls, pulls + 1)
  const before = stage.sent.length
  stage.hear({})
  assert.equal(stage.sent.length, before + 1)
  // After a network change, requests in flight never complete.
  stage.changeNetwork()
  assert.deepEqual([stage.counts.pulls, stage.sent.length, stage.counts.ended], [pulls + 2, before + 2, 1])
  stage.answer({ type: 'taken', results: [{ name: '5/1' }] })
  assert.equal(stage.device.unsent, 0)
  stage.device.close(() => undefined)
  stage.changeNetwork()
  assert.equal(stage.counts.pulls, pulls + 2)
})

test('connect() restarts a connection attempt unless it has just started', () => {
  const stage = play(createTestStore(), false)
  for (const pulls of [1, 2]) {
    for (let tries = 0; tries < 5; tries++) {
      stage.run(500)
      stage.device.connect()
    }
    assert.equal(stage.counts.pulls, pulls)
    stage.run(5_000)
    stage.device.connect()
    assert.equal(stage.counts.pulls, pulls + 1)
  }
  stage.hear({})
  stage.run(5_000)
  stage.device.connect()
  assert.equal(stage.counts.pulls, 3)
})

/** Asserts exponential backoff with jitter: each pause is 50 to 100 % of a doubling limit. */
function assertGrowing(pauses: readonly number[], firstMs: number, longestMs: number): void {
  for (const [i, ms] of pauses.entries()) {
    const limitMs = Math.min(longestMs, firstMs * 2 ** i)
    assert.ok(ms >= limitMs / 2 - 10 && ms <= limitMs + 10, `pause ${i} of ${pauses.join()}`)
  }
}
const untilPull = (stage: Stage, { pulls } = stage.counts): number => stage.until(() => stage.counts.pulls > pulls)
const untilPush = (stage: Stage, { length } = stage.sent): number => stage.until(() => stage.sent.length > length)
const FAILED: PushResponse = { type: 'failed', why: 'no server was reached' }

test('reconnect backoff grows to 30 s, or 10 s with pending writes, and resets on success', () => {
  for (const waits of [false, true])
    for (const works of ['heard', 'asked']) {
      const stage = play(createTestStore(), false)
      if (waits) put(stage, 'b25l')
      const pause = (): number => {
        stage.cut()
        return untilPull(stage)
      }
      assertGrowing(Array.from({ length: 12 }, pause), 200, waits ? 10_000 : 30_000)
      assert.equal(stage.counts.changes, waits ? 2 : 1, 'the same trouble is told once')
      if (works === 'heard') stage.hear({})
      else stage.device.connect()
      assertGrowing([pause(), pause()], 200, 10_000)
    }
})

test('connect() during backoff makes one immediate attempt', () => {
  const stage = play()
  stage.cut()
  stage.device.connect()
  assert.deepEqual([stage.counts.pulls, stage.timers()], [2, 1])
  stage.hear({ whole: false })
  assert.deepEqual([stage.device.state.isOnline, stage.device.trouble], [true, undefined])
})

test('the first-message timeout is 10, 20, then 40 s, and the idle timeout 40 s', () => {
  const stage = play(createTestStore(), false)
  const patience = (): number => {
    const ms = stage.until(() => stage.streams.size === 0)
    untilPull(stage)
    return Math.round(ms / 1_000)
  }
  assert.deepEqual(Array.from({ length: 4 }, patience), [10, 20, 40, 40])
  stage.run(30_000)
  stage.hear({})
  assert.deepEqual([patience(), patience(), patience()], [40, 10, 20])
  stage.changeNetwork()
  assert.equal(patience(), 10)
})

test('a suspended client retries once before reporting a timeout', () => {
  const stage = play()
  for (let i = 0; i < 2; i++) {
    stage.hear({})
    stage.standStill(6_000)
    untilPull(stage)
    assert.deepEqual([stage.device.state.isOnline, stage.streams.size], [true, 1])
  }
  stage.standStill(6_000)
  stage.until(() => stage.streams.size === 0)
  assert.equal(stage.device.state.isOnline, false)
})

test('push backoff grows, and is cancelled when connectivity changes', () => {
  const ways: readonly ((stage: Stage) => void)[] = [
    (stage) => stage.hear({ server: '8' }),
    (stage) => stage.hear({ door: '10' }),
    (stage) => stage.changeNetwork(),
    (stage) => {
      stage.cut()
      stage.device.connect()
      stage.hear({})
    },
  ]
  const pause = (stage: Stage, answer: PushResponse = FAILED): number => {
    const { length } = stage.sent
    stage.answer(answer)
    // A heartbeat from the same server does not cancel the backoff.
    stage.hear({})
    return stage.until(() => stage.sent.length > length)
  }
  for (const way of ways) {
    const stage = play()
    put(stage, 'b25l')
    assertGrowing(
      Array.from({ length: 10 }, () => pause(stage)),
      200,
      30_000,
    )
    stage.answer(FAILED)
    way(stage)
    assert.equal(stage.sent.length, 12)
    stage.answer(FAILED)
    assertGrowing([untilPush(stage)], 200, 200)
  }
  const stage = play()
  put(stage, 'b25l')
  const behind: PushResponse = { type: 'behind', known: 0, isWhole: false, lacking: [] }
  assertGrowing(
    Array.from({ length: 5 }, () => pause(stage, behind)),
    200,
    30_000,
  )
  stage.answer({ type: 'taken', results: [{}] })
  put(stage, 'dHdv')
  assertGrowing([pause(stage)], 200, 200)
})

test('the push timeout doubles up to two minutes, and resets on a response', () => {
  const stage = play()
  const patience = (): number => {
    const { ended } = stage.counts
    let seconds = 0
    for (; stage.counts.ended === ended; seconds++) {
      stage.hear({})
      stage.run(1_000)
    }
    const { length } = stage.sent
    stage.changeNetwork()
    assert.ok(stage.sent.length > length)
    return seconds
  }
  put(stage, 'b25l')
  assert.deepEqual(Array.from({ length: 6 }, patience), [10, 20, 40, 80, 120, 120])
  stage.answer(FAILED)
  stage.changeNetwork()
  assert.equal(patience(), 120)
  stage.answer({ type: 'taken', results: [{}] })
  const { ended } = stage.counts
  stage.changeNetwork()
  assert.equal(stage.counts.ended, ended, 'a request that was answered is not ended')
  put(stage, 'dHdv')
  assert.equal(patience(), 10)
})

test('closing at any point leaves no timers or requests', () => {
  const script: readonly ((stage: Stage) => unknown)[] = [
    (stage) => stage.hear({}),
    (stage) => put(stage, 'b25l'),
    (stage) => stage.answer(FAILED),
    untilPush,
    (stage) => stage.answer({ type: 'taken', results: [{ name: '5/1' }] }),
    untilPush,
    (stage) => stage.answer(FAILED),
    (stage) => stage.cut(),
  ]
  for (let steps = 0; steps <= script.length; steps++) {
    const store = createTestStore()
    const stage = play(store, false)
    for (const step of script.slice(0, steps)) step(stage)
    const before = [stage.sent.length, stage.counts.pulls, stage.counts.changes, new Map(store.records)]
    stage.device.close(() => undefined)
    stage.answer({ type: 'copied' })
    assert.deepEqual([stage.streams.size, stage.timers()], [0, 0], `after ${steps} steps`)
    stage.device.connect(true)
    assert.deepEqual([stage.sent.length, stage.counts.pulls, stage.counts.changes, store.records], before)
  }
})

test('a push timeout ignores earlier pull messages, and does not close a stream twice', () => {
  const stage = play()
  stage.run(20_000)
  stage.hear({})
  stage.run(1)
  put(stage, 'b25l')
  stage.run(9_990)
  stage.cut()
  stage.run(20)
  assert.equal(stage.device.trouble, 'cut off')
  untilPull(stage)
  stage.hear({})
  stage.run(19_000)
  stage.hear({})
  stage.run(2_000)
  assert.deepEqual([stage.counts.ended, stage.device.state.isOnline], [2, true])
})

test('probes for an unreplicated write back off from 3 s to 10 min', () => {
  const stage = play()
  put(stage, 'b25l')
  stage.answer({ type: 'taken', results: [{ name: '5/1' }], isAlone: true })
  const pause = (): number => {
    const { length } = stage.sent
    let seconds = 0
    for (; stage.sent.length === length && seconds < 1_000; seconds++) {
      stage.run(1_000)
      if (seconds % 30 === 0) stage.hear({})
    }
    stage.hear({})
    stage.answer(FAILED)
    return seconds
  }
  const pauses = Array.from({ length: 11 }, pause)
  const limits = pauses.map((_, i) => Math.min(600, 3 * 2 ** i))
  assert.ok(
    limits.every((limit, i) => (pauses[i] ?? 0) >= limit / 2 && (pauses[i] ?? 0) <= limit),
    pauses.join(),
  )
})
