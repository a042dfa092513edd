/** Queries of tables and deletions of tenants, with other writes and restarts between their time slices. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkCases, type Dice } from '../../../platform/base/cases.testkit.ts'
import { EMPTY, text, utf8 } from '../../../platform/base/index.ts'
import type { RequestOp } from '../../../protocol/etcd/index.ts'
import type { Select, SelectGoal, SelectSummary } from '../../../protocol/wire/index.ts'
import { DELETION_MARK_VALUE, encodeComparable, indexedKeys, SELECT_RESPONSE } from '../../../protocol/wire/index.ts'
import { IndexedReplica } from '../indexes/replica.testkit.ts'
import type { DeletionBatch } from './deleted-tenants.ts'

const INDEX = { prefix: EMPTY, fields: ['[each 1]~t/', 'kind', 'n'] }
const ORDER = { fields: [{ field: 'n', isDescending: true }], isKeyDescending: true }

const put = (key: string, value: string): RequestOp => ({
  type: 'put',
  put: { key: utf8(key), value: utf8(value), lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false },
})

function drawWrite(dice: Dice): RequestOp {
  const key = `~${dice.pick('a', 'b')}/~t/${dice.between(0, 700)}`
  if (dice.chance(0.2)) return { type: 'deleteRange', deleteRange: { key: utf8(key), rangeEnd: EMPTY, prevKv: false } }
  return put(key, JSON.stringify({ kind: dice.pick('x', 'x', 'x', 'y'), n: dice.between(0, 30) }))
}

function answerOf(replica: IndexedReplica, prefix: string, goal: SelectGoal, between: () => void): unknown {
  const conditions = [{ type: 'values', field: 'kind', values: [encodeComparable('x')] }] as const
  const select: Select = { table: 't', conditions, search: undefined, goal, isGuarded: false }
  const cursor = replica.store.read({ indexCall: 'select', ...indexedKeys(utf8(prefix)), revision: 0, select })
  while (!cursor.step(40)) between()
  const result = cursor.result()
  const response = result.ok ? SELECT_RESPONSE.decode(result.value.body) : result
  assert.ok(response.ok)
  const { kvs, count, more, summary } = response.value
  const { groups } = JSON.parse(text(summary)) as { groups: unknown[] }
  return [kvs.map(({ key, value }) => text(key) + text(value)), count, more, groups.map(String).toSorted()]
}

test('a query answers for its first revision, while records change and its index is dropped and built again', async () => {
  await checkCases({ word: 'tables/slices', count: 2, reaches: ['write', 'drop', 'rebuild'] }, (dice, reach) => {
    const replica = new IndexedReplica(INDEX)
    for (let left = 2_000; left > 0; left--) replica.write([drawWrite(dice)])
    const disturb = (): void => {
      const what = dice.chance(0.8) ? 'write' : dice.pick('drop', 'rebuild')
      reach(what)
      if (what === 'write') replica.write([drawWrite(dice)])
      else if (what === 'drop') replica.settle('drop')
      else replica.settle('drop', 'build')
    }
    for (let round = 0; round < 12; round++) {
      replica.settle('build')
      const prefix = dice.pick('~', '~a/~t/')
      const goal = dice.deal<SelectGoal[]>(
        { type: 'count' },
        { type: 'groups', by: ['n'], sum: [], min: ['[id]'], max: [] },
        { type: 'rows', order: ORDER, after: undefined, limit: 30, sortedLimit: 30 },
      )
      const expected = answerOf(replica, prefix, goal, () => undefined)
      assert.deepEqual(answerOf(replica, prefix, goal, disturb), expected)
    }
  })
})

function nextBatch({ store }: IndexedReplica, maxKeys: number = 2): DeletionBatch | undefined {
  for (const work = store.deletedTenants.nextBatch(maxKeys, false); ;) {
    const step = work.next()
    if (step.done === true) return step.value
  }
}

function finishDeletion(replica: IndexedReplica): void {
  for (let batch = nextBatch(replica); batch !== undefined; batch = nextBatch(replica)) {
    replica.apply({ type: 'txn', request: batch.request })
    batch.onApplied()
  }
}

test('a reopened store resumes a deletion, and a late batch spares the next tenant of that name', () => {
  const replica = new IndexedReplica(INDEX)
  const records = ['~a/~t/1', '~a/~t/2', '~a/~u/1', '~b/~t/1'].map((key) => put(key, '{}'))
  replica.write([...records, put('~a/~', DELETION_MARK_VALUE)])
  replica.restart()
  const late = nextBatch(replica) ?? assert.fail('the mark was not found')
  finishDeletion(replica)
  assert.deepEqual([replica.store.keyCount, replica.store.deletedTenants.hasWork()], [1, false])
  replica.write([put('~a/~t/1', '{}')])
  replica.apply({ type: 'txn', request: late.request })
  assert.equal(replica.store.keyCount, 2)
})

test('a mark stays if records arrive after its removal was planned, as in a child shard', () => {
  const replica = new IndexedReplica(INDEX)
  replica.write([put('~a/~', DELETION_MARK_VALUE)])
  const removal = nextBatch(replica) ?? assert.fail('the mark was not found')
  replica.write([put('~a/~t/1', '{}')])
  replica.apply({ type: 'txn', request: removal.request })
  removal.onApplied()
  finishDeletion(replica)
  assert.equal(replica.store.keyCount, 0)
})

test('a batch of a deletion ends at its index entries, however small the records are', () => {
  const replica = new IndexedReplica({ prefix: EMPTY, fields: ['[each 1]~t/', 'tags[]'] })
  replica.settle('build')
  const record = JSON.stringify({ tags: Array.from({ length: 100 }, (_, at) => at) })
  replica.write([
    ...Array.from({ length: 10 }, (_, at) => put(`~a/~t/${at}`, record)),
    put('~a/~', DELETION_MARK_VALUE),
  ])
  assert.equal(text(nextBatch(replica, Infinity)?.keys.rangeEnd ?? EMPTY), '~a/~t/3\0')
})

test('an aggregate scans while most records match, and leaves the rest to the index', () => {
  const conditions = [{ type: 'values', field: 'kind', values: [encodeComparable('x')] }] as const
  const goal = { type: 'groups', by: [], sum: [], min: [], max: [] } as const
  const select: Select = { table: 't', conditions, search: undefined, goal, isGuarded: false }
  const countAndExamined = (isMatch: (at: number) => boolean): readonly unknown[] => {
    const replica = new IndexedReplica(INDEX)
    replica.settle('build')
    for (let at = 0; at < 300; at++)
      replica.write([put(`~a/~t/${1_000 + at}`, `{"kind":"${isMatch(at) ? 'x' : 'y'}"}`)])
    const cursor = replica.store.read({ indexCall: 'select', ...indexedKeys(utf8('~a/~t/')), revision: 0, select })
    while (!cursor.step(40));
    const result = cursor.result()
    const response = result.ok ? SELECT_RESPONSE.decode(result.value.body) : result
    assert.ok(response.ok)
    const { groups, examined } = JSON.parse(text(response.value.summary)) as SelectSummary
    return [groups[0]?.[1], examined]
  }
  assert.deepEqual(
    countAndExamined((at) => at % 5 > 0),
    [240, 300],
  )
  assert.deepEqual(
    countAndExamined((at) => at >= 290),
    [10, 8 + 10],
  )
  assert.deepEqual(
    countAndExamined((at) => at < 20 || at >= 290),
    [30, 20 + 28 + 10],
  )
})
