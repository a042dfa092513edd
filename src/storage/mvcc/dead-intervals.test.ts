/** A range costs what it returns, however many keys were deleted, and returns the same as without the cache. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deleteOp, putOp, rangeRequest, testStore } from '../../../test/support/mvcc-requests.ts'
import { createSortedEngine } from '../../../test/support/sorted-engine.ts'
import { drawsOf } from '../../lab/sim/keyed-random.ts'
import { text, utf8, withLabChecks } from '../../platform/base/index.ts'
import { COMPARE_RESULT, COMPARE_TARGET, RANGE_RESPONSE, SORT_ORDER } from '../../protocol/etcd/index.ts'
import type { RangeRequest } from '../../protocol/etcd/index.ts'
import type { MvccStore, StoreOptions } from './index.ts'

const REVERSE = { sortOrder: SORT_ORDER.descend }

function keysOf(store: MvccStore, request: RangeRequest, stepRecords: number = 50): readonly string[] {
  const cursor = store.read(request)
  while (!cursor.step(stepRecords));
  const result = cursor.result()
  assert.ok(result.ok)
  const response = RANGE_RESPONSE.decode(result.value.body)
  assert.ok(response.ok)
  return response.value.kvs.map(({ key }) => text(key))
}

/** `a` and `y`, with 2,000 deleted keys between them. */
function agedStore(options: StoreOptions = {}) {
  const engine = createSortedEngine()
  let reads = 0
  const scan: typeof engine.scan = (...range) => {
    const cursor = engine.scan(...range)
    const [next, seek] = [cursor.next.bind(cursor), cursor.seek.bind(cursor)]
    return Object.assign(cursor, { next: () => (reads++, next()), seek: (key: Uint8Array) => (reads++, seek(key)) })
  }
  const subject = testStore({ ...engine, scan }, [], options)
  for (const key of ['a', 'y', ...Array.from({ length: 2_000 }, (_, i) => `k${1_000 + i}`)]) subject.put(key, '')
  subject.deleteRange('k', 'l')
  const readsOf = (work: () => unknown): number => {
    reads = 0
    work()
    return reads
  }
  const list = (more: Partial<RangeRequest> = {}) => keysOf(subject.store, rangeRequest('a', 'z', more))
  return { ...subject, readsOf, list }
}

test('only the first range, count, compare or deleteRange reads the tombstones', () => {
  const compare = { result: COMPARE_RESULT.greater, target: COMPARE_TARGET.mod, key: utf8('a'), rangeEnd: utf8('z') }
  const calls: readonly ((subject: ReturnType<typeof agedStore>) => unknown)[] = [
    ({ list }) => list(),
    ({ list }) => list(REVERSE),
    ({ list }) => list({ countOnly: true }),
    ({ txn }) => txn([{ ...compare, operand: { type: 'mod', revision: 0 } }], [putOp('a', '')]),
    ({ deleteRange }) => deleteRange('b', 'x'),
  ]
  for (const call of calls) {
    const subject = agedStore()
    const [first, second] = [subject.readsOf(() => call(subject)), subject.readsOf(() => call(subject))]
    assert.ok(first > 2_000 && second < 10, `${String(call)}: ${first}, then ${second}`)
  }
})

test('keys that come and go among the tombstones keep ranges cheap, also at a slightly older revision', () => {
  const { store, put, deleteRange, list, readsOf } = agedStore()
  list()
  for (let i = 0; i < 1_500; i++) {
    put(`k${1_000 + ((i * 7) % 1_999)}x`, '')
    deleteRange(`k${1_000 + ((i * 7) % 1_999)}x`)
  }
  put('k2000', '')
  const { revision } = store
  deleteRange('k2000')
  assert.ok(readsOf(() => assert.deepEqual(list(), ['a', 'y'])) < 10)
  assert.ok(readsOf(() => assert.deepEqual(list({ revision }), ['a', 'k2000', 'y'])) < 20)
  assert.ok(readsOf(() => assert.deepEqual(list({ revision, ...REVERSE }), ['y', 'k2000', 'a'])) < 20)
  assert.deepEqual(list({ revision: revision - 2 * 1_500 }), ['a', 'k1000x', 'y'])
  assert.equal(list({ revision: 2_003 }).length, 2_002)
})

test('the intervals stay within their memory, and a compaction frees it', () => {
  const { store, put, list, compact, removeOldVersions } = agedStore({ cacheBytes: 8_192 })
  for (let i = 0; i < 100; i++) put(`k${1_000 + 20 * i}`, '')
  assert.deepEqual([list().length, list().length], [102, 102])
  assert.ok(store.deadIntervals.sizeBytes > 0 && store.deadIntervals.sizeBytes <= 8_192)
  compact(store.revision)
  removeOldVersions(1_000)
  assert.equal(store.deadIntervals.sizeBytes, 0)
})

test('ranges find the keys that were created among tombstones, also more than the memory can note', () => {
  for (const count of [10, 200]) {
    const { store, put, list } = agedStore({ cacheBytes: 8_192 })
    list()
    const keys = Array.from({ length: count }, (_, i) => `k${1_000 + ((i * 701) % 2_000)}`)
    for (const key of keys) put(key, '')
    assert.ok(store.deadIntervals.sizeBytes <= 2 * 8_192)
    assert.deepEqual(list(), ['a', ...keys.toSorted(), 'y'])
  }
})

function compareWithModel(seed: number): void {
  const draws = drawsOf(seed, 'dead-intervals', 'test')
  let item = 0
  const below = (limit: number): number => draws.integer(item++, limit)
  const anyKey = (): string => `k${10 + below(50)}`
  const { store, txn, deleteRange, compact, removeOldVersions } = testStore()
  const history = new Map<number, readonly string[]>([[1, []]])
  for (let step = 0; step < 250; step++) {
    let keys = history.get(store.revision) ?? []
    const [from = '', to = ''] = [anyKey(), anyKey()].sort()
    const action = below(100)
    if (action < 50) {
      const added = [...new Set([from, to])]
      txn(
        [],
        added.map((key) => putOp(key, '')),
      )
      keys = [...new Set([...keys, ...added])].sort()
    } else if (action < 85) {
      deleteRange(from, to)
      keys = keys.filter((key) => key < from || key >= to)
    } else if (action < 99) assert.equal(typeof txn([], [deleteOp(from, to), { type: 'none' }]), 'string')
    else if (compact(store.revision) === store.revision) removeOldVersions(7)
    history.set(store.revision, keys)
    const revision = Math.max(1, store.compactedRevision, store.revision - below(2) * below(20))
    const [start = '', end = ''] = [anyKey(), anyKey()].sort()
    const expected = history.get(revision)?.filter((key) => key >= start && key < end)
    const isReverse = below(2) === 0
    const found = keysOf(store, rangeRequest(start, end, { revision, ...(isReverse && REVERSE) }), 1 + below(60))
    assert.deepEqual(isReverse ? found.toReversed() : found, expected, `SKEIN_SEED=${seed}, step ${step}`)
  }
}

test('ranges agree with a model under puts, deletes, rollbacks and compactions', () => {
  const first = Number(process.env['SKEIN_SEED'] ?? 1)
  for (let seed = first; seed < first + Number(process.env['SKEIN_SEEDS'] ?? 10); seed++)
    withLabChecks(() => compareWithModel(seed))
})

test('a range at each older revision finds what was deleted since, beyond the remembered deletions too', () => {
  const { store, put, deleteRange } = testStore()
  const list = (more: Partial<RangeRequest> = {}) => keysOf(store, rangeRequest('a', 'z', more))
  for (let i = 0; i < 8; i++) put(`k${i}`, '')
  deleteRange('k', 'l')
  list()
  // A key that is deleted again would hide a forgotten deletion.
  const keys = Array.from({ length: 1_030 }, (_, i) => (i >= 500 && i < 524 ? `k3-${i}` : 'k5'))
  const revisions = keys.map((key) => {
    put(key, '')
    const { revision } = store
    deleteRange(key)
    return revision
  })
  for (const [i, revision] of revisions.entries()) {
    assert.deepEqual(list({ revision }), [keys[i]], `revision ${revision}`)
    assert.deepEqual(list({ revision: revision + 1, ...REVERSE }), [], `revision ${revision + 1}`)
  }
  assert.ok(store.deadIntervals.sizeBytes < 1_000, 'all fragments have joined again')
})
