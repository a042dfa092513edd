/** The conversion of legacy entries into segments, beside writes, crashes, readers and splits. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deleteOp } from '../../../../test/support/mvcc-requests.ts'
import { utf8 } from '../../../platform/base/index.ts'
import { INDEX_RECORD, STORED_INDEX, type StoredIndex } from '../../../protocol/wire/index.ts'
import { isSegmented, unbuiltIndexRecord } from '../index.ts'
import { IndexedReplica } from './replica.testkit.ts'
import { found, keyOf, numbersOf, numbersUpTo, putText } from '../index-segments/segments.testkit.ts'
import { searching, TEXT_INDEX, TINY_LIMITS } from '../index-segments/segments.testkit.ts'

const indexOf = ({ store }: IndexedReplica): StoredIndex => store.indexes()[0] ?? assert.fail()
/** The keys of segments have 0xff after the index's id. */
const countLegacyKeys = (replica: IndexedReplica): number => replica.entries().filter((key) => key[8] !== 0xff).length

function legacyReplica(count: number): IndexedReplica {
  const replica = new IndexedReplica(TEXT_INDEX, { segmentLimits: TINY_LIMITS })
  replica.write(numbersUpTo(count).map((n) => putText(n, `old w${n}`)))
  replica.settle('build')
  return replica
}

test('an index answers while it is converted, follows writes on both sides of the cursor, and sheds its legacy entries', () => {
  const replica = legacyReplica(40)
  replica.change('convert')
  assert.equal(indexOf(replica).segments?.conversion?.nextKey, keyOf(15))
  replica.write([putText(14, 'new'), putText(15, 'new'), deleteOp(keyOf(0)), deleteOp(keyOf(39))])
  replica.restart()
  replica.maintain()
  assert.deepEqual(found(replica, 'new'), [14, 15])
  assert.equal(replica.settleInSegments().entryCount, 38)
  assert.ok(countLegacyKeys(replica) > 0)
  replica.restart()
  replica.maintain()
  assert.deepEqual([found(replica, 'new'), found(replica, 'old').length, countLegacyKeys(replica)], [[14, 15], 36, 0])
  replica.write([deleteOp(keyOf(15))])
  assert.equal(replica.problem(), undefined)
})

test('a search continues across the switch, after which the legacy entries are gone', () => {
  const replica = legacyReplica(60)
  const cursor = searching(replica, 'old')
  assert.equal(cursor.step(2), false)
  replica.settleInSegments()
  replica.maintain()
  assert.deepEqual(numbersOf(cursor), numbersUpTo(60))
})

test('a legacy index keeps its limit of words, and segments have every word', () => {
  const replica = new IndexedReplica(TEXT_INDEX)
  const parts = numbersUpTo(6_100).map((n) => 100_000 + n)
  replica.write([putText(1, parts.join('; ')), putText(2, `${' '.repeat(200_000)}late`)])
  replica.settle('build')
  const search = (): number[][] => ['100000', '106099', 'late'].map((word) => found(replica, word))
  assert.deepEqual(search(), [[1], [], []])
  replica.settleInSegments()
  assert.deepEqual(search(), [[1], [1], [2]])
})

test('a conversion waits for room, and a drop or a split starts it again', () => {
  const waiting = legacyReplica(20)
  waiting.apply({ type: 'index', request: { type: 'convert', definition: TEXT_INDEX, hasRoom: false } })
  assert.deepEqual([indexOf(waiting).segments, indexOf(waiting).phase.type], [undefined, 'ready'])
  waiting.change('convert')
  waiting.settle('drop')
  waiting.maintain()
  assert.deepEqual(waiting.entries(), [])

  const parent = legacyReplica(40)
  for (const _step of [1, 2]) parent.change('convert')
  parent.store.handover.give(utf8(keyOf(10)), parent.engine.writer)
  assert.equal(parent.settleInSegments().entryCount, 10)
  assert.equal(parent.problem(), undefined)
})

test('a child shard inherits segments, and a backup knows nothing of them', () => {
  const parent = legacyReplica(5)
  parent.settleInSegments()
  const child = new IndexedReplica(TEXT_INDEX)
  child.store.handover.inherit(parent.store.handover.indexes(), child.engine.writer)
  child.store.handover.take(
    parent.store.handover.page({ start: utf8(keyOf(3)), end: utf8('') }).pairs,
    child.engine.writer,
  )
  child.store.handover.open(parent.store.revision, child.engine.writer)
  assert.deepEqual([isSegmented(indexOf(child)), found(child, 'old'), countLegacyKeys(child)], [true, [3, 4], 0])
  const backedUp = INDEX_RECORD.decode(unbuiltIndexRecord(STORED_INDEX.encode(indexOf(parent))))
  assert.equal(backedUp.ok && backedUp.value.phase.type, 'building')
})
