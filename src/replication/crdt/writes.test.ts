/** The CRDT write path: each write is applied and acknowledged once, across crashes. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Result, utf8 } from '../../platform/base/index.ts'
import type { Dot, DottedValue } from '../../protocol/wire/index.ts'
import { encodeEntryKey } from './entry-keys.ts'
import { createDraft, type Operation } from './draft.ts'
import { latestFirst, sumOf } from './crdt-values.ts'
import { createMachines, type Machines } from './machine.testkit.ts'
import { drawsOf } from './random.testkit.ts'
import { changeOf, has, heldAt, putOf, register, scriptedReplica } from './scripted-peers.testkit.ts'

const cell = encodeEntryKey({ type: 'register', name: utf8('title'), map: new Uint8Array() })
const put = { type: 'put', cell, timeMs: 0, bytes: utf8('Oslo') } as const

/** Runs until the first replica has acknowledged a write. */
function write(machines: Machines, answers: boolean[]): void {
  machines.run(100)
  machines.all[0]?.copy?.write([put], ({ ok }) => answers.push(ok))
  for (let ms = 0; ms < 20 && answers.length === 0; ms++) machines.run(1)
  assert.deepEqual(answers, [true])
}

test('a draft applies each change once and in order', () => {
  const made = createDraft(() => [], new Map())
  const changes = [1, 2].flatMap(() => made.write(1n, { type: 'add', cell, amount: 1n }, 0) ?? [])
  const [first, second] = changes
  assert.ok(first !== undefined && second !== undefined)
  const draft = createDraft(() => [], new Map())
  assert.deepEqual(
    [second, first, first, second, first].map((change) => draft.take(change)),
    ['gap', 'new', 'known', 'new', 'known'],
  )
})

test('a write survives a crash right after its acknowledgement', () => {
  const machines = createMachines(1, 1_000, drawsOf(1), () => undefined)
  write(machines, [])
  machines.restart(0)
  machines.run(100)
  let found: readonly DottedValue[] = []
  machines.all[0]?.copy?.read(cell, (held) => (found = held.ok ? held.value : []))
  assert.deepEqual(
    found.map(({ bytes }) => bytes),
    [utf8('Oslo')],
  )
})

test('a write is acknowledged once, even if the replica then closes', () => {
  const machines = createMachines(1, 1_000, drawsOf(1), () => undefined)
  const answers: boolean[] = []
  write(machines, answers)
  machines.all[0]?.copy?.close()
  machines.run(100)
  assert.deepEqual(answers, [true])
})

test('up to 32 MiB of writes queue under engine backpressure, then are batched into 1 MiB entries', () => {
  const { copy, machine, run, say } = scriptedReplica(1, 1_000)
  const large = putOf('a', 400_000)
  for (let round = 1; round <= 2; round++) {
    machine.strain.isUnderPressure = true
    copy.onEnginePressure(true)
    const answers: unknown[] = []
    const write = (): void => copy.write([large], (result) => answers.push(result.ok || result.error.code))
    for (let i = 0; i < 82; i++) write()
    // Changes from peers count towards the limit too.
    const effect = { type: 'put', timeMs: 0, bytes: large.bytes } as const
    say(1, { type: 'changes', changes: [{ ...changeOf(round, 'b'), effect }] })
    write()
    run(100)
    assert.deepEqual(answers.splice(0), ['too-many-requests'])
    machine.strain.isUnderPressure = false
    copy.onEnginePressure(false)
    run(30)
    assert.deepEqual([answers, machine.disk.entries.length], [Array(82).fill(true), 28 * round])
  }
})

test('a replica reports the start and end of write stalls of a second or more', () => {
  const { copy, machine, run, write } = scriptedReplica(0, 1_000)
  const hang = (isHanging: boolean): void => {
    machine.strain.isUnderPressure = isHanging
    copy.onEnginePressure(isHanging)
    if (isHanging) copy.write([putOf('a')], () => undefined)
  }
  for (const hinder of [hang, copy.onLogFull]) {
    const toldIn = (isHindered: boolean, ms: number): readonly string[] => {
      hinder(isHindered)
      run(ms)
      return machine.stalls.splice(0).map((sinceMs) => (sinceMs === undefined ? 'over' : 'stuck'))
    }
    assert.deepEqual([toldIn(true, 900), toldIn(false, 10), toldIn(true, 900)], [[], [], []])
    assert.deepEqual([toldIn(true, 200), toldIn(true, 5_000), toldIn(false, 5_000)], [['stuck'], [], ['over']])
  }
  for (let i = 0; i < 2_000; i++) write(putOf('b'))
  assert.deepEqual(machine.stalls, [])
})

test('a no-op write returns no dot and adds no log entry', () => {
  const { copy, machine, run } = scriptedReplica(0, 1_000)
  const answers: unknown[] = []
  const most = { type: 'add', cell, amount: 2n ** 63n - 1n } as const
  for (const operations of [[{ type: 'remove', cell }], [], [putOf('a'), most, most]] as const)
    copy.write(operations, (result) => answers.push(result.ok ? result.value : result.error.code))
  run(10)
  assert.deepEqual(answers.splice(0), [undefined, undefined, 'invalid-request'])
  assert.deepEqual([machine.disk.entries, has(machine, 'a')], [[], false])
  copy.write([putOf('a'), putOf('b'), { type: 'remove', cell }], (result) => answers.push(result.ok && result.value))
  run(10)
  assert.deepEqual(answers.at(-1), heldAt(machine, register('b'))[0]?.dot, 'the name is that of the last change')
})

test('an operation with a causal context affects only the values it observed', () => {
  const [first, second, gone] = [1, 2, 9].map((number) => ({ run: 1n, number })) as [Dot, Dot, Dot]
  const after = (...operations: readonly Operation[]): readonly DottedValue[] => {
    const draft = createDraft(() => [], new Map())
    for (const operation of operations) draft.write(1n, operation, 0)
    return draft.valuesOf(cell)
  }
  const beside = { ...put, seen: [] }
  const left = (last: Operation): string => String(after(beside, beside, last).map(({ dot }) => dot.number))
  const seens = [[], [first], [second, gone], [first, second]]
  assert.deepEqual(
    seens.map((seen) => [left({ ...put, seen }), left({ type: 'remove', cell, seen })]),
    [
      ['1,2,3', '1,2'],
      ['2,3', '2'],
      ['1,3', '1'],
      ['3', ''],
    ],
  )
  assert.equal(left({ type: 'end', cell, dot: first }), '2')
  const add = { type: 'add', cell, amount: 1n } as const
  const counted = [[], [first], [gone]].map((seen) => after(add, { ...add, seen }))
  assert.deepEqual(
    counted.map((held) => `${sumOf(held)} in ${held.length}`),
    ['2 in 1', '2 in 1', '1 in 1'],
  )
  assert.deepEqual([sumOf(after({ ...add, seen: [] })), after({ ...add, seen: [gone] })], [1n, []])
})

test('all replicas order concurrent values alike: by timestamp, then by dot', () => {
  const valueOf = (timeMs: number, run: bigint, number: number): DottedValue => {
    return { dot: { run, number }, timeMs, bytes: utf8(''), shares: [] }
  }
  const shown = [valueOf(9, 1n, 1), valueOf(5, 3n, 1), valueOf(5, 2n, 4), valueOf(5, 2n, 3), valueOf(1, 4n, 1)]
  for (const order of [shown, shown.toReversed()])
    for (let i = 0; i < order.length; i++)
      assert.deepEqual(latestFirst([...order.slice(i), ...order.slice(0, i)]), shown)
})

test('a replica tracks its growth, so that quotas hold between measurements', () => {
  const { copy, write } = scriptedReplica(0, 1_000)
  const grown = (operation: Operation): number => {
    const before = copy.grownBytes
    write(operation)
    return copy.grownBytes - before
  }
  const name = 'n'.repeat(500)
  const first = grown(putOf(name, 1_000))
  assert.ok(first > 1_510 && first < 1_600, `${first}`)
  assert.equal(grown(putOf(name, 400)), -600)
  const counter = grown({ type: 'add', cell, amount: 1n })
  assert.ok(counter > 50 && counter < 100, `${counter}`)
  write({ type: 'remove', cell }, { type: 'remove', cell: register(name) })
  assert.equal(copy.grownBytes, 0)
})

test('a write issued from the callback of another is applied, even after a no-op', () => {
  for (const first of [put, { type: 'remove', cell } as const]) {
    const { copy, machine, run } = scriptedReplica(0, 1_000)
    copy.write([first], () => copy.write([putOf('next')], () => undefined))
    run(5)
    assert.ok(has(machine, 'next'))
  }
})

test('keys and per-operation overhead count towards the write queue limit, from any source', () => {
  for (const [count, keyBytes] of [
    [17_300, 1_900],
    [530_000, 1],
  ] as const) {
    const { copy, machine, run, say } = scriptedReplica(1, 1_000)
    const operation = { type: 'remove', cell: new Uint8Array(keyBytes) } as const
    const many = <T>(one: T): T[] => Array<T>(count).fill(one)
    const codes: unknown[] = []
    const done = (result: Result<unknown>): unknown => codes.push(result.ok || result.error.code)
    copy.write(many(operation), done)
    const batch = { device: cell, person: 'ann', number: 1, digest: cell, attempt: 1, door: copy.devices.door }
    copy.devices.push({ ...batch, operations: many({ operation, seen: [], own: [] }) }, 0, done)
    say(1, { type: 'changes', changes: many({ ...changeOf(1, 'a'), cell: operation.cell }) })
    assert.deepEqual(codes, ['too-many-requests', 'too-many-requests'])
    run(10)
    assert.deepEqual(machine.disk.entries, [])
  }
})
