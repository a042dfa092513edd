/** Replicas under backpressure: full send buffers, full disks and write overload. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { utf8 } from '../../platform/base/index.ts'
import { encodeEntryKey } from './entry-keys.ts'
import { createMachines, type Machine, type Machines } from './machine.testkit.ts'
import { drawsOf } from './random.testkit.ts'
import type { CrdtReplica } from './types.ts'
import { covers } from './version-vector.ts'

const CELL = encodeEntryKey({ type: 'counter', name: utf8('views'), map: utf8('') })
const LINKS = [
  [0, 1],
  [0, 2],
  [1, 2],
] as const

function start(): Machines {
  const machines = createMachines(3, 1_000, drawsOf(1), () => undefined)
  machines.run(1_000)
  return machines
}

const copyAt = (machines: Machines, place: number): CrdtReplica => (machines.all[place] as Machine).copy as CrdtReplica

/** Writes on this replica and records `ok` or the failure code. */
function write(machines: Machines, place: number, answers: string[] = []): void {
  copyAt(machines, place).write([{ type: 'add', cell: CELL, amount: 1n }], (result) =>
    answers.push(result.ok ? 'ok' : result.error.code),
  )
}

const areEqual = (machines: Machines): boolean =>
  machines.all.every(({ copy }) =>
    machines.all.every((other) => covers(copy?.vector ?? new Map(), other.copy?.vector ?? new Map())),
  )

test('every message blocked by backpressure is sent after the drain', () => {
  for (const untilMs of [0, 40, 3_000]) {
    const machines = start()
    for (const [a, b] of LINKS) machines.fill(a, b, true)
    for (let i = 0; i < 20; i++) {
      for (const place of [0, 1, 2]) write(machines, place)
      machines.run(10)
    }
    machines.run(untilMs)
    assert.ok(!areEqual(machines))
    const late: (readonly unknown[])[] = []
    copyAt(machines, 0).within(0, (some) => void late.push(some))
    machines.run(300)
    assert.deepEqual(late, [], 'a read waits for room')
    for (const [a, b] of LINKS) machines.fill(a, b, false)
    machines.run(500)
    assert.deepEqual(late, [[]], 'the read has everything')
    // A blocked sync request is retried after a second.
    machines.run(1_000)
    assert.ok(areEqual(machines), `full for ${untilMs} ms more`)
  }
})

test('a blocked sync request is retried without further activity', () => {
  const machines = createMachines(2, 1_000, drawsOf(2), () => undefined)
  machines.run(1_000)
  machines.cut(0, 1)
  write(machines, 0)
  machines.run(10)
  machines.fill(0, 1, true)
  machines.heal(0, 1)
  machines.fill(0, 1, false)
  machines.run(1_100)
  assert.ok(areEqual(machines))
})

test('a full-state transfer resumes as soon as its connection drains', () => {
  const machines = createMachines(2, 0, drawsOf(3), () => undefined)
  machines.run(1_000)
  machines.cut(0, 1)
  for (let i = 0; i < 24; i++) {
    const cell = encodeEntryKey({ type: 'register', name: utf8(`r${i}`), map: utf8('') })
    copyAt(machines, i % 2).write([{ type: 'put', cell, timeMs: i, bytes: new Uint8Array(20_000) }], () => undefined)
    machines.run(100)
  }
  machines.heal(0, 1)
  // The requests are in flight, and their responses will hit a full buffer.
  machines.run(0.5)
  machines.fill(0, 1, true)
  machines.run(20)
  machines.fill(0, 1, false)
  machines.run(100)
  assert.ok(areEqual(machines))
  assert.ok(machines.all.some(({ fullSyncs: compared }) => compared > 0))
})

test('acknowledgements count the replicas that have a write, without needless waiting', () => {
  const confirmed = (machines: Machines, copies: number): readonly [copies: number | undefined, forMs: number] => {
    const sinceMs = machines.nowMs
    let answer: readonly [number, number] | undefined
    write(machines, 0)
    machines.run(1)
    copyAt(machines, 0).confirm(copies, (count) => (answer = [count, Math.round(machines.nowMs - sinceMs)]))
    machines.run(2_000)
    return answer ?? [undefined, 0]
  }
  const machines = start()
  for (const copies of [2, 3, 9]) {
    const [count, forMs] = confirmed(machines, copies)
    assert.ok(count === Math.min(3, copies) && forMs < 20, `${count} copies after ${forMs} ms`)
  }
  // The other two replicas are too distant to acknowledge in time.
  for (const [a, b] of LINKS) machines.slow(a, b, 700)
  assert.deepEqual(confirmed(machines, 3), [1, 1_001])
  for (const [a, b] of LINKS) machines.slow(a, b, 1)
  machines.run(5_000)
  machines.cut(0, 1)
  const [two, soonMs] = confirmed(machines, 3)
  assert.ok(two === 2 && soonMs < 20, `${two} copies after ${soonMs} ms`)
  machines.cut(0, 2)
  assert.deepEqual(confirmed(machines, 2), [1, 1])
  // Waiters are released when peers disconnect or the replica closes.
  for (const end of ['cut', 'close'] as const) {
    const others = start()
    others.slow(0, 1, 400)
    others.slow(0, 2, 400)
    const counts: number[] = []
    write(others, 0)
    others.run(1)
    copyAt(others, 0).confirm(3, (count) => counts.push(count))
    if (end === 'close') copyAt(others, 0).close()
    else {
      others.cut(0, 1)
      assert.deepEqual(counts, [])
      others.cut(0, 2)
    }
    assert.deepEqual(counts, [1])
  }
})

test('every write gets a response, also on overload, a full disk or close', () => {
  const machines = start()
  const answers: string[] = []
  const counted = (): Record<string, number> => {
    const counts: Record<string, number> = {}
    for (const one of answers.splice(0)) counts[one] = (counts[one] ?? 0) + 1
    return counts
  }
  const copy = copyAt(machines, 0)
  copy.onLogFull(true)
  write(machines, 0, answers)
  assert.deepEqual(counted(), { 'disk-full': 1 })
  copy.onLogFull(false)
  const MOST = 16_384
  for (let i = 0; i < MOST + 10; i++) write(machines, 0, answers)
  assert.deepEqual(counted(), { 'too-many-requests': 10 })
  machines.run(1_000)
  assert.deepEqual(counted(), { ok: MOST })
  write(machines, 0, answers)
  // The first write is in flight to the disk, and the second is queued.
  machines.run(0)
  write(machines, 0, answers)
  copy.close()
  assert.deepEqual(counted(), { 'outcome-unknown': 1, stopping: 1 })
  write(machines, 0, answers)
  machines.run(1_000)
  assert.deepEqual(counted(), { stopping: 1 })
})
