/**
 * Property test of watches: a caught-up watcher mirrors its replica exactly, despite failover, slow reads, crashes,
 * disk losses and full-state merges.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { latin1, utf8 } from '../../platform/base/index.ts'
import type { CrdtEntry, VersionVector } from '../../protocol/wire/index.ts'
import { encodeEntryKey } from './entry-keys.ts'
import { assertIdle, createMachines, type Machine } from './machine.testkit.ts'
import { drawsOf, SEED } from './random.testkit.ts'
import type { CrdtReplica } from './types.ts'
import type { Watching, WatchUpdate } from './watch-types.ts'

const numRuns = Number(process.env['SKEIN_SEEDS'] ?? 300)

const NONE = utf8('')
const CELLS: readonly Uint8Array[] = ['a', 'ab', 'b', 'c'].map((name) =>
  encodeEntryKey({ type: 'register', name: utf8(name), map: NONE }),
)
/** Common key prefix of the registers `a` and `ab`. */
const PREFIX = (CELLS[0] as Uint8Array).subarray(0, 2)

type Step =
  | { readonly type: 'write'; readonly at: number; readonly cell: number; readonly isRemoval: boolean }
  | { readonly type: 'run'; readonly forMs: number }
  | { readonly type: 'cut' | 'heal'; readonly at: number; readonly other: number }
  | { readonly type: 'crash' | 'lose' | 'move' | 'slow' | 'room'; readonly at: number }

const at = fc.nat(2)
const steps: fc.Arbitrary<readonly Step[]> = fc.array(
  fc.oneof(
    {
      weight: 10,
      arbitrary: fc.record({ type: fc.constant('write' as const), at, cell: fc.nat(3), isRemoval: fc.boolean() }),
    },
    {
      weight: 6,
      arbitrary: fc.record({ type: fc.constant('run' as const), forMs: fc.constantFrom(0, 1, 3, 10, 60, 400, 1_500) }),
    },
    { weight: 2, arbitrary: fc.record({ type: fc.constantFrom('cut' as const, 'heal' as const), at, other: at }) },
    {
      weight: 4,
      arbitrary: fc.record({ type: fc.constantFrom('move' as const, 'slow' as const, 'room' as const), at }),
    },
    { weight: 1, arbitrary: fc.record({ type: fc.constantFrom('crash' as const, 'lose' as const), at }) },
  ),
  { minLength: 5, maxLength: 60, size: 'max' },
)

type Known = Map<string, string>

/** Undefined while reads wait for a merged state to be installed. */
function shown(copy: CrdtReplica): Known | undefined {
  const known: Known = new Map()
  let reads = 0
  for (const cell of CELLS.slice(0, 2))
    copy.read(cell, (held) => {
      if (!held.ok) return
      reads++
      if (held.value.length > 0) known.set(latin1(cell), textOf(held.value))
    })
  return reads === 2 ? known : undefined
}

const inOrder = (known: Known): Known => new Map([...known].sort(([a], [b]) => (a < b ? -1 : 1)))
const textOf = (held: CrdtEntry['held']): string => held.map(({ bytes }) => latin1(bytes)).join()

/** A client that mirrors the watched entries. */
function createMirror(machineOf: () => Machine): {
  readonly follow: () => void
  readonly leave: () => void
  readonly setSlow: (isSlow: boolean) => void
  readonly counts: { whole: number }
  readonly known: Known
} {
  const known: Known = new Map()
  const counts = { whole: 0 }
  let vector: VersionVector | undefined
  let copy: CrdtReplica | undefined
  let watching: Watching | undefined
  let isSlow = false

  const take = (from: CrdtReplica, { cells, vector: whole, isReset }: WatchUpdate): boolean => {
    assert.equal(copy, from, 'a closed watch is told nothing')
    if (isReset) {
      vector = undefined
      known.clear()
    }
    for (const { key, held } of cells)
      if (held.length === 0) known.delete(latin1(key))
      else known.set(latin1(key), textOf(held))
    // The mirror matches no version vector yet, so it cannot resume elsewhere.
    if (whole === undefined) vector = undefined
    if (whole !== undefined) {
      counts.whole++
      vector = whole
      const own = inOrder(known)
      assert.deepEqual(own, shown(from) ?? own, 'the mirror differs from what its copy has')
    }
    return !isSlow
  }
  const leave = (): void => {
    watching?.close()
    watching = undefined
    copy = undefined
  }
  return {
    known,
    counts,
    leave,
    /** Resumes the watch if the machine's replica has changed. */
    follow() {
      const next = machineOf().copy
      if (next === copy) return
      leave()
      copy = next
      if (next === undefined) return
      const opened = next.watch(
        { prefixes: [PREFIX], after: vector, withExisting: vector === undefined },
        { deliver: (news) => take(next, news), end: () => undefined },
      )
      assert.ok(opened.ok)
      watching = opened.value
    },
    setSlow(now) {
      isSlow = now
      if (!now) watching?.resume()
    },
  }
}

function tell(history: readonly Step[], first: number, keepEntries: number): void {
  const machines = createMachines(3, keepEntries, drawsOf(first), () => undefined)
  let place = 0
  const mirror = createMirror(() => machines.all[place] as Machine)
  const act = (step: Step, number: number): void => {
    if (step.type === 'run') return machines.run(step.forMs)
    if (step.type === 'cut' || step.type === 'heal') return machines[step.type](step.at, step.other)
    if (step.type === 'move') return void (place = step.at)
    if (step.type === 'slow' || step.type === 'room') return mirror.setSlow(step.type === 'slow')
    if (step.type === 'write') {
      const cell = CELLS[step.cell] as Uint8Array
      const { copy } = machines.all[step.at] as Machine
      const operation = step.isRemoval
        ? ({ type: 'remove', cell } as const)
        : ({ type: 'put', cell, timeMs: number, bytes: utf8(`v${number}`) } as const)
      return copy?.write([operation], () => undefined)
    }
    if (step.at === place) mirror.leave()
    if (step.type === 'crash') return machines.restart(step.at)
    return machines.restart(step.at, () => ({ base: undefined, entries: [], files: new Map() }))
  }
  machines.run(10)
  for (const [number, step] of history.entries()) {
    act(step, number)
    mirror.follow()
  }
  for (const [a, b] of [
    [0, 1],
    [0, 2],
    [1, 2],
  ] as const)
    machines.heal(a, b)
  mirror.setSlow(false)
  machines.run(20_000)
  mirror.follow()
  machines.run(40_000)
  const { copy } = machines.all[place] as Machine
  assert.ok(copy !== undefined && mirror.counts.whole > 0)
  assert.deepEqual(inOrder(mirror.known), shown(copy))
  for (const machine of machines.all) assertIdle(machine)
}

test('a watcher that moves between replicas converges with them', () => {
  fc.assert(fc.property(steps, fc.nat(2 ** 30), fc.constantFrom(0, 3, 1_000), tell), {
    numRuns,
    seed: SEED,
  })
})
