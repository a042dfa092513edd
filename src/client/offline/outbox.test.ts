/** The outbox without a device: which writes a batch takes, and which are retained for resending. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { causalContextOf, nextBatch, requestOf } from './batches.ts'
import { createEntryCache } from './cache.ts'
import { keyOf } from './keys.ts'
import { readRecords, stage, type Records } from './records.ts'
import { dropRetained, reconcileWrites } from './retained-writes.ts'
import type { OfflineState } from './state.ts'
import type { LocalWrite } from './types.ts'

const TARGET = { life: 'g', server: 's', door: 'd' }
const CELL = keyOf('REGISTER', 'synced')
const idsOf = (writes: Iterable<LocalWrite>): number[] => Array.from(writes, ({ id }) => id)
const times = <T>(length: number, make: (id: number) => T): T[] => Array.from({ length }, (_, i) => make(i + 1))
/** A write that a server has accepted, in a batch that only one replica is known to have. */
const accepted = (number: number, more: Partial<LocalWrite> = {}) => ({ name: `r/${number}`, batch: 4, ...more })

/** The writes get the ids 1, 2 and so on. */
function outbox(writes: readonly Partial<LocalWrite>[], more: Partial<OfflineState> = {}) {
  const identity = { device: 'me', number: 4, attempt: 7, safe: 3, keep: ['synced'] }
  const empty = {
    cache: createEntryCache(),
    writes: new Map(),
    retained: new Map(),
    unstored: new Set(),
    hasFailed: false,
  }
  const state = { ...empty, identity, ...more } as OfflineState
  const records: Records = new Map()
  for (const [i, given] of writes.entries()) {
    const write: LocalWrite = {
      id: i + 1,
      cell: CELL,
      kind: 'put',
      value: 'v',
      amount: '0',
      timeMs: 1,
      seen: [],
      ...given,
    }
    state.writes.set(write.id, write)
    state.cache.addPending(write)
    stage.write(records, write)
  }
  const stored = () => readRecords(new Map([...records].filter((one): one is [string, string] => one[1] !== undefined)))
  /** Applies a server's state, which has the dots up to `number`. Storage and the cache must then agree with memory. */
  const pull = (number: number, ...names: string[]): void => {
    const values = names.map((name) => ({ name, value: 'v', timeMs: 1, sum: 1n }))
    state.cache.applyUpdate(new Map([[CELL, values]]), [{ run: 'r', number }], true)
    reconcileWrites(state, records)
    const [pending, { writes: storedPending, kept }] = [[...state.writes.values()], stored()]
    assert.deepEqual([idsOf(storedPending), idsOf(state.cache.pendingWrites(CELL))], [idsOf(pending), idsOf(pending)])
    assert.equal(JSON.stringify(kept), JSON.stringify([...state.retained.values()]))
  }
  const retained = () =>
    Array.from(state.retained.values(), ({ id, kind, value, seen }) => [id, kind, value, ...seen].join())
  return { state, records, stored, pull, retained, batch: () => nextBatch(state, TARGET, records) }
}

test('a batch takes the oldest unsent writes, and is stored with its attempt before it is sent', () => {
  const { batch, stored } = outbox([accepted(1), {}, accepted(2), {}])
  const first = { ...TARGET, device: 'me', number: 5, attempt: 8, ids: [2, 4] }
  assert.deepEqual([batch(), stored().batch, stored().identity?.attempt], [first, first, 8])
  assert.deepEqual(batch(), { ...first, attempt: 9 })
  assert.equal(outbox([accepted(1)]).batch(), undefined)
})

test('no write overtakes one that does not fit into the batch', () => {
  const batchOf = (...sizes: number[]) => outbox(sizes.map((size) => ({ value: 'A'.repeat(size) }))).batch()?.ids
  assert.deepEqual(
    batchOf(...times(65, () => 1)),
    times(64, (id) => id),
  )
  assert.deepEqual(batchOf(786_431, 1, 1, 0), [1, 2])
  assert.deepEqual(batchOf(786_433, 0), [1])
})

test('while storage fails, only unstored writes are sent, under the fallback id', () => {
  const substitute = { device: 'fallback', number: 0, attempt: 1, safe: 0 }
  const { batch } = outbox([{}, {}, {}], { hasFailed: true, unstored: new Set([2]), substitute })
  assert.deepEqual(batch(), { ...TARGET, device: 'fallback', number: 1, attempt: 2, ids: [2] })
})

test('a write overwrites what it has seen, also through unsent writes outside its batch', () => {
  const { state } = outbox([
    { seen: ['r/1'] },
    { seen: ['~1'] },
    {},
    { seen: ['r/3'] },
    { seen: ['r/2', '~2', '~4', '~99'] },
  ])
  const ids = [3, 4, 5, 6]
  const { writes, ...header } = requestOf(state, { ...TARGET, device: 'me', number: 5, attempt: 8, ids })
  assert.deepEqual(header, { ...TARGET, device: 'me', number: 5, attempt: 8 })
  assert.deepEqual(
    writes.map(({ seen, own }) => `dots ${seen.map(({ number }) => number).join()} own ${own.join()}`),
    ['dots  own ', 'dots 3 own ', 'dots 2,1 own 1'],
  )
  assert.deepEqual(idsOf(causalContextOf(state, state.writes.get(5) ?? assert.fail(), ids).waiting), [2, 1])
})

test('a confirmed write is retained if it is stored here and on one replica, and returns in order when that loses it', () => {
  const writes = [accepted(1, { batch: 3 }), accepted(2), accepted(3), accepted(4), accepted(5), accepted(6), {}]
  const { state, pull, records, stored } = outbox(writes, { unstored: new Set([2]) })
  const places = () => ({ retained: [...state.retained.keys()], pending: [...state.writes.keys()] })
  pull(5, 'r/3', 'r/4', 'r/5')
  assert.deepEqual([places(), state.unstored.size], [{ retained: [3, 4, 5], pending: [6, 7] }, 0])
  pull(3, 'r/3')
  assert.deepEqual(places(), { retained: [3], pending: [4, 5, 6, 7] })
  const unchanged: Records = new Map()
  reconcileWrites(state, unchanged)
  assert.equal(unchanged.size, 0)
  dropRetained(state, records)
  assert.deepEqual([state.retained.size, stored().kept], [0, []])
})

test('a resend would not resurrect a value that has been deleted since', () => {
  const unsynced = accepted(3, { cell: keyOf('REGISTER', 'other') })
  const { pull, retained } = outbox([accepted(1, { seen: ['x/1'] }), accepted(2), unsynced])
  pull(3, 'r/1', 'r/2')
  assert.deepEqual(retained(), ['1,put,v,x/1', '2,put,v', '3,put,v'])
  pull(3, 'r/2')
  assert.deepEqual(retained(), ['1,remove,,x/1', '2,put,v', '3,put,v'])
})

test('an increment is retained only while a generation of the counter that it may belong to exists', () => {
  const add = (number: number, ...seen: string[]) => accepted(number, { kind: 'add', value: '', seen })
  const { pull, retained } = outbox([add(1), add(2), add(3, 'x/1'), add(4)])
  pull(3, 'x/1', 'r/1')
  assert.deepEqual(retained(), ['1,add,,r/1', '2,add,,x/1,r/1', '3,add,,x/1'])
  pull(3, 'r/1')
  assert.deepEqual(retained(), ['1,add,,r/1', '2,add,,x/1,r/1'])
  pull(4)
  assert.deepEqual(retained(), [])
})

test('beyond 4,096 retained writes, the oldest are dropped', () => {
  const { state, pull } = outbox(times(4_098, accepted))
  pull(4_098)
  assert.deepEqual(
    [...state.retained.keys()],
    times(4_096, (id) => id + 2),
  )
})
