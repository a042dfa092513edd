/** The store's cursors, memory and records scanned per call stay bounded. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  deleteOp,
  putOp,
  rangeOp,
  rangeRequest,
  type TestStore,
  testStore,
  txnOp,
  txnRequest,
} from '../../../test/support/mvcc-requests.ts'
import { createSortedEngine } from '../../../test/support/sorted-engine.ts'
import { crc32, EMPTY, equalBytes, spaceId, term, text, utf8 } from '../../platform/base/index.ts'
import { HISTORY_RESPONSE } from '../../protocol/wire/index.ts'
import {
  countWorkers,
  exportedChanges,
  exportedLeases,
  type MvccOperation,
  readQueueMetrics,
  revisionsOf,
} from './index.ts'
import { kindInterval, newestKey, recordKindOf } from './key-layout.ts'
import { WatchGroup } from './watch-group.ts'

const SPACE = spaceId(0)
const ALL = { start: EMPTY, end: EMPTY }
const HISTORY = {
  key: utf8('a'),
  rangeEnd: utf8('z'),
  revision: 0,
  sub: 0,
  afterMs: 0,
  withinMs: 0,
  newestFirst: false,
  boundsOnly: false,
  nowMs: 9,
}

const taking = (queue: string): MvccOperation => {
  const take = { queue: utf8(queue), lease: 7n, mark: 'm', most: 1, spare: 0, ttl: 60 }
  return { type: 'do', request: txnRequest([], [{ type: 'take', take }]), timeMs: 1 }
}

function putMany({ txn }: TestStore, keys: readonly string[], value = ''): void {
  for (let at = 0; at < keys.length; at += 100)
    txn(
      [],
      keys.slice(at, at + 100).map((key) => putOp(key, value)),
    )
}
const numbered = (count: number, name: (number: number) => string): readonly string[] =>
  Array.from({ length: count }, (_, i) => name(10_000 + i))

test('no call leaves an engine cursor open, except an incomplete removal of old versions', () => {
  const { store, engine, put, deleteRange, txn, compact, removeOldVersions } = testStore(undefined, [7n])
  const { writer } = engine
  const steps = (cursor: { step: (most: number) => boolean }): void => {
    while (!cursor.step(1)) assert.equal(engine.openCursors(), 0)
  }
  const calls: readonly (() => unknown)[] = [
    () => store.apply({ type: 'clock', request: { term: term(1) }, timeMs: store.revision }, writer),
    () => ['a', 'b', 'a', 'q/jobs/1', 'q/next/a'].map((key) => put(key, '1')),
    () => store.apply(taking('q'), writer),
    () => deleteRange('b', 'c'),
    () => txn([], [putOp('c', ''), putOp('none', '', { ignoreValue: true }), rangeOp('a', 'z')]),
    () => txn([], [putOp('c', ''), { type: 'none' }]),
    ...[{}, { limit: 1 }, { revision: 2 }].map((more) => () => steps(store.read(rangeRequest('a', 'z', more)))),
    () => steps(store.read(txnRequest([], [rangeOp('a', 'z')]))),
    () => steps(store.read(HISTORY)),
    () => [store.hash(0, crc32), store.etcdHash(0)].map(steps),
    () => [true, false].map((goesOn) => store.visitChanges(0, store.revision, () => goesOn)),
    () => [store.valueAt(utf8('a'), 2), store.notes.timeOf(2), store.notes.userOf(2), store.notes.firstAfter(0)],
    () => [store.sample(ALL, () => 0.5), revisionsOf(engine, SPACE), testStore(engine)],
    () => [store.handover.page(ALL), store.handover.changes(ALL, { main: 0, sub: 0 })],
    () => [store.leases.visit(undefined, 1, () => {}), store.leases.visitKeys(7n, undefined, 1, () => {})],
    () => [readQueueMetrics(engine, SPACE, store, 0), countWorkers(engine, SPACE, store, 'q')],
    () => [...exportedChanges(engine, SPACE), ...exportedLeases(engine, SPACE)],
    () => store.apply({ type: 'leaseRevoke', request: { id: 7n } }, writer),
    () => [compact(store.revision), removeOldVersions(1)],
    () => [store.handover.discard({ start: utf8('q'), end: EMPTY }, store.revision, writer), removeOldVersions(1)],
  ]
  for (const call of [...calls, ...calls]) {
    call()
    assert.equal(engine.openCursors(), 0, String(call))
  }
})

test('a store counts the bytes that writes add to its engine, and a read those that it holds', () => {
  const { store, engine, put, deleteRange, txn } = testStore()
  const sizeBytes = (): number => engine.pairs.reduce((sum, { key, value }) => sum + key.length + value.length, 0)
  for (const write of [
    () => put('a', 'x'.repeat(1_000)),
    () => put('a', 'x'.repeat(2_000)),
    () => txn([], [putOp('b', 'x'.repeat(3_000)), putOp('c', '')]),
    () => txn([], [putOp('d', ''), { type: 'none' }]),
    () => deleteRange('c'),
  ]) {
    write()
    assert.equal(store.addedBytes, sizeBytes())
  }
  const sorted = rangeRequest('a', 'z', { sortTarget: 4, sortOrder: 1, limit: 1 })
  for (const [request, leastBytes, mostBytes] of [
    [rangeRequest('a', 'z'), 5_000, 5_200],
    [sorted, 2_000, 4_200],
    [txnRequest([], [rangeOp('a', 'b'), rangeOp('a', 'z')]), 7_000, 7_200],
    [HISTORY, 6_000, 6_200],
  ] as const) {
    const cursor = store.read(request)
    while (!cursor.step(1));
    assert.ok(cursor.sizeBytes() >= leastBytes && cursor.sizeBytes() <= mostBytes, `${cursor.sizeBytes()} bytes`)
  }
})

test('removal of old versions keeps its key cache below four megabytes', () => {
  const engine = createSortedEngine()
  const keys = numbered(2_300, (number) => `${number}`.padEnd(1_800))
  const first = newestKey(SPACE, utf8(keys[0] ?? ''))
  let lookups = 0
  const get: typeof engine.get = (key) => ((lookups += Number(equalBytes(key, first))), engine.get(key))
  const subject = testStore({ ...engine, get })
  const lookupsFor = (between: readonly string[]): number => {
    putMany(subject, between)
    putMany(subject, keys.slice(0, 1))
    subject.compact(subject.store.revision)
    lookups = 0
    subject.removeOldVersions(1_000)
    return lookups
  }
  assert.deepEqual([lookupsFor(keys.slice(0, 100)), lookupsFor(keys)], [1, 2])
})

test('compaction keeps only the put of a key deleted and put in one transaction', () => {
  const { store, engine, put, txn, compact, removeOldVersions } = testStore()
  put('a', '1')
  txn([], [deleteOp('a', Uint8Array.of(0)), txnOp(txnRequest([], [putOp('a', '2')]))])
  put('b', '')
  compact(store.revision)
  removeOldVersions(1)
  const { start, end } = kindInterval(SPACE, 'revision', 'version')
  assert.equal(
    engine.pairs.filter(({ key }) => Buffer.compare(key, start) >= 0 && Buffer.compare(key, end) < 0).length,
    4,
  )
})

test('a range transfer step and a history response are bounded in pairs and records', () => {
  const subject = testStore()
  const { store, deleteRange } = subject
  putMany(
    subject,
    numbered(4_100, (number) => `k${number}`),
  )
  const first = { main: 0, sub: 0 }
  assert.deepEqual([store.handover.page(ALL).pairs.length, store.handover.changes(ALL, first).pairs.length], [400, 400])
  assert.deepEqual(store.handover.changes({ start: utf8('z'), end: EMPTY }, first), {
    pairs: [],
    next: { main: 42, sub: 0 },
  })
  const past = (key: string, rangeEnd: Uint8Array): readonly string[] => {
    const cursor = store.read({ ...HISTORY, key: utf8(key), rangeEnd })
    while (!cursor.step(1_000));
    const result = cursor.result()
    const answer = result.ok ? HISTORY_RESPONSE.decode(result.value.body) : result
    return answer.ok ? answer.value.changes.map(({ kv }) => text(kv.key)) : assert.fail()
  }
  assert.equal(past('a', utf8('z')).length, 1_000)
  assert.deepEqual(
    [past('k10001', utf8('k10003')), past('k14099', Uint8Array.of(0))],
    [['k10001', 'k10002'], ['k14099']],
  )
  deleteRange('a', 'z')
  assert.deepEqual(store.handover.page(ALL), { pairs: [], next: utf8('k14000') })
})

test('queue metrics cover a bounded number of queues, repeating jobs and workers', () => {
  const subject = testStore()
  const { store, engine } = subject
  for (const queue of numbered(101, String)) store.apply(taking(queue), engine.writer)
  putMany(
    subject,
    numbered(101, (number) => `10000/next/${number}`),
    '5',
  )
  putMany(subject, [...numbered(1_001, (number) => `10000/workers/${number}`), '10001/workers/a', '10001/workers0'])
  const figures = readQueueMetrics(engine, SPACE, store, 0)
  const workers = ['10000', '10001', '10002'].map((queue) => countWorkers(engine, SPACE, store, queue))
  assert.deepEqual([figures.length, figures[0]?.ticks.length, workers], [100, 100, [1_000, 1, 0]])
})

test('each key change consumes slice budget, which bounds the changes per turn', () => {
  const subject = testStore(undefined, [7n])
  const keys = numbered(20, String)
  for (const operations of [
    keys.map((key) => putOp(key, '')),
    keys.map((key) => deleteOp(key)),
    [deleteOp('1', '2')],
  ]) {
    putMany(subject, keys)
    const slice = { writer: subject.engine.writer, left: 1_000 }
    assert.ok(subject.store.applySlice({ type: 'txn', request: txnRequest([], operations) }, slice)?.ok)
    assert.ok(slice.left <= 800 && slice.left >= 700, `${slice.left} steps are left`)
  }
})

test('keys dropped by a split are counted once, despite tombstones and old versions', () => {
  const { store, engine, put, deleteRange } = testStore()
  for (const key of ['a', 'b', 'b', 'c', 'z']) put(key, '')
  deleteRange('c')
  store.handover.discard({ start: utf8('b'), end: utf8('d') }, store.revision, engine.writer)
  const counts: (number | undefined)[] = []
  for (let isDone = false; !isDone; counts.push(store.keyCount))
    isDone = store.handover.removeDiscarded(1, engine.writer)
  assert.deepEqual(counts, [2, 2, 2, 2])
})

test('matching a key does not examine watchers of other prefixes', () => {
  const group = new WatchGroup<{ readonly range: { readonly key: Uint8Array; readonly rangeEnd: Uint8Array } }>()
  let looks = 0
  const counted = (name: string): Uint8Array =>
    new Proxy(utf8(name), { get: (bytes, part) => (looks++, Reflect.get(bytes, part)) })
  for (const name of numbered(100, String))
    group.add({ range: { key: utf8(`${name}/`), rangeEnd: counted(`${name}0`) } })
  looks = 0
  let matched = 0
  group.match(utf8('10050/a'), () => matched++)
  assert.deepEqual([matched, looks], [1, 0])
})

test('record kinds keep the numbers that released versions wrote', () => {
  const kinds = Array.from({ length: 17 }, (_, i) => recordKindOf(Uint8Array.of(0x10, 0, 0, i + 1)))
  assert.equal(
    kinds.join(' '),
    'meta replica revision version lease attached leases queue ready time user holder index entry stamps table ',
  )
  assert.deepEqual(newestKey(spaceId(258), utf8('a\0')), Uint8Array.of(0x10, 1, 2, 4, 0x61, 0, 0xff, 0, 1))
})
