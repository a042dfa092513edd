/**
 * Model-based test of the CRDT replicas, with partitions, crashes, early compaction, lost disks, corrupt log tails and
 * disk rollbacks. Override with `SKEIN_SEED` and `SKEIN_SEEDS`.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { text, utf8 } from '../../platform/base/index.ts'
import { decodeChanges, type Dot, type DottedValue, type VersionVector } from '../../protocol/wire/index.ts'
import { encodeEntryKey, type CrdtType } from './entry-keys.ts'
import { createDraft, type Operation } from './draft.ts'
import { sumOf } from './crdt-values.ts'
import { assertIdle, createMachines, type Machine, type Machines } from './machine.testkit.ts'
import { drawsOf, SEED } from './random.testkit.ts'
import { createModel } from './model.testkit.ts'
import { includes } from './version-vector.ts'

const numRuns = Number(process.env['SKEIN_SEEDS'] ?? 500)

const place = (type: CrdtType, name: string): Uint8Array => encodeEntryKey({ type, name: utf8(name), map: utf8('') })
const CELLS: readonly Uint8Array[] = [
  place('register', 'r'),
  encodeEntryKey({ type: 'set', name: utf8('s'), map: utf8('') }, utf8('a')),
  place('counter', 'c'),
]
const COUNTER = CELLS[2]

type Step =
  | { readonly type: 'write'; readonly at: number; readonly cell: number; readonly isRemoval: boolean }
  | { readonly type: 'run'; readonly forMs: number }
  | { readonly type: 'cut' | 'heal'; readonly at: number; readonly other: number }
  | { readonly type: 'crash' | 'lose' | 'save' | 'setBack'; readonly at: number }
  /** Corrupts the log's tail, which recovery treats as a torn write. */
  | { readonly type: 'tear'; readonly at: number; readonly entries: number }

const at = fc.nat(2)
const steps: fc.Arbitrary<readonly Step[]> = fc.array(
  fc.oneof(
    {
      weight: 8,
      arbitrary: fc.record({ type: fc.constant('write' as const), at, cell: fc.nat(2), isRemoval: fc.boolean() }),
    },
    {
      weight: 6,
      arbitrary: fc.record({ type: fc.constant('run' as const), forMs: fc.constantFrom(0, 1, 3, 10, 60, 400) }),
    },
    { weight: 2, arbitrary: fc.record({ type: fc.constantFrom('cut' as const, 'heal' as const), at, other: at }) },
    { weight: 2, arbitrary: fc.record({ type: fc.constantFrom('crash' as const, 'save' as const), at }) },
    { weight: 1, arbitrary: fc.record({ type: fc.constantFrom('lose' as const, 'setBack' as const), at }) },
    {
      weight: 1,
      arbitrary: fc.record({ type: fc.constant('tear' as const), at, entries: fc.integer({ min: 1, max: 9 }) }),
    },
  ),
  { minLength: 5, maxLength: 60, size: 'max' },
)

function operationOf(cell: Uint8Array, isRemoval: boolean, number: number): Operation {
  if (isRemoval) return { type: 'remove', cell }
  if (cell === COUNTER) return { type: 'add', cell, amount: BigInt(1 + (number % 7)) }
  return { type: 'put', cell, timeMs: number, bytes: utf8(`v${number}`) }
}

/** Undefined while reads wait for a merged state to be installed. */
function heldIn(machine: Machine, cell: Uint8Array): readonly DottedValue[] | undefined {
  let found: readonly DottedValue[] | undefined
  machine.copy?.read(cell, (result) => (found = result.ok ? result.value : undefined))
  return found
}

const textOf = (cell: Uint8Array, held: readonly DottedValue[]): string =>
  cell === COUNTER && held.length > 0
    ? String(sumOf(held))
    : held
        .map(({ bytes }) => Buffer.from(bytes).toString('latin1'))
        .toSorted()
        .join()

function tell(history: readonly Step[], first: number, keepEntries: number): void {
  const model = createModel()
  /** Acknowledged writes on a disk that has lost nothing since. */
  let owed: readonly Dot[] = []
  /** Last observed durable version vector of each machine. */
  const onDisk = new Map<Machine, VersionVector>()
  const images = new Map<number, Partial<Machine['disk']>>()
  const machines: Machines = createMachines(3, keepEntries, drawsOf(first), (machine, { data }) => {
    const changes = decodeChanges(data)
    assert.ok(changes.ok)
    const vector = new Map(machine.copy?.vector)
    for (const change of changes.value) {
      const { run, number } = change.dot
      assert.equal(number, (vector.get(run) ?? 0) + 1, 'a copy takes the writes of a run without gaps')
      if (change.dot.run === runs.get(machine)?.run || !known.has(`${run}/${number}`)) {
        assert.ok(!known.has(`${run}/${number}`), 'no write has the name of another one')
        known.add(`${run}/${number}`)
        runs.set(machine, change.dot)
        newest.set(machine, change.dot)
        model.write(change, vector)
      }
      vector.set(run, number)
    }
  })
  const known = new Set<string>()
  const runs = new Map<Machine, Dot>()
  /** Each machine's latest started write in this incarnation. */
  const newest = new Map<Machine, Dot>()
  const check = (): void => {
    for (const machine of machines.all) {
      const vector = machine.copy?.vector
      if (vector === undefined) continue
      onDisk.set(machine, vector)
      for (const cell of CELLS) {
        const held = heldIn(machine, cell)
        if (held === undefined) continue
        assert.equal(textOf(cell, held), model.shown(cell, vector), `cell ${text(cell)} at ${machine.id}`)
      }
    }
  }
  const act = (step: Step, number: number): void => {
    if (step.type === 'run') return machines.run(step.forMs)
    const machine = machines.all[step.at] as Machine
    if (step.type === 'write') {
      const operation = operationOf(CELLS[step.cell] as Uint8Array, step.isRemoval, number)
      return machine.copy?.write([operation], ({ ok }) => {
        const dot = newest.get(machine)
        if (ok && dot !== undefined) owed = [...owed, dot]
      })
    }
    if (step.type === 'cut' || step.type === 'heal') return machines[step.type](step.at, step.other)
    if (step.type === 'save') return void images.set(step.at, { ...machine.disk })
    newest.delete(machine)
    if (step.type === 'crash') return machines.restart(step.at)
    // Unreplicated writes are lost with the disk.
    onDisk.delete(machine)
    owed = owed.filter((dot) => Array.from(onDisk.values()).some((vector) => includes(vector, dot)))
    runs.delete(machine)
    if (step.type === 'tear')
      return machines.restart(step.at, ({ entries }) => ({ entries: entries.slice(0, -step.entries) }))
    const image = step.type === 'lose' ? undefined : images.get(step.at)
    return machines.restart(step.at, () => image ?? { base: undefined, entries: [], files: new Map() })
  }

  machines.run(10)
  for (const [number, step] of history.entries()) {
    act(step, number)
    check()
  }
  for (const [a, b] of [
    [0, 1],
    [0, 2],
    [1, 2],
  ] as const)
    machines.heal(a, b)
  machines.run(60_000)
  check()
  for (const machine of machines.all) assertIdle(machine)
  const [all = new Map()] = machines.all.map(({ copy }) => copy?.vector) as readonly VersionVector[]
  for (const { copy } of machines.all) assert.deepEqual(copy?.vector, all)
  for (const dot of owed) assert.ok(includes(all, dot), 'an acknowledged write is lost')
  for (const machine of machines.all) assert.ok(heldIn(machine, place('counter', 'c')), 'every copy answers')
  const [states] = machines.all.map((machine) => CELLS.map((cell) => heldIn(machine, cell)))
  for (const machine of machines.all)
    assert.deepEqual(
      CELLS.map((cell) => heldIn(machine, cell)),
      states,
    )
}

test('replicas match the model after any history, and converge', () => {
  fc.assert(fc.property(steps, fc.nat(2 ** 30), fc.constantFrom(0, 3, 1_000), tell), {
    numRuns,
    seed: SEED,
  })
})

test('a replica that replaces another on the same server catches up from its peers', () => {
  // No log retention, so the new replica needs a full-state transfer.
  const machines = createMachines(3, 0, drawsOf(1), () => undefined)
  machines.run(10)
  for (let number = 0; number < 5; number++) {
    machines.all[1]?.copy?.write([operationOf(CELLS[0] as Uint8Array, false, number)], () => undefined)
    machines.run(1_000)
  }
  machines.renew(0)
  machines.run(1_000)
  const [begun, ...others] = machines.all
  for (const { id } of others) assert.ok(begun?.copy?.hasAllOf(id))
})

test('a replica keeps syncing with a peer that its catalogue did not list at first contact', () => {
  const machines = createMachines(2, 0, drawsOf(1), () => undefined)
  const [one, other] = machines.all as readonly [Machine, Machine]
  const write = (number: number): void => {
    other.copy?.write([operationOf(CELLS[0] as Uint8Array, false, number)], () => undefined)
    machines.run(1_000)
  }
  machines.run(10)
  machines.cut(0, 1)
  for (let number = 0; number < 5; number++) write(number)
  one.unlisted = other.id
  machines.heal(0, 1)
  machines.run(1_000)
  one.unlisted = undefined
  one.copy?.updatePeers()
  write(5)
  assert.equal(textOf(CELLS[0] as Uint8Array, heldIn(one, CELLS[0] as Uint8Array) ?? []), 'v5')
})

test('a write that is not yet durable counts as missing on the peer', () => {
  const machines = createMachines(2, 0, drawsOf(1), () => undefined)
  machines.run(1_000)
  const [{ copy }, other] = machines.all as readonly [Machine, Machine]
  const isHeld = (): boolean | undefined => copy?.canBeDeleted([other.id])
  assert.equal(isHeld(), true)
  const durable: boolean[] = []
  copy?.write([operationOf(CELLS[0] as Uint8Array, false, 1)], ({ ok }) => void durable.push(ok))
  while (durable.length === 0) {
    assert.equal(isHeld(), false)
    machines.run(0.1)
  }
  machines.run(1_000)
  assert.equal(isHeld(), true)
})

test('a replica rejects a change whose causal dependency is missing', () => {
  const cell = CELLS[0] as Uint8Array
  const first = createDraft(() => [], new Map())
  const [before, after] = [1n, 2n].map((run) => first.write(run, operationOf(cell, false, Number(run)), 0))
  assert.ok(before && after)
  // Otherwise the overwritten value would arrive later and survive next to its successor.
  const other = createDraft(() => [], new Map())
  assert.deepEqual(
    [after, before, after].map((change) => other.take(change)),
    ['gap', 'new', 'new'],
  )
})
