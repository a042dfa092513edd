/** Tests each process fault and its healing. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { assertHealthy, scene } from './faults.testkit.ts'

const FIRST = { atMs: 2_000, untilMs: 5_000 } as const

test('pause: a paused leader is replaced, and steps down after resuming', () => {
  const it = scene([{ kind: 'pause', ...FIRST, params: { targets: ['leader'] } }])
  it.runTo(1_999)
  const leader = it.cluster.leader()
  it.runTo(4_999)
  assert.notEqual(it.cluster.leader(), leader)
  assert.equal(leader?.running?.status().role, 'leader')
  it.runTo(5_100)
  assert.equal(leader?.running?.status().role, 'follower')
  assert.deepEqual(it.nemesis.injected, { pause: 1 })
  assertHealthy(it)
})

test('pause: a down server cannot be paused, and a crash cancels a pause', () => {
  const it = scene([
    { kind: 'crash', ...FIRST, params: { targets: [0], keepWrites: true, silent: false } },
    { kind: 'pause', atMs: 3_000, untilMs: 4_000, params: { targets: [0] } },
    { kind: 'pause', atMs: 6_000, untilMs: 60_000, params: { targets: [0] } },
    { kind: 'crash', atMs: 7_000, untilMs: 7_100, params: { targets: [0], keepWrites: true, silent: false } },
  ])
  it.runTo(5_500)
  assert.deepEqual(it.nemesis.injected, { crash: 1 })
  it.runTo(7_200)
  assert.deepEqual(it.nemesis.injected, { crash: 2, pause: 1 })
  assertHealthy(it)
})

test('slow-processor: a leader with slow turns is replaced', () => {
  const it = scene([{ kind: 'slow-processor', ...FIRST, params: { target: 'leader', turnMs: 400 } }])
  it.runTo(1_999)
  const leader = it.cluster.leader()
  it.runTo(4_999)
  assert.notEqual(it.cluster.leader(), leader)
  assertHealthy(it)
})

test('crash-in-recovery: the server crashes as often as specified, then recovers', () => {
  const params = { target: 0, keepWrites: false, afterMs: [1, 2, 0.5] }
  const it = scene([{ kind: 'crash-in-recovery', ...FIRST, params }])
  it.runTo(4_999)
  assert.deepEqual([it.restarts(), it.one.up], [3, false])
  it.runTo(5_001)
  assert.deepEqual([it.restarts(), it.one.up], [4, true])
  assertHealthy(it)
})

test('reconfigure: restarts with other settings, and with the old ones at its end', () => {
  const params = { target: 0, electionTimeout: 2, keepEntries: 0, segmentBytes: 16_384 }
  const it = scene([{ kind: 'reconfigure', ...FIRST, params }])
  const settings: (number | undefined)[] = []
  it.one.configure?.(({ electionTimeoutMs }) => {
    settings.push(electionTimeoutMs)
    return {}
  })
  it.runTo(4_999)
  assert.deepEqual([it.restarts(), settings], [1, [300]])
  assertHealthy(it)
  assert.deepEqual([it.restarts(), settings], [2, [300, 300]])
})
