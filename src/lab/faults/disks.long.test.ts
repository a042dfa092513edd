/** Tests each disk fault and its healing. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Result } from '../../platform/base/index.ts'
import type { Fault } from '../index.ts'
import { assertHealthy, scene, type Scene } from './faults.testkit.ts'

const FIRST = { atMs: 2_000, untilMs: 5_000 } as const

/** Reads a file of the first server several times. Returns its content or the code of the failure for each time. */
function reads({ simulation, one }: Scene, count: number): readonly string[] {
  const ends: string[] = []
  for (let i = 0; i < count; i++) {
    one.process.world.disk.readWhole('data/identity.json', 1e6, (result: Result<Uint8Array>) =>
      ends.push(result.ok ? String.fromCharCode(...result.value) : result.error.code),
    )
    simulation.run({ untilMs: simulation.nowMs + 1 })
  }
  return ends
}

const isSound = (text: string): boolean => {
  try {
    return (JSON.parse(text) as { readonly name?: string }).name === 'S1'
  } catch {
    return false
  }
}

test('write-errors and sync-errors: the server exits and restarts repeatedly, then recovers', () => {
  for (const kind of ['write-errors', 'sync-errors'] as const) {
    const fault: Fault = { kind, ...FIRST, params: { target: 0, chance: 1 } }
    const crash: Fault = {
      kind: 'crash',
      atMs: 2_100,
      untilMs: 2_200,
      params: { targets: [0], keepWrites: false, silent: false },
    }
    const it = scene([fault, crash])
    it.runTo(4_900)
    assert.ok(it.restarts() > 3, `${kind}: ${it.restarts()} restarts`)
    assert.equal(it.one.running, undefined)
    assertHealthy(it)
    assert.deepEqual(it.nemesis.injected, { [kind]: 1, crash: 1 })
  }
})

test('read-errors: reads fail until the fault is healed', () => {
  const it = scene([{ kind: 'read-errors', ...FIRST, params: { target: 0, chance: 1 } }])
  it.runTo(2_000)
  assert.deepEqual(reads(it, 3), ['disk-failed', 'disk-failed', 'disk-failed'])
  it.runTo(5_000)
  assert.ok(reads(it, 3).every(isSound))
  assertHealthy(it)
})

test('wrong-reads: some reads are corrupt until the fault is healed', () => {
  const it = scene([{ kind: 'wrong-reads', ...FIRST, params: { target: 0, chance: 0.5 } }])
  it.runTo(2_000)
  const whole = new Set(reads(it, 40))
  assert.ok(whole.size > 5)
  it.runTo(5_000)
  assert.equal(new Set(reads(it, 40)).size, 1)
  assertHealthy(it)
})

test('stalled-disk: the leader keeps committing through its followers’ disks', () => {
  const it = scene([{ kind: 'stalled-disk', ...FIRST, params: { target: 'leader' } }])
  it.runTo(2_000)
  const leader = it.cluster.leader()
  const durable = leader?.running?.status().durableIndex
  it.runTo(4_999)
  assert.deepEqual([leader?.running?.status().durableIndex, it.cluster.leader()], [durable, leader])
  assertHealthy(it)
})

test('short-reads: a server recovers all the same', () => {
  const it = scene([
    { kind: 'short-reads', ...FIRST, params: { target: 0 } },
    { kind: 'crash', atMs: 3_000, untilMs: 3_100, params: { targets: [0], keepWrites: false, silent: false } },
  ])
  it.runTo(4_000)
  assert.notEqual(it.one.running, undefined)
  assertHealthy(it)
})
