/** What a tenant's hand-made requests can learn, and what a split does to the indexes of a store. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { txnRequest } from '../../../../test/support/mvcc-requests.ts'
import { EMPTY, fromLatin1, text, utf8, type Result } from '../../../platform/base/index.ts'
import { COMPARE_RESULT, COMPARE_TARGET, TXN_RESPONSE, type RequestOp } from '../../../protocol/etcd/index.ts'
import type { EntryInterval, IndexResponse } from '../../../protocol/wire/index.ts'
import {
  ALL_ENTRIES,
  encodeRecord,
  headOfPartition,
  INDEX_COMPARE,
  INDEX_COUNT_GUARD,
  INDEX_RECORD,
  INDEX_RESPONSE,
  INDEX_SEARCH_COMPARE,
  indexedKeys,
  layoutOfIndex,
  markersOf,
  successor,
} from '../../../protocol/wire/index.ts'
import type { RangeCursor } from '../index.ts'
import { IndexedReplica } from './replica.testkit.ts'

const SHARED = { prefix: EMPTY, fields: ['[each 1]t/', 'n'] }
const PLAIN = { prefix: EMPTY, fields: ['n'] }
const MOVED = { start: utf8('m/'), end: EMPTY }

const put = (key: string, value: unknown): RequestOp => ({
  type: 'put',
  put: {
    key: utf8(key),
    value: utf8(JSON.stringify(value)),
    lease: 0n,
    prevKv: false,
    ignoreValue: false,
    ignoreLease: false,
  },
})

const entriesOf = (partition: string): EntryInterval => ({
  from: headOfPartition(partition),
  to: successor(headOfPartition(partition)),
})

function open(
  { store, definition }: IndexedReplica,
  prefix: string,
  { from, to }: EntryInterval,
  changes: { readonly revision?: number; readonly rangeEnd?: Uint8Array } = {},
): RangeCursor {
  const shape = {
    limit: 10,
    reverse: false,
    revision: 0,
    withCount: true,
    withIncomplete: true,
    terms: [],
  }
  const interval = { from: fromLatin1(from), to: fromLatin1(to) }
  const keys = indexedKeys(utf8(prefix))
  return store.read({ indexCall: 'query', ...definition, ...keys, ...interval, ...shape, ...changes })
}

/** Whether a commit succeeds whose compare has the keys of the tenant `b/`. */
function holdsForB(replica: IndexedReplica, index: Uint8Array): boolean {
  const never = {
    result: COMPARE_RESULT.less,
    target: COMPARE_TARGET.mod,
    operand: { type: 'mod', revision: 0 },
  } as const
  const request = txnRequest([{ ...never, ...indexedKeys(utf8('b/t/')), index }], [])
  const response = TXN_RESPONSE.decode(replica.apply({ type: 'txn', request }) ?? assert.fail())
  return response.ok && response.value.succeeded
}

function finish(cursor: RangeCursor): Result<IndexResponse> {
  while (!cursor.step(100));
  const result = cursor.result()
  return result.ok ? INDEX_RESPONSE.decode(result.value.body) : result
}

function query(replica: IndexedReplica, prefix: string, interval: EntryInterval): IndexResponse {
  const response = finish(open(replica, prefix, interval))
  return response.ok ? response.value : assert.fail(response.error.message)
}

function problemOf({ store }: IndexedReplica): string | undefined {
  const work = store.checkIndexes()
  for (;;) {
    const { done, value } = work.next()
    if (done === true) return value
  }
}

/** Copies the moved keys, and returns the number of steps. */
function transfer(parent: IndexedReplica, child: IndexedReplica): number {
  const { writer } = child.engine
  let steps = 0
  for (let start: Uint8Array | undefined = MOVED.start; start !== undefined; steps++) {
    const page = parent.store.handover.page({ ...MOVED, start })
    child.store.handover.inherit(parent.store.handover.indexes(), writer)
    child.store.handover.take(page.pairs, writer)
    start = page.next
  }
  child.store.handover.open(parent.store.revision, writer)
  return steps
}

test('a tenant’s request cannot reach the entries of another', () => {
  const replica = new IndexedReplica(SHARED)
  replica.write([put('a/t/secret', {}), put('b/t/1', { n: 1 }), put('c/t/secret', { n: 1 })])
  replica.settle('create')
  const own = query(replica, 'b/t/', entriesOf('b/'))
  assert.deepEqual([own.kvs.map(({ key }) => text(key)), own.count, own.incomplete], [['b/t/1'], 1, []])
  assert.equal(query(replica, 'a/t/', entriesOf('a/')).incomplete.length, 1)
  const { from, to } = entriesOf('b/')
  const foreign = [entriesOf('c/'), ALL_ENTRIES, markersOf(0), { from, to: '\xff' }, { from: '', to }]
  for (const interval of foreign) assert.equal(finish(open(replica, 'b/t/', interval)).ok, false)
  // Permission for some of a partition's keys is none for the partition.
  assert.equal(finish(open(replica, 'b/t/1', entriesOf('b/'))).ok, false)
  assert.equal(finish(open(replica, 'b/t/', entriesOf('b/'), { rangeEnd: utf8('b/t/0') })).ok, false)

  const holds = (interval: EntryInterval): boolean =>
    holdsForB(replica, INDEX_COMPARE.encode({ definition: SHARED, ...interval, count: 1, revision: undefined }))
  assert.deepEqual([holds(entriesOf('b/')), holds(entriesOf('c/'))], [true, false])
})

test('a guard of an empty interval does not show whether another tenant has written', () => {
  const replica = new IndexedReplica(SHARED)
  replica.settle('create')
  const guard = { definition: SHARED, from: headOfPartition('c/'), to: '', revision: replica.store.revision }
  const outcomes = (): readonly boolean[] =>
    [0, 1].map((count) => holdsForB(replica, INDEX_COUNT_GUARD.encode({ ...guard, count })))
  assert.deepEqual(outcomes(), [true, true])
  replica.write([put('c/t/secret', { n: 1 })])
  assert.deepEqual(outcomes(), [true, true])
})

test('a tenant’s guard does not show which values another tenant has written', () => {
  const replica = new IndexedReplica(SHARED)
  replica.settle('create')
  const { revision } = replica.store
  replica.write(Array.from({ length: 500 }, (_, n) => put(`c/t/${n}`, { n })))
  // The count is wrong, so only a stamp can make it hold.
  const isStampOlder = (interval: EntryInterval): boolean =>
    holdsForB(replica, INDEX_COUNT_GUARD.encode({ definition: SHARED, ...interval, revision, count: 10_001 }))
  for (let n = 0; n < 50; n++) {
    const from = encodeRecord(layoutOfIndex(SHARED), 'b/t/', { n }).head
    assert.equal(isStampOlder({ from, to: successor(from) }), true)
  }
  assert.equal(isStampOlder(entriesOf('b/')), true)
  replica.write([put('b/t/1', { n: 1 })])
  assert.equal(isStampOlder(entriesOf('b/')), false)
  replica.restart()
  assert.equal(isStampOlder(entriesOf('b/')), false)
})

test('a tenant’s stamps tell moves from new members, and ignore a write that is rolled back', () => {
  const replica = new IndexedReplica(SHARED)
  replica.settle('create')
  replica.write([put('b/t/1', { n: 1 })])
  const { revision } = replica.store
  assert.equal(replica.write([put('b/t/2', { n: 3 }), { type: 'none' }]), false)
  replica.write([put('b/t/1', { n: 2 })])
  const unchanged = [undefined, 1, 2, 3].map((n) => {
    const from = n === undefined ? headOfPartition('b/') : encodeRecord(layoutOfIndex(SHARED), 'b/t/', { n }).head
    const guard = { definition: SHARED, from, to: successor(from), revision, count: 10_001 }
    return holdsForB(replica, INDEX_COUNT_GUARD.encode(guard))
  })
  assert.deepEqual(unchanged, [true, false, false, true])
  const acrossTenants = { definition: SHARED, ...ALL_ENTRIES, revision, count: 10_001 }
  assert.equal(replica.holds(INDEX_COUNT_GUARD.encode(acrossTenants)), false)
})

test('a tenant’s query at an earlier revision reads no other tenant’s changed records', () => {
  const replica = new IndexedReplica(SHARED)
  replica.write([put('b/t/1', { n: 1 }), put('b/t/2', {})])
  replica.settle('create')
  const others = ['a/t/1', 'b/u/1', 'c/t/1']
  for (const key of others) replica.write([put(key, { n: 1, text: 'x'.repeat(1_100_000) })])
  const { revision } = replica.store
  for (const key of [...others, 'b/t/1', 'b/t/2', 'b/t/3']) replica.write([put(key, { n: 2 })])
  const keysIn = (interval: EntryInterval): string => {
    const cursor = open(replica, 'b/t/', interval, { revision })
    // A step ends once it has parsed a megabyte of changed records.
    assert.equal(cursor.step(100), true)
    const response = finish(cursor)
    return response.ok ? response.value.kvs.map(({ key }) => text(key)).join() : response.error.message
  }
  assert.equal(keysIn(entriesOf('b/')), 'b/t/2,b/t/1')
  assert.equal(keysIn(markersOf(0, headOfPartition('b/'))), 'b/t/2')
})

test('a plain index ignores the compare of a search, as 0.10.0 does', () => {
  const replica = new IndexedReplica(PLAIN)
  replica.settle('create')
  const compare = { definition: PLAIN, ...ALL_ENTRIES, count: 0, revision: replica.store.revision }
  assert.equal(replica.holds(INDEX_COMPARE.encode(compare)), true)
  assert.equal(replica.holds(INDEX_SEARCH_COMPARE.encode({ ...compare, terms: [], isCount: false })), false)
})

test('the progress of a build shows a tenant no other key', () => {
  const replica = new IndexedReplica(SHARED)
  for (let n = 0; n < 600; n++) replica.write([put(`a/t/${n}`, { n })])
  replica.change('create')
  replica.change('step')
  const record = INDEX_RECORD.decode(query(replica, 'b/t/', entriesOf('b/')).indexes[0] ?? EMPTY)
  assert.ok(record.ok)
  assert.deepEqual(
    [record.value.phase, record.value.entryCount],
    [{ type: 'building', nextKey: '', scannedKeys: 0 }, 0],
  )
})

test('a parent hides and trims the moved entries, and counts its odd records again', () => {
  const parent = new IndexedReplica(PLAIN)
  for (let n = 0; n < 1_200; n++) parent.write([put(`a/${n}`, { n }), put(`z/${n}`, { n })])
  parent.write([put('a/odd', { n: {} }), put('z/odd', { n: 'long'.repeat(500) }), put('z/unreadable', 1)])
  parent.settle('create', 'upgrade')
  const running = open(parent, '', ALL_ENTRIES)
  assert.equal(running.step(1), false)
  parent.store.handover.give(MOVED.start, parent.engine.writer)
  assert.equal(query(parent, 'a/', ALL_ENTRIES).count, 1_201)
  parent.change('step')
  assert.equal(problemOf(parent), undefined)
  const overtaken = finish(running)
  assert.equal(overtaken.ok || overtaken.error.code, 'part-moved')
  parent.restart()
  parent.store.handover.resumeEnd(MOVED.start)
  const { entryCount, totals } = parent.settle()
  assert.deepEqual([entryCount, totals?.oddCount, totals?.unreadableCount, problemOf(parent)], [1_201, 1, 0, undefined])
})

test('a build that has passed the new end is complete', () => {
  const parent = new IndexedReplica(PLAIN)
  for (let n = 0; n < 400; n++) parent.write([put(`a/${n}`, { n }), put(`z/${n}`, { n })])
  parent.change('create')
  parent.change('step')
  parent.store.handover.give(MOVED.start, parent.engine.writer)
  assert.equal(parent.settle().entryCount, 400)
})

test('a child indexes what it takes in bounded steps, and trusts no stamp before it opens', () => {
  const definition = { prefix: EMPTY, fields: ['tags[]'] }
  const [parent, child] = [new IndexedReplica(definition), new IndexedReplica(definition)]
  const tags = Array.from({ length: 200 }, (_, n) => n)
  for (let n = 0; n < 30; n++) parent.write([put(`z/${n}`, { tags })])
  parent.settle('create', 'upgrade')
  assert.equal(transfer(parent, child), 3)
  const [index] = child.store.indexes()
  assert.deepEqual([index?.phase.type, index?.entryCount, problemOf(child)], ['ready', 6_000, undefined])
  const stale = { definition, ...ALL_ENTRIES, count: 0, revision: parent.store.revision - 1 }
  assert.equal(child.holds(INDEX_COUNT_GUARD.encode(stale)), false)
})

test('a child builds an index that arrives after its first keys', () => {
  const [parent, child] = [new IndexedReplica(PLAIN), new IndexedReplica(PLAIN)]
  parent.write([put('z/1', { n: 1 })])
  child.store.handover.take(parent.store.handover.page(MOVED).pairs, child.engine.writer)
  parent.settle('create')
  transfer(parent, child)
  assert.equal(child.settle().entryCount, 1)
})

test('a child follows a drop and a new build during the split', () => {
  const [parent, child] = [new IndexedReplica(PLAIN), new IndexedReplica(PLAIN)]
  parent.write([put('z/1', { n: 1 })])
  for (const change of ['create', 'drop'] as const) {
    parent.settle(change)
    child.store.handover.inherit(parent.store.handover.indexes(), child.engine.writer)
  }
  assert.equal(child.settle().phase.type, 'dropped')
  parent.settle('build')
  transfer(parent, child)
  const { phase, entryCount } = child.settle()
  assert.deepEqual([phase.type, entryCount], ['ready', 1])
})
