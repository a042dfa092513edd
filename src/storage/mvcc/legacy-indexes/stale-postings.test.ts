/** A tenant's deletion leaves its postings to a sweep. Searches never show them, and replicas agree on what remains. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deleteOp, putOp } from '../../../../test/support/mvcc-requests.ts'
import { checkCases, type Dice } from '../../../platform/base/cases.testkit.ts'
import { EMPTY, text, utf8 } from '../../../platform/base/index.ts'
import type { RequestOp } from '../../../protocol/etcd/index.ts'
import { DELETION_MARK_VALUE, EMPTY_WORD, headOfPartition, INDEX_RESPONSE } from '../../../protocol/wire/index.ts'
import { prefixTerm, successor, wordElement } from '../../../protocol/wire/index.ts'
import { needsSteps, type MvccOperation, type RangeCursor } from '../index.ts'
import type { DeletionBatch } from '../tables/deleted-tenants.ts'
import { IndexedReplica } from '../indexes/replica.testkit.ts'

const INDEX = { prefix: EMPTY, fields: ['[each 1]~t/', '[words][v2]text', 'order'] }
const WORDS = ['aa', 'ab', 'ba', 'bb', 'c'] as const

const recordOf = (key: string, words: string, order: number | string = 0): RequestOp =>
  putOp(key, JSON.stringify({ text: words, order }))
const markOf = (tenant: string): RequestOp => putOp(`~${tenant}/~`, DELETION_MARK_VALUE)
const operationOf = ({ request }: DeletionBatch): MvccOperation => ({ type: 'txn', request, isAutomatic: true })

function nextBatch({ store }: IndexedReplica, maxKeys: number): DeletionBatch | undefined {
  for (const work = store.deletedTenants.nextBatch(maxKeys, false); ;) {
    const step = work.next()
    if (step.done === true) return step.value
  }
}

function deleteTenant(replica: IndexedReplica, tenant: string): void {
  replica.write([markOf(tenant)])
  for (let batch = nextBatch(replica, 250); batch !== undefined; batch = nextBatch(replica, 250)) {
    replica.apply(operationOf(batch))
    batch.onApplied()
  }
}

/** Anything but one of `WORDS` is a prefix. */
function search(replica: IndexedReplica, tenant: string, word: string): RangeCursor {
  const term = WORDS.some((whole) => whole === word) ? wordElement(word) : prefixTerm(word)
  const from = headOfPartition(`~${tenant}/`) + EMPTY_WORD
  const shape = { limit: 1_000, reverse: false, revision: replica.store.revision, withCount: false }
  return replica.query({ from, to: successor(from) }, { ...shape, terms: [term] })
}

function keysOf(cursor: RangeCursor): readonly string[] {
  while (!cursor.step(100));
  const result = cursor.result()
  const response = result.ok ? INDEX_RESPONSE.decode(result.value.body) : result
  assert.ok(response.ok)
  return response.value.kvs.map(({ key }) => text(key)).toSorted()
}

function runModel(dice: Dice, reach: (what: string) => void): void {
  const [steady, crashing] = [new IndexedReplica(INDEX), new IndexedReplica(INDEX)]
  const replicas = [steady, crashing]
  const texts = new Map<string, string>()
  const crash = (): boolean => dice.chance(0.2)
  const write = (operations: readonly RequestOp[]): void => {
    steady.write(operations)
    crashing.write(operations, crash)
  }
  const put = (tenant: string, id: number): void => {
    const [key, words] = [`~${tenant}/~t/${id}`, dice.list(0, 3, () => dice.pick(...WORDS)).join(' ')]
    texts.set(key, words)
    write([recordOf(key, words, dice.chance(0.02) ? 'x'.repeat(2_000) : dice.between(0, 1))])
  }
  for (const replica of replicas) replica.settle('build')
  let readers: (() => void)[] = []
  for (let round = 0; round < 250; round++) {
    const tenant = dice.pick('a', 'b')
    const what = dice.pick('fill', 'put', 'put', 'mark', 'batch', 'batch', 'batch', 'sweep', 'unmark', 'finish reads')
    const isStale = steady.store.indexes()[0]?.stale !== undefined
    if (isStale) reach(what)
    if (what === 'fill') for (let id = 0; id < 12; id++) put(tenant, id)
    if (what === 'put') put(tenant, dice.between(0, 12))
    if (what === 'mark') write([markOf(tenant)])
    if (what === 'unmark' && dice.chance(0.3)) write([deleteOp(`~${tenant}/~`)])
    if (what === 'sweep') for (const replica of replicas) replica.change('step')
    const batch = what === 'batch' ? nextBatch(steady, 8) : undefined
    if (batch !== undefined) {
      steady.apply(operationOf(batch))
      crashing.apply(operationOf(batch), crash)
      batch.onApplied()
      for (const key of texts.keys())
        if (key >= text(batch.keys.key) && key < text(batch.keys.rangeEnd)) texts.delete(key)
    }
    const word = dice.pick('a', 'b', ...WORDS)
    const matches = [...texts].filter(([key, words]) => key[1] === tenant && ` ${words}`.includes(` ${word}`))
    const expected = matches.map(([key]) => key).toSorted()
    assert.deepEqual(keysOf(search(crashing, tenant, word)), expected)
    const slow = search(steady, tenant, word)
    slow.step(1)
    readers.push(() => assert.deepEqual(keysOf(slow), expected))
    if (what !== 'finish reads') continue
    for (const finish of readers) finish()
    readers = []
    assert.equal(crashing.problem(), undefined)
  }
  write([deleteOp('~a/~'), deleteOp('~b/~')])
  const [swept, other] = replicas.map((replica) => replica.settle())
  const totals = [swept?.entryCount, swept?.sizeBytes, swept?.stale]
  assert.deepEqual([other?.entryCount, other?.sizeBytes, other?.stale], totals)
  assert.equal(steady.problem(), undefined)
  const rebuilt = steady.settle('drop', 'build')
  assert.deepEqual([rebuilt.entryCount, rebuilt.sizeBytes, undefined], totals)
}

test('searches stay exact while tenants are deleted, revived and swept, and replicas crash', async () => {
  await checkCases({ word: 'stale-postings', count: 2, reaches: ['put', 'sweep', 'unmark', 'mark'] }, runModel)
})

function replicaWithTenant(records: number, wordsEach: number): IndexedReplica {
  const replica = new IndexedReplica(INDEX)
  replica.settle('build')
  const wordsOf = (n: number): string =>
    Array.from({ length: wordsEach }, (_, at) => `w${(n * 31 + at * 17) % 997}`).join(' ')
  replica.write(Array.from({ length: records }, (_, n) => recordOf(`~a/~t/${n}`, `c ${wordsOf(n)}`)))
  return replica
}

test('a deleted tenant’s postings are swept in bounded steps, with fewer writes than a tenth of their number', (context) => {
  const replica = replicaWithTenant(120, 60)
  const postings = replica.store.indexes()[0]?.entryCount ?? 0
  const { writer } = replica.engine
  const spies = [context.mock.method(writer, 'put'), context.mock.method(writer, 'remove')]
  deleteTenant(replica, 'a')
  replica.change('step')
  assert.ok(replica.store.indexes().some(needsSteps), 'one step has swept them all')
  const { entryCount, sizeBytes, stale } = replica.settle()
  assert.deepEqual([entryCount, sizeBytes, stale, replica.entries()], [0, 0, undefined, []])
  const writes = spies.reduce((sum, { mock }) => sum + mock.callCount(), 0)
  assert.ok(writes < postings / 10, `${writes} writes for ${postings} postings`)
})

test('a search that has buffered stale postings still drops them after their sweep', () => {
  const replica = replicaWithTenant(120, 60)
  deleteTenant(replica, 'a')
  const cursors = [1, 2, 3].map((steps) => {
    const cursor = search(replica, 'a', 'c')
    for (let left = steps; left > 0; left--) cursor.step(1)
    return cursor
  })
  replica.settle()
  assert.deepEqual(cursors.map(keysOf), [[], [], []])
})

test('a shard sweeps a tenant whose mark has moved to its child', () => {
  const replica = replicaWithTenant(20, 5)
  replica.write([markOf('a')])
  replica.apply(operationOf(nextBatch(replica, 10) ?? assert.fail()))
  assert.equal(replica.settle().stale?.length, 1)
  replica.store.handover.give(utf8('~a/'), replica.engine.writer)
  assert.deepEqual([replica.settle().stale, replica.entries()], [undefined, []])
})

test('a build finds a text under a key with dots', () => {
  const replica = new IndexedReplica({ prefix: EMPTY, fields: ['[each 1]~t/', '[words][v2]notes.text'] })
  replica.write([putOp('~a/~t/1', JSON.stringify({ 'notes.text': 'aa' }))])
  replica.settle('build')
  assert.deepEqual(keysOf(search(replica, 'a', 'aa')), ['~a/~t/1'])
})

test('a text index skips a write only if its fields are unchanged', () => {
  const replica = new IndexedReplica({ prefix: EMPTY, fields: ['[each 1]~t/', '[words][v2]text,notes.text'] })
  replica.settle('build')
  const versions = [
    { text: 'aa', notes: { text: 'c' }, other: 1 },
    { text: 'aa', notes: { text: 'c' }, other: 2 },
    { text: ['aa', 'ab'], notes: { text: 'c' } },
    { text: ['aa', 'bb'], notes: { text: 'c' } },
    { text: 'aa', notes: [{ text: 'ab' }] },
    { text: 'aa', notes: [{ text: 'bb' }] },
    { text: { inner: 'ab' }, notes: { text: 'c' } },
    { text: { inner: 'bb' }, notes: { text: 'c' } },
  ]
  for (const version of versions) {
    const json = JSON.stringify(version)
    replica.write([putOp('~a/~t/1', json)])
    for (const word of WORDS)
      assert.equal(keysOf(search(replica, 'a', word)).length > 0, json.includes(`"${word}"`), json)
    assert.equal(replica.problem(), undefined)
  }
})
