/** etcd's documented behaviour of keys, revisions and compaction, one claim per test. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { crc32, text, utf8, spaceId } from '../../platform/base/index.ts'
import {
  deleteOp,
  putOp,
  rangeOp,
  rangeRequest,
  readRange,
  shown,
  testStore,
  txnOp,
  txnRequest,
} from '../../../test/support/mvcc-requests.ts'
import type { KeyValue, RangeRequest } from '../../protocol/etcd/index.ts'
import {
  COMPARE_RESULT,
  COMPARE_TARGET,
  RANGE_RESPONSE,
  TXN_RESPONSE,
  SORT_ORDER,
  SORT_TARGET,
} from '../../protocol/etcd/index.ts'
import { MAX_PAIRS_PER_WRITE } from './limits.ts'
import { MAX_KEY_BYTES, openStore, validatePut } from './index.ts'
import { putRequest } from '../../../test/support/mvcc-requests.ts'

const ALL = new Uint8Array([0])

/** The create revision, mod revision and version of the response's only pair. */
function numbers(response: ReturnType<ReturnType<typeof testStore>['range']>): number[] {
  assert.ok(typeof response !== 'string')
  const kv = response.kvs[0] as KeyValue
  return [kv.createRevision, kv.modRevision, kv.version]
}

test('a new store is at revision 1', () => {
  const { store, range } = testStore()
  assert.equal(store.revision, 1)
  assert.deepEqual(range('a'), { kvs: [], more: false, count: 0 })
})

test('every put takes a revision; version counts the puts since creation', () => {
  const { store, put, range } = testStore()
  put('a', '1')
  put('b', '1')
  put('a', '2')
  assert.equal(store.revision, 4)
  assert.deepEqual(numbers(range('a')), [2, 4, 2])
  assert.deepEqual(numbers(range('b')), [3, 3, 1])
})

test('a key that is deleted and put again starts over', () => {
  const { put, range, deleteRange } = testStore()
  put('a', '1')
  put('a', '2')
  deleteRange('a')
  put('a', '3')
  assert.deepEqual(numbers(range('a')), [5, 5, 1])
})

test('a range deletion takes one revision for all its keys, and none if the range is empty', () => {
  const { store, put, deleteRange } = testStore()
  put('a', '1')
  put('b', '1')
  const response = deleteRange('a', 'z', true)
  assert.ok(typeof response !== 'string')
  assert.equal(response.deleted, 2)
  assert.deepEqual(
    response.prevKvs.map((kv) => text(kv.key)),
    ['a', 'b'],
  )
  assert.equal(store.revision, 4)
  deleteRange('a', 'z')
  assert.equal(store.revision, 4)
})

test('a failed transaction without writes takes no revision', () => {
  const { store, txn } = testStore()
  txn([], [rangeOp('a')])
  txn([], [deleteOp('a')])
  assert.equal(store.revision, 1)
})

test('reads at old revisions see the state of that revision', () => {
  const { put, range, deleteRange } = testStore()
  put('a', '1') // revision 2
  put('b', '1') // revision 3
  put('a', '2') // revision 4
  deleteRange('a') // revision 5
  put('a', '3') // revision 6
  const at = (revision: number): string[] => shown(range('a', 'z', { revision }))
  assert.deepEqual(at(2), ['a=1'])
  assert.deepEqual(at(3), ['a=1', 'b=1'])
  assert.deepEqual(at(4), ['a=2', 'b=1'])
  assert.deepEqual(at(5), ['b=1'])
  assert.deepEqual(at(6), ['a=3', 'b=1'])
  assert.deepEqual(at(0), ['a=3', 'b=1'])
  assert.deepEqual(at(-7), ['a=3', 'b=1'])
  assert.deepEqual(at(7), ['ErrFutureRev'])
})

test('revisions below the compacted one are unreadable; the compacted one is readable', () => {
  const { put, range, compact } = testStore()
  for (const value of ['1', '2', '3']) put('a', value)
  assert.equal(compact(5), 'ErrFutureRev')
  assert.equal(compact(3), 4)
  assert.equal(compact(3), 'ErrCompacted')
  assert.equal(compact(2), 'ErrCompacted')
  assert.deepEqual(shown(range('a', '', { revision: 2 })), ['ErrCompacted'])
  assert.deepEqual(shown(range('a', '', { revision: 3 })), ['a=2'])
})

test('compaction at 0 is accepted once, as etcd does', () => {
  const { compact } = testStore()
  assert.equal(compact(-1), 'ErrCompacted')
  assert.equal(compact(0), 1)
  assert.equal(compact(0), 'ErrCompacted')
})

test('compaction removes superseded versions and deletions, and nothing that can be read', () => {
  const { engine, put, range, deleteRange, compact, removeOldVersions, store } = testStore()
  put('a', '1')
  put('a', '2')
  put('gone', '1')
  deleteRange('gone')
  put('a', '3')
  const before = engine.pairs.length
  assert.equal(compact(5), 6)
  assert.ok(store.hasOldVersions())
  removeOldVersions(1)
  assert.equal(store.hasOldVersions(), false)
  // Four records go: the first version of `a` and the put of `gone`, each with its index entry. The tombstone is at the
  // compacted revision and stays until the next compaction.
  assert.equal(engine.pairs.length, before - 4 + 1)
  assert.deepEqual(shown(range('a', ALL, { revision: 5 })), ['a=2'])
  assert.deepEqual(shown(range('a', ALL)), ['a=3'])
  const told: string[] = []
  store.visitChanges(5, 6, (change) => {
    told.push(`${change.main} ${text(change.key)}`)
    return true
  })
  assert.deepEqual(told, ['5 gone', '6 a'])
  compact(6)
  removeOldVersions(1)
  // The last version of a, its index record, and the compaction's own record.
  assert.equal(engine.pairs.length, 3)
})

test('a large value’s record is removed before a small value overwrites it', () => {
  const { engine, store, put } = testStore()
  put('a', 'x'.repeat(40_000))
  put('b', 'small')
  const removed: string[] = []
  const writer = { ...engine.writer, remove: (key: Uint8Array) => void removed.push(text(key.subarray(4, 5))) }
  for (const key of ['a', 'b']) store.apply({ type: 'put', request: putRequest(key, 'smaller') }, writer)
  assert.deepEqual(removed, ['a'])
})

test('interrupted removal of old versions resumes after a restart, and a later compaction gets its own pass', () => {
  const { engine, put, compact, store } = testStore()
  for (let i = 0; i < 20; i++) put('a', `${i}`)
  compact(10)
  store.removeOldVersions(3, engine.writer)
  const again = testStore(engine)
  assert.equal(again.store.revision, 21)
  assert.equal(again.store.compactedRevision, 10)
  assert.ok(again.store.hasOldVersions())
  again.store.removeOldVersions(3, engine.writer)
  again.compact(15)
  again.removeOldVersions(3)
  const versions = (again.range('a', '', { revision: 15 }), engine.pairs.length)
  // Versions 15 to 21, each with its index record, and the compaction's own record.
  assert.equal(versions, 7 * 2 + 1)
})

test('the revision survives a restart even where compaction removed the newest change', () => {
  const { engine, put, deleteRange, compact, removeOldVersions } = testStore()
  put('a', '1')
  deleteRange('a')
  compact(3)
  removeOldVersions(10)
  assert.equal(openStore(engine, spaceId(0)).revision, 3)
})

test('a transaction sees its own writes, and its answers carry their revisions', () => {
  const { txn, put, store } = testStore()
  put('a', '1')
  const response = txn(
    [],
    [
      rangeOp('a', ALL),
      putOp('b', '1'),
      rangeOp('a', ALL),
      deleteOp('a'),
      rangeOp('a', ALL),
      rangeOp('a', '', { revision: 2 }),
    ],
  )
  assert.ok(typeof response !== 'string')
  const ranges = response.responses.map((op) => (op.type === 'range' ? shown(op.range) : op.type))
  assert.deepEqual(ranges, [['a=1'], 'put', ['a=1', 'b=1'], 'deleteRange', ['b=1'], ['a=1']])
  const revisions = response.responses.map((op) => (op.type === 'range' ? op.range.header?.revision : 0))
  assert.deepEqual(revisions, [2, 0, 3, 0, 3, 3])
  assert.equal(store.revision, 3)
})

test('conditions of nested transactions are decided on the state before the transaction', () => {
  const { txn, range } = testStore()
  const missing = {
    result: COMPARE_RESULT.equal,
    target: COMPARE_TARGET.version,
    key: utf8('a'),
    rangeEnd: utf8(''),
    operand: undefined,
  }
  const response = txn([], [putOp('a', '1'), txnOp(txnRequest([missing], [putOp('b', 'then')], [putOp('b', 'else')]))])
  assert.ok(typeof response !== 'string')
  assert.deepEqual(shown(range('b')), ['b=then'])
  const nested = response.responses[1]
  assert.ok(nested?.type === 'txn')
  assert.deepEqual(nested.txn.header, { clusterId: 0n, memberId: 0n, revision: 0, raftTerm: 0 })
})

test('a condition on a missing key: revisions and versions are 0, its value equals nothing', () => {
  const { txn } = testStore()
  const compare = (target: number, result: number) => ({
    result,
    target,
    key: utf8('a'),
    rangeEnd: utf8(''),
    operand: undefined,
  })
  const succeeded = (target: number, result: number): boolean => {
    const response = txn([compare(target, result)], [])
    assert.ok(typeof response !== 'string')
    return response.succeeded
  }
  for (const target of [COMPARE_TARGET.version, COMPARE_TARGET.create, COMPARE_TARGET.mod, COMPARE_TARGET.lease]) {
    assert.equal(succeeded(target, COMPARE_RESULT.equal), true)
    assert.equal(succeeded(target, COMPARE_RESULT.greater), false)
  }
  for (const result of Object.values(COMPARE_RESULT)) assert.equal(succeeded(COMPARE_TARGET.value, result), false)
})

test('a transaction that fails while it runs leaves no trace', () => {
  const { engine, txn, put, store } = testStore()
  put('b', '1')
  const before = engine.pairs.map((pair) => pair.key)
  // etcd's checks miss that the unbounded delete removes the key that ignore_value needs; it would panic here.
  const answer = txn([], [putOp('c', '1'), deleteOp('a', ALL), putOp('b', '', { ignoreValue: true })])
  assert.equal(answer, 'ErrKeyNotFound')
  assert.equal(store.revision, 2)
  assert.deepEqual(
    engine.pairs.map((pair) => pair.key),
    before,
  )
})

test('the per-write read limit is the same whether or not a replica has removed old versions', () => {
  const replicas = [true, false].map((isCleaned) => {
    const replica = testStore(undefined, [], { maxPairsPerWrite: 4 })
    for (const key of ['a', 'b', 'c', 'd']) for (const value of ['1', '2', '3']) replica.put(key, value)
    for (const key of ['e', 'f', 'g']) replica.put(key, '1')
    replica.deleteRange('e', 'h')
    replica.put('a', '4')
    replica.compact(replica.store.revision)
    if (isCleaned) replica.removeOldVersions(10)
    return replica
  })
  const [removed, whole] = replicas.map(({ engine }) => engine.pairs.length) as [number, number]
  assert.ok(removed < whole / 2, `${removed} and ${whole} records`)
  for (const { txn, put, deleteRange } of replicas) {
    // Pairs that are read twice count twice.
    assert.equal(txn([], [rangeOp('a', 'c'), rangeOp('a', 'd')]), 'request-too-large')
    const counted = txn([], [rangeOp('a', 'c'), rangeOp('a', 'c')])
    assert.ok(typeof counted !== 'string')
    put('z', '1')
    assert.equal(deleteRange('a', ALL), 'request-too-large')
    const deleted = deleteRange('a', 'h')
    assert.ok(typeof deleted !== 'string')
    assert.equal(deleted.deleted, 4)
  }
})

test('a transaction that only reads may count more keys than a write', () => {
  const [keys, ranges] = [MAX_PAIRS_PER_WRITE / 100, 101]
  const { store, put } = testStore()
  for (let i = 0; i < keys; i++) put(`k${String(i).padStart(6, '0')}`, '')
  const count = { type: 'range', range: { ...rangeRequest('k', 'l'), countOnly: true } } as const
  const read = readRange(
    store,
    txnRequest(
      [],
      Array.from({ length: ranges }, () => count),
    ),
    1_000,
  )
  assert.ok(read.ok)
  const response = TXN_RESPONSE.decode(read.value.body)
  assert.ok(response.ok)
  const counts = response.value.responses.map((one) => one.type === 'range' && one.range.count)
  assert.deepEqual(counts, Array(ranges).fill(keys))
})

test('ignore_value and ignore_lease keep the existing value or lease and require the key to exist', () => {
  const { put, range } = testStore(undefined, [7n])
  assert.equal(put('a', '', { ignoreValue: true }), 'ErrKeyNotFound')
  put('a', '1', { lease: 7n })
  put('a', '2', { ignoreLease: true })
  put('a', '', { ignoreValue: true, lease: 0n })
  const response = range('a')
  assert.ok(typeof response !== 'string')
  assert.deepEqual(shown(response), ['a=2'])
  assert.equal(response.kvs[0]?.lease, 0n)
  assert.equal(put('a', '1', { lease: 8n }), 'ErrLeaseNotFound')
})

test('prev_kv of a put is the pair before it', () => {
  const { put } = testStore()
  assert.deepEqual(put('a', '1', { prevKv: true }), {})
  const response = put('a', '2', { prevKv: true })
  assert.ok(typeof response !== 'string' && response.prevKv !== undefined)
  assert.equal(text(response.prevKv.value), '1')
})

test('a sort target without order sorts only the pairs that the limit fetched, as etcd does', () => {
  const { put, range } = testStore()
  for (const key of ['a', 'b', 'c', 'd']) put(key, key)
  put('a', 'a')
  const byMod = { sortTarget: SORT_TARGET.mod, limit: 1 }
  assert.deepEqual(shown(range('a', ALL, byMod)), ['b=b'])
  assert.deepEqual(shown(range('a', ALL, { ...byMod, sortOrder: SORT_ORDER.descend })), ['a=a'])
})

test('a range is read, sorted and answered in steps, and a small one in a single step', () => {
  const { put, store } = testStore()
  for (let i = 0; i < 300; i++) put(`key${i}`, String((i * 7) % 300))
  const stepsOf = (rangeEnd: string): number => {
    const order = { sortTarget: SORT_TARGET.value, sortOrder: SORT_ORDER.ascend }
    const cursor = store.read(rangeRequest('key', rangeEnd, order))
    let steps = 1
    while (!cursor.step(100)) steps++
    assert.ok(cursor.result().ok)
    return steps
  }
  assert.ok(stepsOf('kez') >= 9)
  assert.equal(stepsOf('key12'), 1)
})

test('a range, hash or removal step reads fewer pairs the larger they are', () => {
  const { put, store, compact, removeOldVersions } = testStore()
  for (let i = 0; i < 200; i++) put(`key${i % 100}`, 'x'.repeat(100_000))
  const stepsOf = (cursor: { step(most: number): boolean }): number => {
    let steps = 1
    while (!cursor.step(250)) steps++
    return steps
  }
  assert.ok(stepsOf(store.read(rangeRequest('key', 'kez', { countOnly: true }))) >= 9)
  assert.ok(stepsOf(store.hash(0, crc32)) >= 9)
  compact(store.revision)
  assert.ok(removeOldVersions(250) >= 9)
})

test('count is of all keys in the range, whatever the limit and the filters', () => {
  const { put, range } = testStore()
  for (const key of ['a', 'b', 'c', 'd']) put(key, key)
  const limited = range('a', ALL, { limit: 2 })
  assert.ok(typeof limited !== 'string')
  assert.deepEqual([limited.count, limited.more, limited.kvs.length], [4, true, 2])
  const filtered = range('a', ALL, { minModRevision: 5 })
  assert.ok(typeof filtered !== 'string')
  assert.deepEqual([filtered.count, filtered.more, filtered.kvs.length], [4, false, 1])
})

test('without a count a page reads only what it returns; otherwise the remaining keys are counted', () => {
  const { store, put, deleteRange } = testStore()
  for (let i = 0; i < 3_000; i++) put(`k${1_000 + i}`, 'x'.repeat(i % 7 === 0 ? 5_000 : 1))
  deleteRange('k1005')
  const page = (options: Partial<RangeRequest>): { steps: number; shown: string[]; count: number; more: boolean } => {
    const cursor = store.read(rangeRequest('k', 'l', { limit: 10, ...options }))
    let steps = 1
    while (!cursor.step(20)) steps++
    const result = cursor.result()
    assert.ok(result.ok)
    const response = RANGE_RESPONSE.decode(result.value.body)
    assert.ok(response.ok)
    const { count, more, kvs } = response.value
    return { steps, shown: kvs.map(({ key }) => text(key)), count, more }
  }
  const [counted, uncounted] = [page({}), page({ withoutCount: true })]
  assert.deepEqual([counted.count, counted.more, uncounted.more], [2_999, true, true])
  assert.deepEqual(uncounted.shown, counted.shown)
  assert.ok(uncounted.steps <= 3, `${uncounted.steps} steps`)
  assert.ok(counted.steps >= 100)
  // If everything fits into the page, the count is known all the same.
  assert.deepEqual(page({ withoutCount: true, limit: 3_000 }), { ...page({ limit: 3_000 }) })
})

test('a page without a count is equally cheap in a read-only transaction', () => {
  const { store, put } = testStore()
  for (let i = 0; i < 3_000; i++) put(`k${1_000 + i}`, 'x')
  const page = rangeRequest('k', 'l', { limit: 10, withoutCount: true })
  const cursor = store.read(txnRequest([], [{ type: 'range', range: page }], []))
  let steps = 1
  while (!cursor.step(20)) steps++
  const result = cursor.result()
  const response = result.ok ? TXN_RESPONSE.decode(result.value.body) : result
  const [found] = response.ok ? response.value.responses : []
  assert.ok(found?.type === 'range' && steps <= 3, `${steps} steps`)
  assert.deepEqual(
    [found.range.more, found.range.kvs.length, text(found.range.kvs[9]?.key ?? utf8(''))],
    [true, 10, 'k1009'],
  )
})

test('pagination counts the remaining keys once and stays correct under concurrent writes', () => {
  const { store, put, deleteRange, compact } = testStore()
  for (let i = 0; i < 4_000; i++) put(`k${1_000 + i}`, 'x')
  const { revision } = store
  const page = (key: string, options: Partial<RangeRequest>): { steps: number; count: number; last: string } => {
    const cursor = store.read(rangeRequest(key, 'l', { limit: 50, ...options }))
    let steps = 1
    while (!cursor.step(100)) steps++
    const result = cursor.result()
    assert.ok(result.ok)
    const response = RANGE_RESPONSE.decode(result.value.body)
    assert.ok(response.ok)
    return { steps, count: response.value.count, last: text(response.value.kvs.at(-1)?.key ?? new Uint8Array()) }
  }
  let { last, steps } = page('k', { revision })
  assert.ok(steps > 30)
  for (let read = 50; read < 2_000; read += 50) {
    put(`k${read}new`, 'x')
    deleteRange(`k${4_999 - read}`)
    const next = page(`${last}\0`, { revision })
    assert.deepEqual([next.count, next.steps <= 3], [4_000 - read, true])
    ;({ last } = next)
  }
  // The newest revision has the same count but different keys: one was put for each one deleted.
  assert.equal(page('k', {}).count, 4_000)
  deleteRange('k1000')
  assert.equal(page('k', {}).count, 3_999)
  assert.equal(page('k', { revision }).count, 4_000)
  // With another sort target, the last pair does not determine the next page.
  assert.equal(page('k', { sortTarget: SORT_TARGET.value }).count, 3_999)
  compact(store.revision)
  assert.equal(page('k', { countOnly: true }).count, 3_999)
})

test('keys with zero bytes keep their order and are not mixed up', () => {
  const { put, range, deleteRange } = testStore()
  const keys = ['a', 'a\0', 'a\0\0', 'a\0\u0001', 'a\u0001', 'a\u0002', 'aa']
  for (const key of keys.toReversed()) put(key, '')
  const listed = range('a', ALL, { keysOnly: true })
  assert.ok(typeof listed !== 'string')
  assert.deepEqual(
    listed.kvs.map((kv) => text(kv.key)),
    keys,
  )
  deleteRange('a\0')
  assert.deepEqual(shown(range('a\0')), [])
  assert.deepEqual(shown(range('a')), ['a='])
})

test('an overlong key is rejected, but may still bound a range', () => {
  const { put, range, deleteRange } = testStore()
  const longest = new Uint8Array(MAX_KEY_BYTES).fill(97)
  const tooLong = new Uint8Array(MAX_KEY_BYTES + 1).fill(97)
  assert.deepEqual(validatePut(putRequest(longest, '')), { ok: true, value: undefined })
  assert.equal(put(tooLong, ''), 'invalid-request')
  put(longest, '1')
  put('b', '2')
  const count = (key: Uint8Array | string, end: Uint8Array | string): number => {
    const response = range(key, end, { countOnly: true })
    assert.ok(typeof response !== 'string')
    return response.count
  }
  assert.equal(count(tooLong, ''), 0)
  assert.equal(count(tooLong, ALL), 1)
  assert.equal(count('a', tooLong), 1)
  assert.equal(count('a', longest), 0)
  const zeros = new Uint8Array(MAX_KEY_BYTES / 2 + 1)
  assert.equal(put(zeros, ''), 'invalid-request')
  assert.equal(count(ALL, zeros), 0)
  deleteRange(tooLong)
  assert.equal(count('a', ALL), 2)
})

test('compaction during a sliced read fails an explicit revision and restarts a read of the latest', () => {
  const { engine, store, put, compact, removeOldVersions } = testStore()
  for (let i = 0; i < 9; i++) put(`k${i}`, '1')
  const latest = store.read({ ...rangeAll(), revision: 0 })
  const named = store.read({ ...rangeAll(), revision: 10 })
  assert.equal(latest.step(2), false)
  assert.equal(named.step(2), false)
  for (let i = 0; i < 9; i++) put(`k${i}`, '2')
  compact(19)
  removeOldVersions(100)
  while (!latest.step(2));
  while (!named.step(2));
  const read = latest.result()
  assert.ok(read.ok)
  assert.equal(read.value.revision, 19)
  assert.equal(named.result().ok, false)
  assert.ok(engine.pairs.length > 0)
})

test('a read-only transaction sees one revision across slices, writes and compactions', () => {
  const { store, put, compact, removeOldVersions } = testStore()
  for (let i = 0; i < 9; i++) put(`k${i}`, '1')
  const all = txnRequest([], [rangeOp('k', ALL), rangeOp('k0'), rangeOp('k', ALL, { countOnly: true })], [])
  const valuesOf = (cursor: ReturnType<typeof store.read>): readonly [number, readonly string[]] => {
    while (!cursor.step(2));
    const read = cursor.result()
    assert.ok(read.ok)
    const response = TXN_RESPONSE.decode(read.value.body)
    assert.ok(response.ok)
    const ranges = response.value.responses.map((one) => (one.type === 'range' ? one.range.kvs : []))
    return [read.value.revision, ranges.flat().map(({ value }) => text(value))]
  }
  const [written, compacted] = [store.read(all), store.read(all)]
  assert.equal(written.step(2), false)
  assert.equal(compacted.step(2), false)
  assert.ok(written.sizeBytes() > 0, 'what it has gathered counts')
  for (let i = 0; i < 9; i++) put(`k${i}`, '2')
  assert.deepEqual(valuesOf(written), [10, Array.from({ length: 10 }, () => '1')])
  compact(19)
  removeOldVersions(100)
  assert.deepEqual(valuesOf(compacted), [19, Array.from({ length: 10 }, () => '2')])
})

test('a read-only transaction outlasts compactions below the revisions that it reads', () => {
  const { store, put, compact, removeOldVersions } = testStore()
  for (const value of ['1', '2']) for (let i = 0; i < 20; i++) put(`k${i}`, value)
  const [current, recent, old] = [0, 41, 21].map((revision) =>
    store.read(txnRequest([], [rangeOp('k', ALL, { revision, countOnly: true })], [])),
  )
  assert.ok(current !== undefined && recent !== undefined && old !== undefined)
  for (let revision = 30; revision <= 41; revision++) {
    assert.equal(current.step(1), false)
    recent.step(1)
    old.step(1)
    put(`k${revision}`, 'new')
    compact(revision)
    removeOldVersions(100)
  }
  while (!current.step(1) || !recent.step(1));
  const [read, refused] = [current.result(), old.result()]
  assert.deepEqual(recent.result(), read)
  assert.ok(read.ok)
  const response = TXN_RESPONSE.decode(read.value.body)
  assert.ok(response.ok)
  const counts = response.value.responses.map((one) => one.type === 'range' && one.range.count)
  assert.deepEqual([read.value.revision, counts], [41, [20]])
  assert.equal(!refused.ok && refused.error.code, 'compacted')
})

test('two spaces in one engine are isolated', () => {
  const { engine, put, range } = testStore()
  const other = openStore(engine, spaceId(65535))
  put('a', '1')
  assert.equal(other.revision, 1)
  other.apply({ type: 'put', request: putRequest('a', 'other') }, engine.writer)
  assert.deepEqual(shown(range('a', ALL)), ['a=1'])
})

test('changes are visited in order, deletions included', () => {
  const { store, put, deleteRange, txn } = testStore()
  put('a', '1')
  txn([], [putOp('b', '1'), putOp('c', '1')])
  deleteRange('a')
  const told: string[] = []
  store.visitChanges(2, 4, (change) => {
    told.push(`${change.main}.${change.sub} ${text(change.key)}${change.kv === undefined ? ' deleted' : ''}`)
    return true
  })
  assert.deepEqual(told, ['2.0 a', '3.0 b', '3.1 c', '4.0 a deleted'])
})

function rangeAll(): RangeRequest {
  const op = rangeOp('a', ALL)
  assert.ok(op.type === 'range')
  return op.range
}
