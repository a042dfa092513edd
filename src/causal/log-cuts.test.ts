/** How much of its log a copy keeps: enough for peers that are slightly behind, and never more than a bound. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { logIndex } from '../base/index.ts'
import type { EngineWriter } from '../engine/index.ts'
import { createDraft } from './draft.ts'
import { cutLog } from './log-cuts.ts'
import { OPTIONS } from './machine.testkit.ts'
import { has, putOf, solo } from './scene.testkit.ts'
import type { CopyState } from './state.ts'
import { store } from './writes.ts'

const MIB = 1_048_576

/** Stores entries of this size, and returns the number of those that the log has after each, and the number of cuts. */
function keptOf(count: number, sizeBytes: number, keepEntries: number): { kept: number[]; cuts: number } {
  const [kept, cuts] = [[] as number[], [0]]
  const writer = { put() {} } as Partial<EngineWriter>
  const last = (): number => state.lastIndex
  const applyBatch = (_group: unknown, _index: unknown, write: (writer: unknown) => void): void => write(writer)
  const environment = {
    world: { clock: { monotonicMs: () => 0 } },
    engine: { applyBatch, durableIndex: last, appliedIndex: last },
    log: { compact: (_group: unknown, { index }: { index: number }) => cuts.push(index) },
  }
  const counts = { lastIndex: 0, writtenBytes: 0, cutBytes: 0, marks: [], floor: { index: 0, vector: new Map() } }
  const state = { options: { ...OPTIONS, keepEntries }, environment, ...counts } as unknown as CopyState
  const draft = createDraft(() => [], new Map())
  for (let index = 1; index <= count; index++) {
    state.lastIndex = logIndex(index)
    store(state, draft, state.lastIndex, sizeBytes)
    assert.ok(state.marks.length <= 512, 'the memory for marks is bounded')
    cutLog(state, Number.POSITIVE_INFINITY, () => true)
    kept.push(index - (cuts.at(-1) ?? 0))
  }
  return { kept, cuts: cuts.length - 1 }
}

test('the log keeps as many entries as it was told to, and is cut by an eighth of them at a time', () => {
  const { kept, cuts } = keptOf(480, 100, 80)
  assert.deepEqual([Math.min(...kept.slice(80)), Math.max(...kept), cuts], [80, 89, 40])
  assert.deepEqual(keptOf(3, 100, 0).kept, [0, 0, 0])
  const many = keptOf(6_000, 100, 1_000).kept.slice(1_000)
  assert.ok(Math.min(...many) >= 900 && Math.max(...many) <= 2_000, `${Math.min(...many)} to ${Math.max(...many)}`)
})

test('the log keeps about 64 MiB of large entries, however many it may keep', () => {
  const { kept, cuts } = keptOf(225, MIB, 10_000)
  assert.deepEqual([Math.min(...kept.slice(65)), Math.max(...kept), cuts], [65, 72, 20])
})

test('after a restart the entries from before go once every peer has them, or if there are too many', () => {
  for (const peersHaveThem of [true, false]) {
    const { write, run, machine, machines, idOf } = solo(2, 10)
    for (let i = 0; i < 8; i++) write(putOf('a'))
    run(1_000)
    machines.restart(0)
    run(10)
    const tell = (place: number): void =>
      machine.copy?.onMessage(idOf(place), { type: 'ask', vector: machine.copy.vector })
    for (const place of peersHaveThem ? [1, 2] : [1]) tell(place)
    const kept = Array.from({ length: 10 }, () => {
      machine.copy?.write([putOf('b')], () => undefined)
      run(100)
      return machine.disk.entries.length
    })
    assert.deepEqual([kept[0], kept[8], kept[9]], peersHaveThem ? [1, 9, 10] : [9, 17, 10])
    assert.deepEqual(machine.complaints, [])
  }
})

test('a copy whose log does not follow its state says so, and goes on from the state', () => {
  const { write, run, machine, machines, got, idOf } = solo(1, 10)
  write(putOf('a'))
  run(1_000)
  machines.restart(0, () => ({ base: undefined, entries: [] }))
  run(10)
  machine.copy?.onMessage(idOf(1), { type: 'ask', vector: new Map() })
  assert.deepEqual([has(machine, 'a'), machine.complaints, got(1, 'cells').length], [true, ['copy-behind'], 1])
})

test('a copy that restarts often while a peer is away keeps twice as many entries at most', () => {
  const { run, machine, machines } = solo(1, 10)
  for (let start = 0; start < 30; start++) {
    machine.copy?.write([putOf('a')], () => undefined)
    run(100)
    assert.ok(machine.disk.entries.length <= 20 && (start >= 20 || machine.disk.entries.length === start + 1))
    machines.restart(0)
    run(10)
  }
})
