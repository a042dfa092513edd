/** Property test of TTLs: no value expires early under any fault, and all eventually expire without residue. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { utf8 } from '../../platform/base/index.ts'
import { encodeEntryKey } from './entry-keys.ts'
import { sumOf } from './crdt-values.ts'
import { assertIdle, createMachines, type Machine } from './machine.testkit.ts'
import { drawsOf, SEED } from './random.testkit.ts'

const numRuns = Number(process.env['SKEIN_SEEDS'] ?? 300)
const NONE = utf8('')
const COUNTER = encodeEntryKey({ type: 'counter', name: utf8('hits'), map: NONE })

type Step =
  | { readonly type: 'run'; readonly forMs: number }
  | { readonly type: 'cut' | 'heal'; readonly at: number; readonly other: number }
  | { readonly type: 'put' | 'add'; readonly at: number; readonly ttlMs: number }
  | { readonly type: 'crash' | 'lose'; readonly at: number }

const at = fc.nat(2)
const steps: fc.Arbitrary<readonly Step[]> = fc.array(
  fc.oneof(
    {
      weight: 10,
      arbitrary: fc.record({
        type: fc.constantFrom('put' as const, 'add' as const),
        at,
        ttlMs: fc.constantFrom(50, 1_000, 5_000),
      }),
    },
    {
      weight: 8,
      arbitrary: fc.record({
        type: fc.constant('run' as const),
        forMs: fc.constantFrom(0, 1, 3, 10, 60, 400, 1_500, 4_000),
      }),
    },
    { weight: 2, arbitrary: fc.record({ type: fc.constantFrom('cut' as const, 'heal' as const), at, other: at }) },
    { weight: 1, arbitrary: fc.record({ type: fc.constantFrom('crash' as const, 'lose' as const), at }) },
  ),
  { minLength: 5, maxLength: 50, size: 'max' },
)

/** Undefined while reads wait for a merged state to be installed. */
function read(machine: Machine, cell: Uint8Array): { readonly count: number; readonly sum: bigint } | undefined {
  let found: { readonly count: number; readonly sum: bigint } | undefined
  machine.copy?.read(cell, (held) => {
    if (held.ok) found = { count: held.value.length, sum: sumOf(held.value) }
  })
  return found
}

/** `cell` is undefined for a counter increment. */
type Owed = { readonly at: number; readonly untilMs: number; readonly cell: Uint8Array | undefined }

function tell(history: readonly Step[], first: number, keepEntries: number): void {
  const machines = createMachines(3, keepEntries, drawsOf(first), () => undefined)
  let owed: Owed[] = []
  const cells: Uint8Array[] = []
  const check = (): void => {
    for (const [place, machine] of machines.all.entries()) {
      const mine = owed.filter((one) => one.at === place && one.untilMs > machines.nowMs)
      for (const { cell } of mine)
        if (cell !== undefined) assert.notEqual(read(machine, cell)?.count, 0, 'a value ended before its time')
      const hits = mine.filter(({ cell }) => cell === undefined).length
      assert.ok((read(machine, COUNTER)?.sum ?? BigInt(hits)) >= hits, 'an addition ended before its time')
    }
  }
  machines.run(10)
  for (const [number, step] of history.entries()) {
    if (step.type === 'run') machines.run(step.forMs)
    else if (step.type === 'cut' || step.type === 'heal') machines[step.type](step.at, step.other)
    else if (step.type === 'put' || step.type === 'add') {
      const { ttlMs } = step
      const cell =
        step.type === 'add' ? undefined : encodeEntryKey({ type: 'register', name: utf8(`r${number}`), map: NONE })
      if (cell !== undefined) cells.push(cell)
      const untilMs = machines.nowMs + ttlMs
      machines.all[step.at]?.copy?.write(
        [
          cell === undefined
            ? { type: 'add', cell: COUNTER, amount: 1n, ttlMs }
            : { type: 'put', cell, timeMs: 0, bytes: NONE, ttlMs },
        ],
        ({ ok }) => {
          if (ok) owed.push({ at: step.at, untilMs, cell })
        },
      )
    } else if (step.type === 'crash') machines.restart(step.at)
    else {
      owed = owed.filter((one) => one.at !== step.at)
      machines.restart(step.at, () => ({ base: undefined, entries: [], files: new Map() }))
    }
    check()
  }
  for (const [a, b] of [
    [0, 1],
    [0, 2],
    [1, 2],
  ] as const)
    machines.heal(a, b)
  for (let i = 0; i < 60; i++) {
    machines.run(1_000)
    check()
  }
  for (const machine of machines.all)
    for (const cell of [COUNTER, ...cells]) assert.equal(read(machine, cell)?.count, 0, 'a value has not ended')
  for (const machine of machines.all) assertIdle(machine)
}

test('no value expires early, and every value expires', () => {
  fc.assert(fc.property(steps, fc.nat(2 ** 30), fc.constantFrom(0, 3, 1_000), tell), {
    numRuns,
    seed: SEED,
  })
})
