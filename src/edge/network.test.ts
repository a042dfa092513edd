/** What a device does when its network goes, comes back, or passes nothing. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createTestStore } from './device.testkit.ts'
import { play, put, type Stage } from './stage.testkit.ts'
import type { PushAnswer } from './types.ts'

test('a link that passes nothing is noticed after ten seconds if a write waits, and the write goes out when servers are heard', () => {
  const stage = play()
  stage.run(5_000)
  put(stage, 'b25l')
  stage.run(9_900)
  assert.deepEqual([stage.device.state.isOnline, stage.sent.length], [true, 1])
  stage.run(200)
  assert.deepEqual([stage.device.state.isOnline, stage.device.trouble], [false, 'the servers were silent'])
  // The request is given up, so that it does not keep one of the few connections of a browser.
  assert.equal(stage.counts.ended, 1)
  stage.run(1_000)
  assert.equal(stage.counts.pulls, 2)
  stage.hear({})
  assert.deepEqual([stage.device.state.isOnline, stage.sent.length], [true, 2])
  assert.deepEqual(stage.sent[1], stage.sent[0])
})

test('a request that takes long is no silence if the servers are heard meanwhile, and the next one gets more time', () => {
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

test('on another network a device asks and sends at once, however long it has waited in vain', () => {
  const stage = play()
  put(stage, 'b25l')
  const failed: PushAnswer = { type: 'failed', why: 'no server was reached' }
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
  // The phone goes from one network to the next. Nobody will answer what was asked by way of the last one.
  stage.changeNetwork()
  assert.deepEqual([stage.counts.pulls, stage.sent.length, stage.counts.ended], [pulls + 2, before + 2, 1])
  stage.answer({ type: 'taken', results: [{ name: '5/1' }] })
  assert.equal(stage.device.unsent, 0)
  stage.device.close(() => undefined)
  stage.changeNetwork()
  assert.equal(stage.counts.pulls, pulls + 2)
})

test('a program that asks for a connection gets a new try, unless the present one has just begun', () => {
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

/** Asserts that each pause is between half and all of its limit, which doubles from the first to the longest. */
function assertGrowing(pauses: readonly number[], firstMs: number, longestMs: number): void {
  for (const [i, ms] of pauses.entries()) {
    const limitMs = Math.min(longestMs, firstMs * 2 ** i)
    assert.ok(ms >= limitMs / 2 - 10 && ms <= limitMs + 10, `pause ${i} of ${pauses.join()}`)
  }
}
const untilPull = (stage: Stage, { pulls } = stage.counts): number => stage.until(() => stage.counts.pulls > pulls)
const untilPush = (stage: Stage, { length } = stage.sent): number => stage.until(() => stage.sent.length > length)
const FAILED: PushAnswer = { type: 'failed', why: 'no server was reached' }

test('the pauses between streams grow to half a minute, or ten seconds if a write waits, until something works', () => {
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

test('a program that asks for a connection during a pause gets one try, at once', () => {
  const stage = play()
  stage.cut()
  stage.device.connect()
  assert.deepEqual([stage.counts.pulls, stage.timers()], [2, 1])
  stage.hear({ whole: false })
  assert.deepEqual([stage.device.state.isOnline, stage.device.trouble], [true, undefined])
})

test('servers get 10, 20 and then 40 seconds for their first word, and 40 seconds for each further one', () => {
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

test('a program that has stood still asks again before it says that the servers are silent, but only once', () => {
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

test('the pauses between failed requests grow, and end when there may be another way', () => {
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
  const pause = (stage: Stage, answer: PushAnswer = FAILED): number => {
    const { length } = stage.sent
    stage.answer(answer)
    // The same server says that it is there, which is no reason to try again.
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
  const behind: PushAnswer = { type: 'behind', known: 0, isWhole: false, lacking: [] }
  assertGrowing(
    Array.from({ length: 5 }, () => pause(stage, behind)),
    200,
    30_000,
  )
  stage.answer({ type: 'taken', results: [{}] })
  put(stage, 'dHdv')
  assertGrowing([pause(stage)], 200, 200)
})

test('a request gets twice the time after each one without an answer, up to two minutes, until one is answered', () => {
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

test('a device that is closed at any moment holds nothing that would keep its program running, and asks nothing', () => {
  const story: readonly ((stage: Stage) => unknown)[] = [
    (stage) => stage.hear({}),
    (stage) => put(stage, 'b25l'),
    (stage) => stage.answer(FAILED),
    untilPush,
    (stage) => stage.answer({ type: 'taken', results: [{ name: '5/1' }] }),
    untilPush,
    (stage) => stage.answer(FAILED),
    (stage) => stage.cut(),
  ]
  for (let steps = 0; steps <= story.length; steps++) {
    const store = createTestStore()
    const stage = play(store, false)
    for (const step of story.slice(0, steps)) step(stage)
    const before = [stage.sent.length, stage.counts.pulls, stage.counts.changes, new Map(store.records)]
    stage.device.close(() => undefined)
    stage.answer({ type: 'copied' })
    assert.deepEqual([stage.streams.size, stage.timers()], [0, 0], `after ${steps} steps`)
    stage.device.connect(true)
    assert.deepEqual([stage.sent.length, stage.counts.pulls, stage.counts.changes, store.records], before)
  }
})

test('news that came before a request say nothing about the link, and a stream that has ended is not ended again', () => {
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

test('questions about a write that one copy has come after pauses that grow from three seconds to ten minutes', () => {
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
