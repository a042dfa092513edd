/** Each invariant of `table-cache.ts`, and the budget. `model.long.test.ts` combines them at random. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ok, text } from '../../../platform/base/index.ts'
import { encodeComparable, SELECT_RESPONSE, type Select } from '../../../protocol/wire/index.ts'
import type { EngineReader } from '../../engine/index.ts'
import { CacheBudget, SharedReads, type RangeCursor } from '../index.ts'
import type { SelectRead } from '../tables/select-cursor.ts'
import { IDLE_PERIODS } from './cache-budget.ts'
import { CachedReplica, changeOf, outcomeOf, requestOf, SPACE } from './cached-replica.testkit.ts'
import { canonicalAnswer } from './cross-check.ts'
import { VECTOR_SLOTS } from './selection.ts'

const sumOf = (field: string, by: readonly string[] = []): Partial<Select> => ({
  goal: { type: 'groups', by, sum: [field], min: [], max: [] },
})
const SUM = requestOf(sumOf('v'))
const ofKind = (kind: string): SelectRead =>
  requestOf({ ...sumOf('v'), conditions: [{ type: 'values', field: 'kind', values: [encodeComparable(kind)] }] })

function filled(count: number, limitBytes?: number): CachedReplica {
  const replica = new CachedReplica(limitBytes)
  replica.fill(count, (n) => ({ kind: n % 5 === 0 ? 'x' : n < 25 ? 'rare' : 'y', n, v: n, text: `text ${n}` }))
  return replica
}

/** Opens a query. The returned function finishes it, and compares its answer with that of the records at the start. */
function begin(replica: CachedReplica, request: SelectRead): { cursor: RangeCursor; finish: () => void } {
  const expected = canonicalAnswer(replica.uncached(request), false)
  const cursor = replica.store.read(request)
  return { cursor, finish: () => assert.equal(canonicalAnswer(outcomeOf(cursor), false), expected) }
}

/** Checks the answer, and returns whether columns gave it, and how many records it has added to them. */
function ask(replica: CachedReplica, request: SelectRead = SUM): readonly [isHit: boolean, built: number] {
  const { totals } = replica.budget
  const { hits, builtRecords } = totals
  begin(replica, request).finish()
  return [totals.hits > hits, totals.builtRecords - builtRecords]
}

function pass({ budget }: CachedReplica, periods: number): void {
  for (let left = periods; left > 0; left--) budget.endPeriod()
}

test('writes cost the cache nothing, and a query reads only the records that they have changed', () => {
  const replica = filled(100)
  assert.equal(replica.budget.usedBytes, 0)
  assert.deepEqual(
    [ask(replica), ask(replica)],
    [
      [true, 100],
      [true, 0],
    ],
  )
  replica.write([changeOf('~a/~t/10001', { v: 0.5 }), changeOf('~a/~t/10002', undefined), changeOf('~a/~t/', { v: 7 })])
  replica.write([changeOf('~a/~u/1', { v: 1 }), changeOf('~b/~t/1', { v: 1 }), changeOf('~a/~t/10001', { v: 3 })])
  assert.deepEqual(ask(replica), [true, 3])
})

test('a query survives the eviction of its table in any time slice', () => {
  const replica = filled(300)
  const request = requestOf(sumOf('v', ['n']))
  for (let slices = 1, isDone = false; !isDone; slices++) {
    const { cursor, finish } = begin(replica, request)
    for (let left = slices; left > 0; left--) isDone = cursor.step(100)
    pass(replica, IDLE_PERIODS + 1)
    assert.equal(replica.budget.usedBytes, 0)
    finish()
    pass(replica, IDLE_PERIODS + 1)
  }
})

test('a query keeps its revision while later ones append, and one before the build reads records', () => {
  const replica = filled(100)
  const beforeBuild = replica.store.revision
  replica.write([changeOf('~a/~t/10003', { v: 1_000 })])
  ask(replica)
  const { finish } = begin(replica, SUM)
  replica.write([changeOf('~a/~t/10001', { v: 2_000 }), changeOf('~a/~t/new', { v: 4_000 })])
  assert.deepEqual(ask(replica), [true, 2])
  finish()
  assert.equal(replica.budget.totals.misses, 0)
  assert.deepEqual(ask(replica, { ...SUM, revision: beforeBuild }), [false, 0])
})

test('no table is built at a revision that the feed has passed', () => {
  const replica = filled(20)
  replica.fill(20, (v) => ({ v }), 'b')
  const { revision } = replica.store
  replica.write([changeOf('~b/~t/10001', { v: 1_000 })])
  ask(replica)
  assert.deepEqual(ask(replica, requestOf(sumOf('v'), '~b/~t/', revision)), [false, 0])
  assert.deepEqual(ask(replica, requestOf(sumOf('v'), '~b/~t/')), [true, 20])
})

test('a compaction past the feed empties the cache, and an earlier one does not', () => {
  const replica = filled(20)
  ask(replica)
  replica.write([changeOf('~a/~t/10001', undefined)])
  replica.write([changeOf('other', {})])
  replica.compact()
  assert.deepEqual(ask(replica), [true, 19])
  replica.write([changeOf('~a/~t/10002', { v: 100 })])
  replica.write([changeOf('~a/~t/10002', { v: 200 })])
  ask(replica, requestOf(sumOf('v'), '~b/~t/'))
  replica.compact()
  assert.deepEqual(ask(replica), [true, 2])
})

test('a build starts again if its revision is compacted', () => {
  const replica = filled(300)
  replica.store.read(SUM).step(50)
  replica.write([changeOf('~a/~t/10200', undefined)])
  ask(replica, requestOf(sumOf('v'), '~b/~t/'))
  replica.compact()
  assert.deepEqual(ask(replica), [true, 299])
})

test('any query continues a build, and one with an index builds in proportion to what it has read', () => {
  const replica = filled(500)
  const builtBy = (request: SelectRead, calls: number): readonly number[] =>
    Array.from({ length: calls }, () => ask(replica, request)[1])
  assert.deepEqual(builtBy(ofKind('rare'), 7).map(Math.sign), [0, 1, 1, 1, 1, 0, 0])
  const { builtRecords } = replica.budget.totals
  assert.ok(builtRecords < 400, `${builtRecords} records`)
  assert.deepEqual(ask(replica), [true, 500 - builtRecords])
  assert.deepEqual(ask(replica, ofKind('x')), [true, 0])
})

test('a table with more ended slots than live ones is built again', () => {
  const replica = filled(100)
  ask(replica)
  const sizeBytes = replica.budget.usedBytes
  for (let round = 0; round < 20; round++) {
    replica.fill(30, (n) => ({ v: n + round }))
    ask(replica)
    assert.ok(replica.budget.usedBytes < 4 * sizeBytes, `${replica.budget.usedBytes} bytes after ${sizeBytes}`)
  }
})

test('a value that fails a query sends it to the records, while that record exists', () => {
  const replica = filled(20)
  const deep = requestOf({ conditions: [{ type: 'values', field: 'deep.v', values: [encodeComparable(1)] }] })
  const extremes = requestOf({ goal: { type: 'groups', by: [], sum: [], min: ['v'], max: [] } })
  for (const [request, value] of [
    [SUM, { v: 'text' }],
    [SUM, { v: [1] }],
    [SUM, 'no record'],
    [requestOf(sumOf('n', ['v'])), { v: {} }],
    [extremes, { v: {} }],
    [extremes, { v: '\ud800' }],
    [extremes, { v: 'long'.repeat(20_000) }],
    [deep, { deep: [{ v: 1 }] }],
  ] as const) {
    replica.write([changeOf('~a/~t/odd', value)])
    const [found, expected] = [outcomeOf(replica.store.read(request)), replica.uncached(request)]
    assert.equal(canonicalAnswer(found, true), canonicalAnswer(expected, true))
    assert.equal(ask(replica, request)[0], false)
    replica.write([changeOf('~a/~t/odd', undefined)])
    assert.equal(ask(replica, request)[0], true)
  }
})

test('a read that has seen a mixed state is undone, and spares the tables that it has not changed', () => {
  const replica = filled(50)
  replica.fill(50, (v) => ({ v }), 'b')
  const { engine, store } = replica
  let isTorn = false
  const reader: EngineReader = {
    get: (key) => (isTorn ? undefined : engine.get(key)),
    scan: (start, end, options) => engine.scan(start, isTorn ? start : end, options),
  }
  const state = { revision: 0, compactedRevision: -1, isWhole: true, indexVersion: 0 }
  const budget = new CacheBudget(2 ** 20)
  const reads = new SharedReads(reader, SPACE, state, budget)
  const read = (request: SelectRead, tears: boolean = false): number => {
    const { builtRecords } = budget.totals
    state.revision = store.revision
    isTorn = tears
    const answer = reads.read(request)
    assert.ok(typeof answer === 'object')
    if (tears) reads.forget()
    else assert.equal(canonicalAnswer(ok(answer.body), true), canonicalAnswer(replica.uncached(request), true))
    return budget.totals.builtRecords - builtRecords
  }
  const other = requestOf(sumOf('v'), '~b/~t/')
  read(SUM, true)
  assert.deepEqual([read(SUM), read(other)], [50, 50])
  replica.write([changeOf('~a/~t/10001', { v: 1_000 })])
  read(SUM, true)
  assert.deepEqual([read(other), read(SUM, true), read(SUM), read(other)], [0, 0, 50, 0])
  reads.close()
  assert.equal(budget.usedBytes, 0)
})

test('the same fields are reported as missing with columns as without', () => {
  const replica = filled(100)
  const lacking = (request: SelectRead): readonly string[] => {
    const outcome = outcomeOf(replica.store.read(request))
    const response = outcome.ok ? SELECT_RESPONSE.decode(outcome.value) : outcome
    return response.ok ? response.value.incomplete.map(({ key }) => text(key)) : assert.fail()
  }
  const thrice = (request: SelectRead): unknown => [lacking(request), lacking(request), lacking(request)].join(' ')
  replica.write([changeOf('~a/~t/0', { kind: 'other', n: 0 })])
  assert.equal(thrice(ofKind('y')), '  ')
  assert.equal(replica.budget.totals.hits, 2)
  replica.write([changeOf('~a/~t/1', { kind: 'y', n: 0 }), changeOf('~a/~t/2', { v: 1 })])
  assert.deepEqual(lacking(ofKind('y')), ['~a/~t/1', '~a/~t/2'])
  assert.deepEqual(lacking(SUM), ['~a/~t/0'])
})

test('a count of many entries moves to columns', () => {
  const replica = filled(200)
  const hits = Array.from({ length: 3 }, (_, n) => {
    const { conditions } = ofKind('y').select
    const range = { type: 'range', field: 'n', from: encodeComparable(n), to: '\x04' } as const
    // Entries have no history, so the engine cannot count them at an older revision.
    const request = requestOf({ conditions: [...conditions, range] }, '~a/~t/', replica.store.revision)
    replica.write([changeOf('other', {})])
    return ask(replica, request)[0]
  })
  assert.deepEqual(hits, [false, true, true])
})

test('a table that does not fit is scanned without further builds, until its refusal expires', () => {
  const replica = filled(400, 50_000)
  const wide = requestOf(sumOf('v', ['text']))
  assert.equal(ask(replica, wide)[0], false)
  assert.deepEqual(
    [ask(replica, wide), ask(replica), ask(replica, wide), ask(replica)],
    [
      [false, 0],
      [true, 400],
      [false, 0],
      [true, 0],
    ],
  )
  assert.ok(replica.budget.usedBytes <= 50_000)
  replica.fill(400, (n) => ({ v: n, text: 'same' }))
  for (let left = IDLE_PERIODS; left > 0; left--) {
    assert.deepEqual(ask(replica, wide), [false, 0])
    pass(replica, 1)
  }
  assert.deepEqual(ask(replica, wide), [true, 400])
})

test('tables in use are not evicted for others, unused ones are, and idle ones are freed', () => {
  const replica = new CachedReplica(30_000)
  const tenants = ['a', 'b', 'c', 'd', 'e', 'f']
  for (const tenant of tenants) replica.fill(50, (v) => ({ v }), tenant)
  const round = (): readonly (readonly [boolean, number])[] =>
    tenants.map((tenant) => ask(replica, requestOf(sumOf('v'), `~${tenant}/~t/`)))
  const hits = round().map(([isHit]) => isHit)
  assert.ok(hits.includes(true) && hits.includes(false))
  pass(replica, 1)
  assert.deepEqual(
    round(),
    hits.map((isHit) => [isHit, 0]),
  )
  pass(replica, 2)
  replica.fill(50, (v) => ({ v }), 'g')
  assert.deepEqual(ask(replica, requestOf(sumOf('v'), '~g/~t/')), [true, 50])
  pass(replica, IDLE_PERIODS + 1)
  assert.deepEqual([replica.budget.usedBytes, replica.budget.isEmpty], [0, true])
})

test('a small query does not read a long feed of few revisions', () => {
  const replica = filled(5)
  ask(replica)
  replica.fill(6_000, () => ({}), 'b')
  assert.deepEqual(ask(replica), [true, 5])
  // Short backlogs do not add up.
  for (let round = 0; round < 2; round++) {
    replica.fill(3_000, () => ({}), 'b')
    assert.deepEqual(ask(replica), [true, 0])
  }
})

test('a query across tenants compiles a condition once', () => {
  const replica = new CachedReplica()
  const readsWith = (tenants: readonly string[]): number => {
    for (const tenant of tenants) replica.fill(3, (v) => ({ v }), tenant)
    let reads = 0
    const condition = {
      type: 'values',
      field: 'v',
      get values(): readonly string[] {
        reads++
        return [1, 2].map(encodeComparable)
      },
    } as const
    outcomeOf(replica.store.read(requestOf({ conditions: [condition] }, '~')))
    return reads
  }
  assert.equal(readsWith(['a']), readsWith(['b', 'c', 'd']))
  assert.equal(replica.budget.totals.hits, 5)
})

test('a feed that pauses within a revision hides none of its changes, and forgets its position at a restart', () => {
  const replica = filled(100)
  const pauseInFeed = (v: number): void => {
    replica.fill(40, () => ({ v }))
    replica.store.read(SUM).step(10)
  }
  ask(replica)
  pauseInFeed(1_000)
  assert.deepEqual(ask(replica), [true, 40])
  pass(replica, IDLE_PERIODS + 1)
  ask(replica)
  pauseInFeed(2_000)
  pass(replica, IDLE_PERIODS + 1)
  assert.deepEqual(ask(replica), [true, 100])
})

test('a record that is created again stays deleted at the revisions between', () => {
  const replica = filled(20)
  ask(replica)
  replica.write([changeOf('~a/~t/10007', undefined)])
  const { revision } = replica.store
  replica.write([changeOf('~a/~t/10007', { v: 100 })])
  ask(replica)
  assert.deepEqual(ask(replica, { ...SUM, revision }), [true, 0])
})

test('top-k meets the ties of its last row in later vectors', () => {
  const replica = new CachedReplica()
  replica.fill(VECTOR_SLOTS + 10, (n) => ({ v: 1, w: -n }))
  const fields = ['v', 'w'].map((field) => ({ field, isDescending: false }))
  const order = { fields, isKeyDescending: false }
  const request = requestOf({ goal: { type: 'rows', order, after: undefined, limit: 3, sortedLimit: 3 } })
  assert.equal(ask(replica, request)[0], true)
})

test('a table in use is never freed as idle', () => {
  const replica = filled(20)
  ask(replica)
  for (let left = IDLE_PERIODS + 2; left > 0; left--) {
    pass(replica, 1)
    assert.deepEqual(ask(replica), [true, 0])
  }
})
