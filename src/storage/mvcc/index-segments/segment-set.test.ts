/** The invariants of segments, one at a time. model.long.test.ts tries them together. */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { test } from 'node:test'
import { deleteOp, putOp } from '../../../../test/support/mvcc-requests.ts'
import { EMPTY, fromLatin1, latin1, spaceId, utf8 } from '../../../platform/base/index.ts'
import { encodeField, INDEX_COUNT_GUARD, INDEX_RESPONSE, INDEX_SEARCH_COMPARE } from '../../../protocol/wire/index.ts'
import { ALL_ENTRIES, indexedKeys, prefixTerm, successor, wordElement } from '../../../protocol/wire/index.ts'
import { CacheBudget, SharedReads } from '../index.ts'
import { IndexedReplica } from '../indexes/replica.testkit.ts'
import { SEGMENT_LIMITS, type SegmentLimits } from './limits.ts'
import { EVERY_RECORD, found, isStored, keyOf, numbersOf, numbersUpTo } from './segments.testkit.ts'
import { putText, searching, TEXT_INDEX, TINY_LIMITS } from './segments.testkit.ts'

const isEven = (n: number): boolean => n % 2 === 0
const textOf = (n: number): string => `all ${isEven(n) ? 'even' : 'odd'} only${n}x`

function emptyReplica(segmentLimits: SegmentLimits = TINY_LIMITS, definition = TEXT_INDEX): IndexedReplica {
  const replica = new IndexedReplica(definition, { segmentLimits })
  replica.settleInSegments()
  return replica
}

/** Four segments of ten records, whose merge has not begun. */
function beforeMerge(limits: SegmentLimits = { ...TINY_LIMITS, inlineBytes: 100 }): IndexedReplica {
  const replica = emptyReplica({ ...limits, stepWork: 1 })
  for (const first of [0, 10, 20, 30])
    replica.writeAtOnce(numbersUpTo(10).map((n) => putText(first + n, textOf(first + n))))
  assert.ok(replica.store.indexMaintenance.hasWork())
  return replica
}

const mergeStep = ({ store, engine }: IndexedReplica): boolean => store.indexMaintenance.step(engine.writer)

test('the bytes of segments are frozen', () => {
  const replica = emptyReplica(SEGMENT_LIMITS)
  replica.writeAtOnce(numbersUpTo(300).map((n) => putText(n, `${textOf(n)} few${n % 40}`)))
  replica.writeAtOnce(numbersUpTo(40).map((n) => deleteOp(keyOf(n))))
  replica.writeAtOnce([putText(50, 'changed'), putOp('d/long', JSON.stringify({ rank: 'x'.repeat(2_000) }))])
  const hash = createHash('sha256')
  for (const key of replica.entries()) hash.update(key).update(replica.engine.get(key) ?? EMPTY)
  assert.equal(hash.digest('hex'), '742f235aa6cc25966e6891d2bb02de92ee22cd4514886531dea0e1dfe197ee4b')
  const { entryCount, sizeBytes } = replica.store.indexes()[0] ?? assert.fail()
  assert.deepEqual([entryCount, sizeBytes], [261, 6_571])
})

test('a crash after any batch loses no entry, and only forgets a merge', () => {
  const replica = beforeMerge()
  mergeStep(replica)
  replica.write([deleteOp(keyOf(0)), putText(40, 'even')])
  replica.restart()
  assert.deepEqual(found(replica, 'even'), numbersUpTo(41).filter(isEven).slice(1))
  assert.equal(replica.problem(), undefined)
})

test('an entry that dies during a merge stays dead, and one that a rollback revives is alive', () => {
  const replica = beforeMerge()
  const gone = new Set<number>()
  for (let steps = 0; !mergeStep(replica); steps++) {
    if (steps % 20 !== 19 || gone.size === 8) continue
    replica.write([deleteOp(keyOf(5 * gone.size))])
    gone.add(5 * gone.size)
    assert.equal(replica.write([deleteOp(keyOf(gone.size * 5 - 1)), { type: 'none' }]), false)
  }
  assert.ok(gone.size > 1)
  assert.deepEqual(
    found(replica, 'all'),
    numbersUpTo(40).filter((n) => !gone.has(n)),
  )
  assert.equal(replica.problem(), undefined)
})

test('a removal finds the entry that was added again, and not its dead twin', () => {
  const replica = beforeMerge()
  replica.write([putText(1, 'twin')])
  replica.write([deleteOp(keyOf(1))])
  assert.deepEqual([found(replica, 'twin'), replica.problem()], [[], undefined])
})

test('a search continues while a write renumbers the inline segment', () => {
  const replica = emptyReplica(SEGMENT_LIMITS)
  replica.write(
    numbersUpTo(13)
      .slice(1)
      .map((n) => putText(n, textOf(n))),
  )
  const cursor = searching(replica, 'even')
  assert.equal(cursor.step(2), false)
  replica.write([putText(0, 'first')])
  assert.deepEqual(numbersOf(cursor), [2, 4, 6, 8, 10, 12])
})

test('a search continues across a merge', () => {
  const replica = beforeMerge({ ...TINY_LIMITS, inlineBytes: 150 })
  replica.write([putText(61, 'even')])
  for (let stepsBefore = 0; stepsBefore < 60; stepsBefore += 12) {
    const cursor = searching(replica, 'even')
    for (let left = stepsBefore; left > 0 && !cursor.step(2); left--);
    replica.write([putText(62, stepsBefore % 24 === 0 ? 'other' : 'another')])
    if (stepsBefore === 24) replica.maintain()
    assert.deepEqual(numbersOf(cursor), [...numbersUpTo(40).filter(isEven), 61])
  }
})

test('a commit counts rightly while a merge replaces its segments', () => {
  const replica = beforeMerge()
  const read = { definition: TEXT_INDEX, ...EVERY_RECORD, count: 40, revision: 1, isCount: true }
  const guard = INDEX_SEARCH_COMPARE.encode({ ...read, terms: [prefixTerm('only')] })
  const commit = replica.comparing([guard], indexedKeys(TEXT_INDEX.prefix))
  let pauses = 0
  const merge = (): boolean => {
    pauses++
    replica.maintain()
    return false
  }
  assert.equal(replica.succeeds(commit, merge, 1), true)
  assert.ok(pauses > 1)
})

test('the searches of a commit have no limit of reads, which would depend on segments', () => {
  const replica = emptyReplica({ ...SEGMENT_LIMITS, stepWork: 1 })
  replica.writeAtOnce(numbersUpTo(120).map((n) => putText(n, `w${n}`)))
  const { revision } = replica.store
  const terms = [prefixTerm('w'), prefixTerm('w7')]
  const read = { definition: TEXT_INDEX, ...EVERY_RECORD, count: 11, revision, terms, isCount: false }
  assert.equal(replica.holds(...numbersUpTo(180).map(() => INDEX_SEARCH_COMPARE.encode(read))), true)
})

test('a count of any size holds while it is true, and is corrected for odd records', () => {
  const definition = { prefix: utf8('d/'), fields: ['tags[]', 'note'] }
  const replica = emptyReplica(SEGMENT_LIMITS, definition)
  const put = (n: number, tags: readonly unknown[], note: unknown = n) =>
    putOp(keyOf(n), JSON.stringify({ tags, note }))
  replica.writeAtOnce(numbersUpTo(11).map((n) => put(n, numbersUpTo(1_000))))
  const numbers = { from: encodeField(0) as string, to: successor(encodeField(999) as string) }
  const holds = (count: number): boolean | undefined =>
    replica.holds(INDEX_COUNT_GUARD.encode({ definition, ...numbers, count, revision: 1 }))
  assert.deepEqual([holds(11_000), holds(11_001)], [true, false])
  // Two cut entries, one entry with an object, and an oversized array, which counts once.
  replica.writeAtOnce([put(20, [1, 2], 'x'.repeat(2_000)), put(21, [1], {}), put(22, numbersUpTo(2_001))])
  assert.deepEqual([holds(11_004), holds(11_003)], [true, false])
})

test('a count at an older revision reads only the records that have changed', () => {
  const counted = emptyReplica(SEGMENT_LIMITS)
  counted.writeAtOnce(numbersUpTo(200).map((n) => putText(n, textOf(n))))
  const { revision } = counted.store
  counted.writeAtOnce([deleteOp(keyOf(0)), deleteOp(keyOf(2)), putText(1, 'even'), putText(3, 'odd')])
  const cursor = counted.query(EVERY_RECORD, {
    limit: 0,
    reverse: false,
    withCount: true,
    revision,
    terms: [wordElement('even')],
  })
  assert.ok(cursor.step(1))
  const result = cursor.result()
  const response = result.ok ? INDEX_RESPONSE.decode(result.value.body) : result
  assert.equal(response.ok && response.value.count, 100)
})

test('writers pay for merges, so that a page reads few segments without idle time', (t) => {
  const replica = emptyReplica({ ...SEGMENT_LIMITS, inlineBytes: 100 })
  for (const n of numbersUpTo(400)) replica.write([putText(n, textOf(n))])
  assert.ok(replica.entries().length < 20, `${replica.entries().length} keys`)
  const puts = t.mock.method(replica.engine.writer, 'put')
  replica.write([putOp(keyOf(7), JSON.stringify({ text: textOf(7), rank: 18, other: 1 }))])
  assert.equal(puts.mock.callCount(), 3, 'the versions and the revision, for a write that changes no indexed field')
})

test('a local reader never mistakes a new segment for one that it has cached', () => {
  const replica = emptyReplica()
  const published = { revision: 0, compactedRevision: -1, isWhole: true, indexVersion: 0 }
  const reads = new SharedReads(replica.engine, spaceId(1), published, new CacheBudget(0))
  const request = replica.requestOf(EVERY_RECORD, { limit: 9, reverse: false, withCount: false, revision: 0 })
  for (const first of [0, 40]) {
    const numbers = numbersUpTo(5).map((n) => first + n)
    replica.writeAtOnce(numbers.map((n) => putText(n, `${textOf(n)} ${'more '.repeat(first)}`)))
    published.revision = replica.store.revision
    const answer = reads.read(request)
    assert.ok(typeof answer === 'object')
    const response = INDEX_RESPONSE.decode(answer.body)
    assert.deepEqual(response.ok && response.value.kvs.map(({ key }) => latin1(key)).toSorted(), numbers.map(keyOf))
    replica.writeAtOnce(numbers.map((n) => deleteOp(keyOf(n))))
  }
})

test('a purge leaves nothing of a deleted record, even in a merge that has begun', () => {
  const replica = beforeMerge({ ...TINY_LIMITS, inlineBytes: 150, pageBytes: 4_000 })
  replica.write([putText(3, 'zebra')])
  replica.write([putText(61, 'quartz'), putText(62, 'kept')])
  for (let left = 12; left > 0; left--) mergeStep(replica)
  replica.write([deleteOp(keyOf(4)), deleteOp(keyOf(61))])
  assert.deepEqual([isStored(replica, '004'), isStored(replica, 'quartz')], [true, false])
  const { indexMaintenance, revision } = replica.store
  indexMaintenance.beginPurge()
  assert.ok(indexMaintenance.purgedRevision() < revision)
  while (indexMaintenance.isPurging()) mergeStep(replica)
  replica.maintain()
  assert.deepEqual([isStored(replica, '004'), indexMaintenance.purgedRevision()], [false, revision])
  assert.equal(replica.problem(), undefined)
})

test('the check finds a wrong word in a segment', () => {
  const replica = emptyReplica(SEGMENT_LIMITS)
  replica.writeAtOnce(numbersUpTo(200).map((n) => putText(n, `${textOf(n)} zebra`)))
  assert.equal(replica.problem(), undefined)
  for (const key of replica.entries())
    replica.engine.writer.put(key, fromLatin1(latin1(replica.engine.get(key) ?? EMPTY).replace('ebra', 'ebrb')))
  replica.restart()
  assert.match(replica.problem() ?? '', /has wrong words/)
})

test('a read finds the entries of more groups than it lists at once, in both directions', () => {
  const replica = emptyReplica(SEGMENT_LIMITS, { prefix: utf8('d/'), fields: ['rank', '[words][v2]text'] })
  replica.writeAtOnce(numbersUpTo(40).map((n) => putOp(keyOf(n), JSON.stringify({ rank: n, text: 'all' }))))
  for (const reverse of [false, true]) {
    const cursor = replica.query(ALL_ENTRIES, { limit: 99, reverse, withCount: false, revision: 0 })
    // A large step asks for all entries in one read.
    assert.ok(cursor.step(1_000))
    assert.deepEqual(numbersOf(cursor), numbersUpTo(40))
  }
})

test('an index without records keeps only its last id: no page, dead bitmap or key of an indirect entry', () => {
  const replica = beforeMerge()
  replica.write([putOp(keyOf(40), JSON.stringify({ rank: 'x'.repeat(2_000) }))])
  for (const n of numbersUpTo(41)) replica.write([deleteOp(keyOf(n))])
  replica.maintain()
  assert.equal(replica.entries().length, 1)
})

test('a merge sorts the postings of a rare word from segments that interleave', () => {
  const replica = emptyReplica({ ...TINY_LIMITS, inlineBytes: 100 })
  for (const part of [3, 2, 1, 0]) {
    const numbers = numbersUpTo(40).map((n) => 4 * n + part)
    replica.writeAtOnce(numbers.map((n) => putText(n, n % 13 === 0 ? 'rare' : 'usual')))
  }
  replica.maintain()
  assert.deepEqual(
    found(replica, 'rare'),
    numbersUpTo(13).map((n) => 13 * n),
  )
})

test('a local reader loads a dead bitmap again once the writer has rewritten it', () => {
  const replica = emptyReplica()
  replica.writeAtOnce(numbersUpTo(30).map((n) => putText(n, textOf(n))))
  const published = { revision: 0, compactedRevision: -1, isWhole: true, indexVersion: 0 }
  const reads = new SharedReads(replica.engine, spaceId(1), published, new CacheBudget(0))
  const request = replica.requestOf(EVERY_RECORD, { limit: 0, reverse: false, withCount: true, revision: 0 })
  const countAfterDeleting = (numbers: readonly number[]): number | undefined => {
    replica.writeAtOnce(numbers.map((n) => deleteOp(keyOf(n))))
    published.revision = replica.store.revision
    const answer = reads.read(request)
    assert.ok(typeof answer === 'object')
    const response = INDEX_RESPONSE.decode(answer.body)
    return response.ok ? response.value.count : undefined
  }
  assert.deepEqual([countAfterDeleting([0]), countAfterDeleting([1, 2, 3])], [29, 26])
})

test('a search for a prefix never tokenizes a large record', (t) => {
  const replica = emptyReplica({ ...SEGMENT_LIMITS, stepWork: 100 })
  const large =
    numbersUpTo(100)
      .map((n) => `w${n}`)
      .join(' ') + ' '.repeat(40_000)
  replica.writeAtOnce([putText(0, 'wide'), putText(1, large), putText(2, 'other'), putText(3, 'west')])
  const parse = t.mock.method(JSON, 'parse')
  const shape = { limit: 9, reverse: false, withCount: false, revision: 0, terms: [prefixTerm('w')] }
  assert.deepEqual(numbersOf(replica.query(EVERY_RECORD, shape)), [0, 1, 3])
  const lengths = parse.mock.calls.map(({ arguments: [json] }) => json.length)
  assert.ok(lengths.length > 0 && Math.max(...lengths) < large.length, lengths.join())
})
