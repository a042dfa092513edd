import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY, utf8 } from '../../platform/base/index.ts'
import { encodeEntryKey } from './entry-keys.ts'
import { createMachines, type Machines } from './machine.testkit.ts'
import { drawsOf } from './random.testkit.ts'
import { changeOf, putOf, scriptedReplica, upTo } from './scripted-peers.testkit.ts'
import type { ReplicaLag } from './types.ts'

const CELL = encodeEntryKey({ type: 'counter', name: utf8('views'), map: EMPTY })

function scene(): {
  readonly machines: Machines
  readonly write: (place: number) => void
  /** Each replica's lag in ms as seen from `place`, that replica first. */
  readonly behindOf: (place: number) => readonly number[]
} {
  const machines = createMachines(3, 1_000, drawsOf(1), () => undefined)
  machines.run(1_000)
  return {
    machines,
    write: (place) =>
      machines.all[place]?.copy?.write([{ type: 'add', cell: CELL, amount: 1n }], ({ ok }) => assert.ok(ok)),
    behindOf: (place) => machines.all[place]?.copy?.lastKnownLags().map(({ behindMs }) => Math.round(behindMs)) ?? [],
  }
}

test('connected replicas report low lag without polling, also under writes', () => {
  const { machines, write, behindOf } = scene()
  for (let i = 0; i < 300; i++) {
    for (const place of [0, 1, 2]) write(place)
    machines.run(100)
    for (const place of [0, 1, 2]) assert.ok(Math.max(...behindOf(place)) < 500, `${place}: ${behindOf(place).join()}`)
  }
  machines.run(1_000)
  for (const place of [0, 1, 2]) assert.deepEqual(behindOf(place), [0, 0, 0])
})

test('peers report the lag of a partitioned replica until it catches up', () => {
  const { machines, write, behindOf } = scene()
  for (const other of [0, 1]) machines.cut(2, other)
  machines.run(10_000)
  assert.deepEqual(behindOf(0), [0, 0, 0], 'nothing was written')
  write(0)
  machines.run(30_000)
  const [own, second, third = 0] = behindOf(0)
  assert.deepEqual([own, second], [0, 0])
  assert.ok(third > 29_000 && third <= 30_000, `${third}`)
  for (const other of [0, 1]) machines.heal(2, other)
  machines.run(1_000)
  for (const place of [0, 1, 2]) assert.deepEqual(behindOf(place), [0, 0, 0])
})

test('writes lost with the disk of a peer do not count as lag', () => {
  const { machines, write, behindOf } = scene()
  machines.slow(0, 1, 50)
  machines.slow(0, 2, 50)
  write(0)
  machines.run(2)
  machines.renew(0)
  machines.run(10_000)
  for (const place of [0, 1, 2]) assert.deepEqual(behindOf(place), [0, 0, 0])
})

/** Formats each replica's missing changes, and its lag and downtime in whole seconds. */
const briefly = (copies: readonly ReplicaLag[]): readonly string[] =>
  copies
    .map(({ lacks, behindMs, awayMs }) => [lacks, behindMs, awayMs])
    .map(([lacks, ...times]) =>
      [lacks, ...times.map((ms = 0) => (ms === 0 ? 0 : Math.round(ms / 1_000) || 'short'))].join(' '),
    )

test('a replica reports missing changes, lag and downtime for each replica', () => {
  const { copy, say, run, write, machines, machine, idOf } = scriptedReplica(2, 1_000)
  run(5_000)
  write(putOf('a'), putOf('b'))
  run(1_000)
  for (let number = 1; number <= 40; number++) {
    say(1, { type: 'ask', vector: upTo(number) })
    run(1_000)
  }
  machines.cut(0, 2)
  run(3_000)
  assert.deepEqual(briefly(copy.lastKnownLags()), ['40 43 0', '2 44 0', '42 44 3'])
  assert.deepEqual(
    copy.lastKnownLags().map(({ server }) => server),
    [undefined, idOf(1), idOf(2)],
  )
  const take = (from: number, length: number): void => {
    say(1, { type: 'changes', changes: Array.from({ length }, (_, i) => changeOf(from + i, 'c')) })
    run(1_000)
  }
  take(1, 39)
  assert.equal(briefly(copy.lastKnownLags())[0], '1 5 0')
  take(40, 2)
  assert.deepEqual(briefly(copy.lastKnownLags()), ['0 0 0', '2 46 0', '43 46 5'])
  say(1, { type: 'have', number: 99, vector: upTo(50) })
  run(1_000)
  assert.equal(briefly(copy.lastKnownLags())[0], '9 1 0')
  // A deleted replica's writes no longer count as missing.
  machine.unlisted = idOf(1)
  assert.deepEqual(briefly(copy.lastKnownLags()), ['0 0 0', '43 47 6'])
})

test('a peer not heard from since startup counts as down since then', () => {
  const { run, machines, machine } = scriptedReplica(1, 1_000)
  run(5_000)
  machines.restart(0)
  run(2_000)
  machines.cut(0, 1)
  assert.deepEqual(briefly(machine.copy?.lastKnownLags() ?? []), ['0 0 0', ' 0 2'])
})

test('measuring lag polls connected peers and waits at most a second', () => {
  const { copy, say, got, run, machines } = scriptedReplica(2, 1_000)
  const measured: (readonly string[])[] = []
  const measure = (writes: number): void => {
    copy.measure((copies) => measured.push(briefly(copies)))
    assert.equal(measured.length, 0)
    say(1, { type: 'have', number: got(1, 'what')[0]?.number ?? 0, vector: upTo(writes) })
  }
  machines.cut(0, 2)
  run(5_000)
  measure(0)
  assert.deepEqual(measured.splice(0), [['0 0 0', '0 0 0', '0 0 5']])
  run(2_000)
  measure(3)
  run(1_000)
  assert.deepEqual(measured, [['3 3 0', '0 0 0', '3 0 8']])
})
