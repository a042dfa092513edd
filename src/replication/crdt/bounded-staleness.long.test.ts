/**
 * Property test of bounded staleness: a replica that claims freshness has every write acknowledged before the bound.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { utf8 } from '../../platform/base/index.ts'
import type { VersionVector } from '../../protocol/wire/index.ts'
import { encodeEntryKey } from './entry-keys.ts'
import { createMachines, type Machine } from './machine.testkit.ts'
import { drawsOf, SEED } from './random.testkit.ts'
import { changeOf, scriptedReplica, upTo } from './scripted-peers.testkit.ts'
import { covers } from './version-vector.ts'

const numRuns = Number(process.env['SKEIN_SEEDS'] ?? 500)
const CELL = encodeEntryKey({ type: 'counter', name: utf8('views'), map: utf8('') })

type Step =
  | { readonly type: 'run'; readonly forMs: number }
  | { readonly type: 'read'; readonly at: number; readonly ms: number }
  | { readonly type: 'cut' | 'heal'; readonly at: number; readonly other: number }
  | { readonly type: 'write' | 'crash' | 'lose'; readonly at: number }

const at = fc.nat(2)
const steps: fc.Arbitrary<readonly Step[]> = fc.array(
  fc.oneof(
    { weight: 10, arbitrary: fc.record({ type: fc.constant('write' as const), at }) },
    { weight: 8, arbitrary: fc.record({ type: fc.constant('read' as const), at, ms: fc.constantFrom(0, 5, 500) }) },
    {
      // Most probes take two milliseconds, and other writes must fall within that window.
      weight: 12,
      arbitrary: fc.record({ type: fc.constant('run' as const), forMs: fc.constantFrom(0, 1, 1, 1, 2, 2, 60, 400) }),
    },
    { weight: 2, arbitrary: fc.record({ type: fc.constantFrom('cut' as const, 'heal' as const), at, other: at }) },
    { weight: 1, arbitrary: fc.record({ type: fc.constantFrom('crash' as const, 'lose' as const), at }) },
  ),
  { minLength: 10, maxLength: 100, size: 'max' },
)

type Counts = { fresh: number; stale: number }

function tell(history: readonly Step[], first: number, keepEntries: number, counts: Counts): void {
  const machines = createMachines(3, keepEntries, drawsOf(first), () => undefined)
  /** Each machine's version vector when it acknowledged a write. */
  let acknowledged: { readonly atMs: number; readonly at: number; readonly vector: VersionVector }[] = []
  const read = (machine: Machine, ms: number): void => {
    const { copy, life } = machine
    const sinceMs = machines.nowMs - ms
    const before = acknowledged.filter(({ atMs }) => atMs <= sinceMs)
    copy?.within(ms, (late) => {
      if (life !== machine.life) return
      counts[late.length === 0 ? 'fresh' : 'stale']++
      if (late.length > 0) return
      for (const write of before)
        assert.ok(!acknowledged.includes(write) || covers(copy.vector, write.vector), 'a bounded read lacks a write')
    })
  }
  machines.run(10)
  for (const step of history) {
    if (step.type === 'run') machines.run(step.forMs)
    else if (step.type === 'cut' || step.type === 'heal') machines[step.type](step.at, step.other)
    else {
      const machine = machines.all[step.at] as Machine
      const { copy } = machine
      if (step.type === 'read') read(machine, step.ms)
      else if (step.type === 'write')
        copy?.write([{ type: 'add', cell: CELL, amount: 1n }], ({ ok }) => {
          if (ok) acknowledged.push({ atMs: machines.nowMs, at: step.at, vector: copy.vector })
        })
      else if (step.type === 'crash') machines.restart(step.at)
      else {
        // Unreplicated writes are lost with the disk.
        acknowledged = acknowledged.filter((write) => write.at !== step.at)
        machines.restart(step.at, () => ({ base: undefined, entries: [], files: new Map() }))
      }
    }
  }
  for (const [a, b] of [
    [0, 1],
    [0, 2],
    [1, 2],
  ] as const)
    machines.heal(a, b)
  machines.run(10_000)
  let fresh = 0
  for (const { copy } of machines.all) copy?.within(0, (late) => void (fresh += late.length === 0 ? 1 : 0))
  machines.run(1_000)
  assert.equal(fresh, 3, 'all copies that reach each other can answer')
}

test('a replica that claims freshness has every earlier acknowledged write', () => {
  const counts: Counts = { fresh: 0, stale: 0 }
  fc.assert(
    fc.property(steps, fc.nat(2 ** 30), fc.constantFrom(0, 3, 1_000), (history, first, keepEntries) =>
      tell(history, first, keepEntries, counts),
    ),
    { numRuns, seed: SEED },
  )
  assert.ok(counts.fresh > numRuns && counts.stale > 0, JSON.stringify(counts))
})

test('reads share one probe per peer, and a later read needs a new one', () => {
  const { copy, say, got, run, machine } = scriptedReplica(1, 1_000)
  const fresh: number[] = []
  const read = (ms: number): void => copy.within(ms, (late) => void (late.length === 0 && fresh.push(ms)))
  const questions = (): readonly number[] => got(1, 'what').map(({ number }) => number)
  read(1)
  run(10)
  for (const ms of [0, 10, 50]) read(ms)
  const [first = 0, ...others] = questions()
  say(1, { type: 'have', number: first + 1, vector: upTo(0) })
  say(1, { type: 'have', number: first, vector: upTo(1) })
  read(60)
  assert.deepEqual([fresh, others, questions()], [[], [], []])
  say(1, { type: 'changes', changes: [changeOf(1, 'a')] })
  run(1)
  assert.deepEqual(fresh.splice(0), [1, 10, 50, 60])
  const [second = 0] = questions()
  say(1, { type: 'have', number: first, vector: upTo(1) })
  assert.deepEqual(fresh, [])
  say(1, { type: 'have', number: second, vector: upTo(1) })
  run(490)
  read(500)
  // The reads left no timer. The remaining one is the write stall timer.
  assert.deepEqual([fresh, questions(), machine.timers.size], [[0, 500], [], 1])
})

test('a read reports a silent peer after a second, and a disconnected one at once', () => {
  const { copy, say, got, run, machines, idOf } = scriptedReplica(2, 1_000)
  const late: unknown[] = []
  const read = (): void => copy.within(0, (some) => void late.push(some))
  const answer = (place: number, writes = 0): void =>
    say(place, { type: 'have', number: got(place, 'what').at(-1)?.number ?? 0, vector: upTo(writes) })
  read()
  answer(1)
  run(999)
  assert.deepEqual(late, [])
  run(2)
  assert.deepEqual(late.splice(0), [[idOf(2)]])
  got(2, 'what')
  // The unanswered probe is repeated.
  read()
  for (const place of [1, 2]) answer(place)
  assert.deepEqual(late.splice(0), [[]])
  for (const isAnswered of [false, true]) {
    run(1)
    read()
    if (isAnswered) answer(2, 5)
    machines.cut(0, 2)
    read()
    assert.deepEqual(late.splice(0), [[idOf(2)], [idOf(2)]])
    machines.heal(0, 2)
    answer(1)
    // The peer may have lost the writes it reported earlier.
    read()
    answer(2)
    assert.deepEqual(late.splice(0), [[]])
  }
  run(1)
  read()
  copy.close()
  assert.deepEqual(late, [[idOf(1), idOf(2)]])
})
