/** Checks history reads, with any page and slice size, against a list of all writes. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY, spaceId, term, text, utf8 } from '../../platform/base/index.ts'
import { deleteRequest, putRequest } from '../../../test/support/mvcc-requests.ts'
import { createSortedEngine } from '../../../test/support/sorted-engine.ts'
import { HISTORY_RESPONSE, type HistoryResponse } from '../../protocol/wire/index.ts'
import type { HistoryQuery } from './history-cursor.ts'
import { openStore, type MvccStore } from './index.ts'

const ALL = { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) }
const QUERY: HistoryQuery = {
  ...ALL,
  revision: 0,
  sub: 0,
  afterMs: 0,
  withinMs: 0,
  newestFirst: false,
  boundsOnly: false,
  nowMs: 90_000,
}

/**
 * Writes `a/0`, `b/1`, `a/2`, … at one a millisecond, notes the time after every tenth, and deletes all of `a/` at
 * the end.
 */
function filled(count: number): MvccStore {
  const engine = createSortedEngine()
  const { writer } = engine
  const store = openStore(engine, spaceId(0))
  const note = (timeMs: number): void => void store.apply({ type: 'clock', request: { term: term(1) }, timeMs }, writer)
  note(1_000)
  for (let i = 0; i < count; i++) {
    const request = putRequest(`${i % 2 === 0 ? 'a' : 'b'}/${i}`, `v${i}`)
    store.applySlice({ type: 'put', request }, { writer, left: 100, user: i % 3 === 0 ? 'ann' : 'bob' })
    if (i % 10 === 9) note(1_001 + i)
  }
  store.apply({ type: 'deleteRange', request: deleteRequest('a/', 'a0') }, writer)
  return store
}

function page(store: MvccStore, query: HistoryQuery, maxRecords: number): HistoryResponse {
  const cursor = store.read(query)
  for (let steps = 0; !cursor.step(maxRecords); steps++) assert.ok(steps < 100_000)
  const result = cursor.result()
  assert.ok(result.ok, JSON.stringify(result))
  const decoded = HISTORY_RESPONSE.decode(result.value.body)
  assert.ok(decoded.ok)
  return decoded.value
}

function whole(store: MvccStore, query: HistoryQuery, maxRecords: number): HistoryResponse['changes'] {
  const changes = []
  let position = { revision: query.revision, sub: query.sub }
  do {
    const { changes: some, nextRevision, nextSub } = page(store, { ...query, ...position }, maxRecords)
    assert.ok(some.length <= 1_000)
    changes.push(...some)
    position = { revision: nextRevision, sub: nextSub }
  } while (position.revision > 0)
  return changes
}

test('every change is returned once and in order, for any page and slice size', () => {
  const store = filled(2_500)
  for (const maxRecords of [1, 7, 250, 10_000]) {
    const changes = whole(store, QUERY, maxRecords)
    assert.equal(changes.length, 2_500 + 1_250)
    for (const [i, { kv, isDeletion, timeMs, user }] of changes.slice(0, 2_500).entries()) {
      assert.deepEqual([text(kv.value), isDeletion, user], [`v${i}`, false, i % 3 === 0 ? 'ann' : 'bob'])
      assert.equal(timeMs, 1_001 + (i - (i % 10)) + 9)
    }
    const deleted = changes.slice(2_500)
    assert.equal(new Set(deleted.map(({ kv }) => text(kv.key))).size, 1_250)
    // The deletion has no timestamp yet, so it reports the current time.
    assert.ok(deleted.every(({ isDeletion, timeMs, user }) => isDeletion && timeMs === 90_000 && user === ''))
  }
})

test('newest first lists the same changes in reverse, for any page and slice size', () => {
  const store = filled(2_500)
  for (const query of [QUERY, { ...QUERY, afterMs: 1_500 }, { ...QUERY, key: utf8('a/4'), rangeEnd: EMPTY }])
    for (const maxRecords of [1, 7, 10_000])
      assert.deepEqual(whole(store, { ...query, newestFirst: true }, maxRecords), whole(store, query, 250).toReversed())
})

test('a time’s revision comes from the index, and is unknown before the first timestamp', () => {
  const store = filled(100)
  const at = (afterMs: number): readonly number[] => {
    const cursor = store.read({ ...QUERY, afterMs, boundsOnly: true })
    assert.ok(cursor.step(1))
    const { changes, revisionThen, oldestMs, newestRevision } = page(store, { ...QUERY, afterMs, boundsOnly: true }, 1)
    assert.deepEqual([changes, oldestMs, newestRevision], [[], 1_000, 102])
    return [afterMs, revisionThen]
  }
  for (const [afterMs = 0, revision] of [
    [999, 0],
    [1_000, 1],
    [1_009, 1],
    [1_010, 11],
    [1_100, 101],
  ])
    assert.deepEqual(at(afterMs), [afterMs, revision])
})

test('history filters by key, range and start time', () => {
  const store = filled(100)
  const values = (query: Partial<HistoryQuery>): string[] =>
    whole(store, { ...QUERY, ...query }, 50).map(({ kv, isDeletion }) => (isDeletion ? 'deleted' : text(kv.value)))
  assert.deepEqual(values({ key: utf8('a/4'), rangeEnd: EMPTY }), ['v4', 'deleted'])
  assert.equal(values({ key: utf8('b/'), rangeEnd: utf8('b0') }).length, 50)
  assert.deepEqual(values({ key: utf8('b/'), rangeEnd: utf8('b0'), afterMs: 1_090 }), [
    'v91',
    'v93',
    'v95',
    'v97',
    'v99',
  ])
  assert.equal(values({ withinMs: 90_000 - 1_090 }).length, 10 + 50)
  assert.deepEqual(values({ key: utf8('b/'), rangeEnd: utf8('b0'), afterMs: 95_000 }), [])
  // The deletions have no timestamp yet, so they count as happening now.
  assert.equal(values({ afterMs: 89_999 }).length, 50)
  assert.deepEqual(values({ afterMs: 90_001 }), [])
})

test('a history response reports that compacted changes are missing', () => {
  const engine = createSortedEngine()
  const store = openStore(engine, spaceId(0))
  const { writer } = engine
  for (const value of ['1', '2', '3']) store.apply({ type: 'put', request: putRequest('k', value) }, writer)
  assert.equal(page(store, QUERY, 9).isCut, false)
  // These changes have no recorded timestamp.
  assert.deepEqual([...new Set(page(store, QUERY, 9).changes.map(({ timeMs }) => timeMs))], [90_000])
  store.apply({ type: 'clock', request: { term: term(1) }, timeMs: 5_000 }, writer)
  assert.deepEqual([...new Set(page(store, QUERY, 9).changes.map(({ timeMs }) => timeMs))], [0])
  const begun = store.read({ ...QUERY, revision: 2 })
  store.apply({ type: 'compact', request: { revision: 3, physical: false } }, writer)
  const { changes, isCut } = page(store, QUERY, 9)
  assert.deepEqual([changes.map(({ kv }) => text(kv.value)), isCut], [['2', '3'], true])
  const reversed = page(store, { ...QUERY, newestFirst: true }, 9)
  assert.deepEqual([reversed.changes, reversed.isCut], [changes.toReversed(), true])
  assert.equal(begun.step(9), true)
  const result = begun.result()
  assert.equal(result.ok ? 'ok' : result.error.code, 'compacted')
})
