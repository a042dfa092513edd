/** Response size limits, and the bound on read restarts after compaction. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { crc32, utf8 } from '../../platform/base/index.ts'
import {
  deleteOp,
  nameOf,
  putOp,
  rangeOp,
  rangeRequest,
  testStore,
  txnRequest,
} from '../../../test/support/mvcc-requests.ts'
import { SORT_ORDER, SORT_TARGET, type RangeRequest } from '../../protocol/etcd/index.ts'
import { MAX_RESPONSE_BYTES, MAX_SORTED_PAIRS, type RangeCursor } from './index.ts'
import { createRangeCountCache } from './range-count-cache.ts'
import { createCollector } from './range.ts'
import { encodeStored } from './version-encoding.ts'

const MIB = 1024 * 1024
const ALL = Uint8Array.of(0)
const BY_VALUE = { sortTarget: SORT_TARGET.value, sortOrder: SORT_ORDER.ascend }

/** Builds a range response from `pairs` values of `valueBytes` each. Returns `ok` or the failure. */
function answer(pairs: number, valueBytes: number, options: Partial<RangeRequest>): string {
  const collector = createCollector(rangeRequest('a', ALL, options))
  const value = new Uint8Array(valueBytes)
  const pair = { key: utf8('a'), createRevision: 2, modRevision: 2, version: 1, value, lease: 0n }
  const stored = encodeStored(pair, 0)
  let added = 0
  while (added < pairs && collector.add(stored)) added++
  while (!collector.settle({ left: 10_000 }));
  // Sorted pairs are held twice: in the sorter and in the response.
  assert.ok(collector.sizeBytes() < 2 * (MAX_RESPONSE_BYTES + 2 * valueBytes), 'nothing is gathered beyond the limit')
  return nameOf(collector.finish())
}

test('a range is rejected once its response is too large; omitted data does not count', () => {
  const most = MAX_RESPONSE_BYTES / MIB
  const byVersion = { sortTarget: SORT_TARGET.version, sortOrder: SORT_ORDER.descend }
  for (const sorted of [{}, byVersion]) {
    assert.equal(answer(most + 1, MIB, sorted), 'request-too-large')
    assert.equal(answer(most + 1, MIB, { ...sorted, limit: 3 }), 'ok')
    assert.equal(answer(most + 1, MIB, { ...sorted, keysOnly: true }), 'ok')
  }
})

test('sorting more than MAX_SORTED_PAIRS fails unless a limit excludes them', () => {
  assert.equal(answer(MAX_SORTED_PAIRS, 1, BY_VALUE), 'ok')
  assert.equal(answer(MAX_SORTED_PAIRS + 1, 1, BY_VALUE), 'request-too-large')
  assert.equal(answer(MAX_SORTED_PAIRS + 1, 1, { ...BY_VALUE, limit: 10 }), 'ok')
  assert.equal(answer(MAX_SORTED_PAIRS + 1, 1, {}), 'ok')
})

test('the response limit covers a whole transaction, and a rejected one changes nothing', () => {
  const { put, txn, store } = testStore()
  const quarter = MAX_RESPONSE_BYTES / 4
  put('k', 'x'.repeat(quarter))
  const read = rangeOp('k')
  assert.notEqual(txn([], [read, read, read, putOp('k', '', { ignoreValue: true })]), 'request-too-large')
  const { revision } = store
  for (const last of [read, rangeOp('k', 'l'), putOp('k', '', { prevKv: true }), deleteOp('k', 'l', true)])
    assert.equal(txn([], [putOp('other', ''), read, read, read, last]), 'request-too-large')
  assert.deepEqual([store.revision, store.keyCount], [revision, 1])
})

test('a read of the latest revision survives three compactions and fails on the fourth', () => {
  const { store, put, compact } = testStore()
  for (let i = 0; i < 20; i++) put(`k${i}`, '1')
  const begin: Record<
    string,
    () => Pick<RangeCursor, 'step'> & { result(): ReturnType<RangeCursor['result']> | object }
  > = {
    range: () => store.read(rangeRequest('k', 'l')),
    transaction: () => store.read(txnRequest([], [rangeOp('k', 'l')])),
    hash: () => store.hash(0, crc32),
    etcdHash: () => store.etcdHash(0),
  }
  for (const [name, open] of Object.entries(begin))
    for (const times of [3, 50]) {
      const cursor = open()
      let compactions = 0
      for (let steps = 0; !cursor.step(2); steps++) {
        assert.ok(steps < 200, `${name} ends`)
        if (compactions === times) continue
        compactions++
        put('k0', `${steps}`)
        compact(store.revision)
      }
      const named = nameOf(cursor.result() as never)
      assert.equal(named, times === 3 ? 'ok' : 'ErrCompacted', `${name}, ${times} compactions`)
      assert.ok(compactions <= 5, `${name} gives up after ${compactions}`)
    }
})

test('the range count cache evicts the oldest entry and skips small counts', () => {
  const counts = createRangeCountCache()
  const [key, end] = [utf8('a'), utf8('b')]
  counts.note(key, end, 1, 999)
  assert.equal(counts.get(key, end, 1), undefined)
  for (let main = 2; main < 300; main++) counts.note(key, end, main, 1_000 + main)
  const known = Array.from({ length: 300 }, (_, main) => main).filter(
    (main) => counts.get(key, end, main) !== undefined,
  )
  assert.deepEqual([known.length, known.at(-1)], [256, 299])
  assert.equal(counts.get(key, end, 299), 1_299)
  assert.equal(counts.get(utf8('ab'), utf8(''), 299), undefined, 'another range whose bytes are the same')
})
