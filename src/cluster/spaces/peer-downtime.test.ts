import assert from 'node:assert/strict'
import { test } from 'node:test'
import { memberId } from '../../platform/base/index.ts'
import { createPeerDowntime } from './peer-downtime.ts'
import { processUptime } from '../../platform/tasks/index.ts'

const OTHER = memberId(2n)
const EVERY_MS = 300

function watching() {
  const state = { nowMs: 5_000, isUp: true }
  const absences = createPeerDowntime(
    () => state.nowMs,
    () => state.isUp,
    EVERY_MS,
    (collection) => collection,
  )
  const lookAfter = (ms: number) => {
    state.nowMs += ms
    absences.poll([OTHER])
    return absences.awayMs(OTHER)
  }
  return { state, absences, lookAfter }
}

test('a pause of this process never counts as a peer’s downtime', () => {
  for (const pauseMs of [1, EVERY_MS, 1_094, 4 * EVERY_MS, 4 * EVERY_MS + 1, 3_600_000]) {
    const { state, absences, lookAfter } = watching()
    assert.equal(lookAfter(EVERY_MS), 0)
    state.nowMs += pauseMs
    state.isUp = false
    assert.equal(absences.awayMs(OTHER), 1, `before the look that follows a pause of ${pauseMs} ms`)
    assert.equal(lookAfter(0), 1, `after a pause of ${pauseMs} ms`)
    assert.equal(lookAfter(EVERY_MS), EVERY_MS)
  }
})

test('downtime grows between polls, excludes long local pauses, and resets on connect', () => {
  const { state, absences, lookAfter } = watching()
  state.isUp = false
  assert.equal(absences.knows(OTHER), false)
  lookAfter(EVERY_MS)
  assert.equal(absences.knows(OTHER), true)
  assert.equal(lookAfter(3 * EVERY_MS), 900)
  state.nowMs += 100
  assert.equal(absences.awayMs(OTHER), 1_000)
  state.nowMs += 60_000
  assert.equal(absences.awayMs(OTHER), 900)
  assert.equal(lookAfter(0), 900)
  state.isUp = true
  assert.equal(lookAfter(EVERY_MS), 0)
  state.isUp = false
  assert.equal(lookAfter(EVERY_MS), 1)
})

test('a stored absence counts once a new process confirms it, and ends when the server connects', () => {
  const state = { nowMs: 0, isUp: false }
  const stored = { uptimes: [processUptime({ monotonicMs: () => state.nowMs })], task: 'away', limitMs: 600_000 }
  const runFor = (seconds: number): number => {
    const absences = createPeerDowntime(
      () => state.nowMs,
      () => state.isUp,
      1_000,
      (all) => all,
      stored,
    )
    absences.poll([OTHER])
    for (let second = 0; second < seconds; second++) {
      state.nowMs += 1_000
      absences.poll([OTHER])
    }
    return absences.awayMs(OTHER) / 1_000
  }
  assert.deepEqual([60, 10, 20].map(runFor), [60, 10, 90])
  state.isUp = true
  runFor(1)
  state.isUp = false
  assert.equal(runFor(20), 20)
})
