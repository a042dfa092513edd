/** Log retention: enough for slightly lagging peers, and always bounded. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { logIndex } from '../../platform/base/index.ts'
import type { EngineWriter } from '../../storage/engine/index.ts'
import { createDraft } from './draft.ts'
import { compactLog } from './log-compaction.ts'
import { OPTIONS } from './machine.testkit.ts'
import { has, putOf, scriptedReplica } from './scripted-peers.testkit.ts'
import type { CrdtState } from './state.ts'
import { store } from './writes.ts'

const MIB = 1_048_576

/** Writes `count` entries; returns the log length after each, and the number of compactions. */
function keptOf(count: number, sizeBytes: number, keepEntries: number): { kept: number[]; cuts: number } {
  const [kept, cuts] = [[] as number[], [0]]
  const writer = { put() {} } as Partial<EngineWriter>
  const last = (): number => state.lastIndex
  const applyBatch = (_group: unknown, _index: unknown, write: (writer: unknown) => void): void => write(writer)
  const environment = {
    world: { clock: { monotonicMs: () => 0 } },
    engine: { applyBatch, durableIndex: last, appliedIndex: last },
    log: {
      sizeBytes: () => 0,
      budgetBytes: () => Number.POSITIVE_INFINITY,
      compact: (_group: unknown, { index }: { index: number }) => cuts.push(index),
    },
  }
  const counts = { lastIndex: 0, writtenBytes: 0, compactedBytes: 0, marks: [], floor: { index: 0, vector: new Map() } }
  const state = { options: { ...OPTIONS, keepEntries }, environment, ...counts } as unknown as CrdtState
  const draft = createDraft(() => [], new Map())
  for (let index = 1; index <= count; index++) {
    state.lastIndex = logIndex(index)
    store(state, draft, state.lastIndex, sizeBytes)
    assert.ok(state.marks.length <= 512, 'the memory for marks is bounded')
    compactLog(state, Number.POSITIVE_INFINITY, () => true)
    kept.push(index - (cuts.at(-1) ?? 0))
  }
  return { kept, cuts: cuts.length - 1 }
}

test('the log retains keepEntries entries and is compacted an eighth at a time', () => {
  const { kept, cuts } = keptOf(480, 100, 80)
  assert.deepEqual([Math.min(...kept.slice(80)), Math.max(...kept), cuts], [80, 89, 40])
  assert.deepEqual(keptOf(3, 100, 0).kept, [0, 0, 0])
  const many = keptOf(6_000, 100, 1_000).kept.slice(1_000)
  assert.ok(Math.min(...many) >= 900 && Math.max(...many) <= 2_000, `${Math.min(...many)} to ${Math.max(...many)}`)
})

test('the log retains about 64 MiB of large entries, regardless of keepEntries', () => {
  const { kept, cuts } = keptOf(225, MIB, 10_000)
  assert.deepEqual([Math.min(...kept.slice(65)), Math.max(...kept), cuts], [65, 72, 20])
})

test('entries from before a restart are compacted once all peers have them or there are too many', () => {
  for (const peersHaveThem of [true, false]) {
    const { write, run, machine, machines, idOf } = scriptedReplica(2, 10)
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

test('a replica whose log does not match its state warns and continues from the state', () => {
  const { write, run, machine, machines, got, idOf } = scriptedReplica(1, 10)
  write(putOf('a'))
  run(1_000)
  machines.restart(0, () => ({ base: undefined, entries: [] }))
  run(10)
  machine.copy?.onMessage(idOf(1), { type: 'ask', vector: new Map() })
  assert.deepEqual([has(machine, 'a'), machine.complaints, got(1, 'cells').length], [true, ['copy-behind'], 1])
})

test('with frequent restarts and a peer down, the log stays within twice keepEntries', () => {
  const { run, machine, machines } = scriptedReplica(1, 10)
  for (let start = 0; start < 30; start++) {
    machine.copy?.write([putOf('a')], () => undefined)
    run(100)
    assert.ok(machine.disk.entries.length <= 20 && (start >= 20 || machine.disk.entries.length === start + 1))
    machines.restart(0)
    run(10)
  }
})
