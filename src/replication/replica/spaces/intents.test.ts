/** The commit protocol across shards: atomicity under any order of its steps, and tables of what blocks what. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { EMPTY, groupId, logIndex, utf8 } from '../../../platform/base/index.ts'
import { SEED } from '../../../platform/base/property-seed.testkit.ts'
import type { EntryId, Prepared, TxnStep } from '../../../protocol/wire/index.ts'
import { hasMovingIntents, isLockBlocked, isWriteBlocked, resolutionOf } from './intents.ts'
import { TestShard, txnOf } from './intents.testkit.ts'
import type { Locks } from './lock-table.ts'

const entryOf = (shard: number, index: number): EntryId => ({ shard: groupId(shard), index: logIndex(index) })
const FOREIGN = entryOf(9, 1)

type Txn = { readonly name: string; readonly id: EntryId; readonly votes: EntryId[]; decision?: 'commit' | 'abort' }

/** Transactions that each write their name to one key on two shards. Either shard may be the primary. */
class Model {
  readonly shards = [new TestShard(1), new TestShard(2)] as const
  readonly txns: Txn[] = []
  /** Every step that was ever sent, and may arrive again. */
  readonly sent: (() => unknown)[] = []

  primaryOf = ({ id }: Txn): TestShard => this.shards[id.shard === 1 ? 0 : 1]
  secondaryOf = ({ id }: Txn): TestShard => this.shards[id.shard === 1 ? 1 : 0]

  send(deliver: () => unknown): void {
    this.sent.push(deliver)
    deliver()
  }

  begin(draw: number): void {
    const name = `t${this.txns.length}`
    const outcome = this.shards[draw % 2 === 0 ? 0 : 1].apply({
      type: 'begin',
      request: txnOf({ [`${draw % 3}/k`]: name }),
    })
    if (outcome.type === 'locked') this.txns.push({ name, id: outcome.id, votes: [] })
  }

  prepare(txn: Txn, draw: number): void {
    const request = txnOf({ [`${draw % 3}/k`]: txn.name })
    this.send(() => {
      const outcome = this.secondaryOf(txn).apply({ type: 'preparePartitions', txn: txn.id, request })
      if (outcome.type === 'locked') txn.votes.push(outcome.id)
    })
  }

  /** A coordinator commits with the first vote that it has received. */
  decide(txn: Txn, type: 'commit' | 'abort'): void {
    const votes = txn.votes.slice(0, 1)
    if (type === 'commit' && votes.length === 0) return
    this.send(() => {
      const outcome = this.primaryOf(txn).apply({ type, txn: txn.id, votes })
      assert.equal(outcome.type, txn.decision === undefined ? 'done' : 'conflict', 'only the first decision counts')
      txn.decision ??= type
    })
  }

  /** What the resolver of the secondary does. */
  inquire(txn: Txn): void {
    const primary = this.primaryOf(txn)
    const resolutions = txn.votes.flatMap(
      (vote) => resolutionOf(primary.locks, primary.group, { txn: txn.id, vote }) ?? [],
    )
    assert.equal(resolutions.length, txn.decision === undefined ? 0 : txn.votes.length)
    this.send(() => this.secondaryOf(txn).apply({ type: 'resolve', resolutions: [...resolutions, ...resolutions] }))
  }

  /** What the resolver of the primary does. */
  forget(txn: Txn): void {
    if (txn.decision === undefined) return
    this.inquire(txn)
    this.send(() => this.primaryOf(txn).apply({ type: 'forget', txns: [txn.id.index, txn.id.index] }))
  }
}

const ACTIONS = ['begin', 'prepare', 'prepare', 'commit', 'abort', 'inquire', 'forget', 'repeat', 'repeat'] as const

test('whatever steps are late or repeated, a transaction writes once on each shard, or nowhere', () => {
  const steps = fc.array(fc.tuple(fc.constantFrom(...ACTIONS), fc.nat(59)), { minLength: 30, maxLength: 60 })
  let commits = 0
  const property = fc.property(steps, (drawn) => {
    const model = new Model()
    for (const [action, draw] of drawn) {
      const txn = model.txns.at(-1 - (draw % 2))
      if (action === 'begin' || txn === undefined) model.begin(draw)
      else if (action === 'prepare') model.prepare(txn, draw)
      else if (action === 'repeat') model.sent[draw % model.sent.length]?.()
      else if (action === 'commit' || action === 'abort') model.decide(txn, action)
      else model[action](txn)
    }
    for (const txn of model.txns) {
      model.decide(txn, 'abort')
      model.forget(txn)
    }
    const committed = model.txns.flatMap(({ name, decision }) => (decision === 'commit' ? [name] : []))
    commits += committed.length
    for (const { writes, locks } of model.shards) {
      assert.deepEqual(writes.map((write) => write.split('=')[1] ?? '').toSorted(), committed.toSorted())
      assert.deepEqual([locks.intents.size, locks.decisions.size, locks.intentBytes], [0, 0, 0])
    }
  })
  fc.assert(property, { seed: SEED, numRuns: 60 })
  assert.ok(commits > 10, `only ${commits} transactions have committed`)
})

test('compares are evaluated when the keys are locked, and never again', () => {
  const shard = new TestShard(1)
  shard.values.set('a/1', 'old').set('b/1', 'seen')
  const begin = (seen: string): TxnStep => ({
    type: 'begin',
    request: txnOf({ 'a/1': 'new', 'a/2': 'new' }, { 'b/1': seen }),
  })
  assert.deepEqual(shard.apply(begin('other')), { type: 'compareFailed' })
  const txn = entryOf(1, 2)
  assert.deepEqual(shard.apply(begin('seen')), { type: 'locked', id: txn, existing: [true, false] })
  // The value of a locked key may be outdated, so this is no failed compare.
  assert.deepEqual(shard.apply(begin('other')), { type: 'conflict' })
  shard.values.delete('b/1')
  assert.deepEqual(shard.apply({ type: 'commit', txn, votes: [] }), { type: 'done' })
  assert.deepEqual([shard.writes, shard.locks.decisions.size], [['a/1=new', 'a/2=new'], 0])
})

test('a step that names the wrong shard or transaction changes nothing', () => {
  const shard = new TestShard(1)
  const own = shard.lock({ type: 'begin', request: txnOf({ 'a/1': 'own' }) })
  const vote = shard.lock({ type: 'prepare', txn: entryOf(2, 2), request: txnOf({ 'b/1': 'foreign' }) })
  const hold = shard.lock({ type: 'hold' })
  const resolve = (prepared: Prepared): TxnStep => ({
    type: 'resolve',
    resolutions: [{ ...prepared, isCommitted: true }],
  })
  const steps: readonly (readonly [TxnStep, string])[] = [
    [{ type: 'prepare', txn: own, request: txnOf({ 'c/1': '' }) }, 'conflict'],
    // A secondary never decides, by whichever id it is asked.
    [{ type: 'commit', txn: entryOf(2, 2), votes: [] }, 'conflict'],
    [{ type: 'commit', txn: vote, votes: [] }, 'conflict'],
    [{ type: 'abort', txn: entryOf(2, own.index), votes: [] }, 'conflict'],
    [resolve({ txn: own, vote: own }), 'done'],
    [resolve({ txn: entryOf(2, 2), vote: entryOf(3, vote.index) }), 'done'],
    [resolve({ txn: entryOf(2, 7), vote }), 'done'],
    [resolve({ txn: entryOf(3, 2), vote }), 'done'],
    [{ type: 'forget', txns: [own.index, vote.index, hold.index] }, 'done'],
    [{ type: 'release', hold: own.index }, 'done'],
  ]
  const { changes } = shard.locks
  for (const [at, [step, outcome]] of steps.entries())
    assert.deepEqual([shard.apply(step).type, shard.locks.changes], [outcome, changes], `step ${at}`)
  assert.equal(resolutionOf(shard.locks, shard.group, { txn: FOREIGN, vote }), undefined)
})

test('a primary commits only the votes in its record, and presumes an abort without one', () => {
  const primary = new TestShard(1)
  const txn = primary.lock({ type: 'begin', request: txnOf({ 'a/1': '' }) })
  const votes = [entryOf(2, 7), entryOf(3, 9)]
  const answers = () =>
    [...votes, entryOf(2, 9)].map((vote) => resolutionOf(primary.locks, primary.group, { txn, vote })?.isCommitted)
  assert.deepEqual(answers(), [undefined, undefined, undefined])
  primary.apply({ type: 'commit', txn, votes })
  assert.deepEqual(answers(), [true, true, false])
  primary.apply({ type: 'forget', txns: [txn.index] })
  assert.deepEqual(answers(), [false, false, false])
})

type Locker = 'begin' | 'prepare' | 'preparePartitions'

const stepOf = (type: Locker, writes: string, compares?: string) => ({
  type,
  txn: FOREIGN,
  request: txnOf({ [writes]: 'v' }, compares === undefined ? {} : { [compares]: 'v' }),
})

/** Which of `begin`, `prepare`, `preparePartitions` and an ordinary write of the key are blocked, by their initials. */
function blockedIn(shard: TestShard, key: string, compares?: string): string {
  const lockers = { b: 'begin', p: 'prepare', P: 'preparePartitions' } as const
  const blocked = Object.entries(lockers).filter(([, type]) => isLockBlocked(shard, stepOf(type, key, compares)))
  const write = isWriteBlocked(shard.locks, [{ key: utf8(key), rangeEnd: EMPTY }]) ? 'w' : ''
  return blocked.map(([initial]) => initial).join('') + write
}

test('an intent locks its keys, and on a secondary the partition keys that it writes', () => {
  // The holder writes a/1 and compares c/1.
  const expected = { begin: 'P', prepare: 'P', preparePartitions: 'bpPw' } as const
  for (const [type, inPartition] of Object.entries(expected)) {
    const shard = new TestShard(1)
    shard.values.set('c/1', 'v')
    shard.lock(stepOf(type as Locker, 'a/1', 'c/1'))
    const found = ['a/1', 'c/1', 'a/2', 'c/2', 'z/1'].map((key) => blockedIn(shard, key))
    assert.deepEqual(found, ['bpPw', 'bpPw', inPartition, '', ''], type)
    assert.deepEqual([blockedIn(shard, 'z/1', 'a/1'), blockedIn(shard, 'z/1', 'a/2')], ['bpP', ''], type)
  }
})

test('one locked partition key blocks a write that also touches an open one', () => {
  const shard = new TestShard(1)
  shard.lock(stepOf('begin', 'a/1'))
  shard.lock(stepOf('preparePartitions', 'b/1'))
  const request = txnOf({ 'a/2': '', 'b/2': '' })
  assert.ok(isLockBlocked(shard, { type: 'begin', request }))
  assert.ok(
    isWriteBlocked(
      shard.locks,
      ['a/2', 'b/2'].map((key) => ({ key: utf8(key), rangeEnd: EMPTY })),
    ),
  )
})

test('a hold blocks writes and new transactions, but not those that have begun', () => {
  const shard = new TestShard(1)
  assert.deepEqual(shard.apply({ type: 'hold' }), { type: 'locked', id: entryOf(1, 1), existing: [] })
  const holds = [entryOf(1, 1), ...Array.from({ length: 63 }, () => shard.lock({ type: 'hold' }))]
  assert.deepEqual(shard.apply({ type: 'hold' }), { type: 'conflict' })
  for (const { index } of holds) {
    assert.equal(blockedIn(shard, 'a/1'), 'bw')
    shard.apply({ type: 'release', hold: index })
  }
  assert.equal(blockedIn(shard, 'a/1'), '')
})

test('a split waits for the intents on its moving keys, and its fence admits no more of them', () => {
  const shard = new TestShard(1)
  const child = groupId(5)
  const blocked = (): readonly string[] => ['l/9', 'm/', 'z/1'].map((key) => blockedIn(shard, key))
  shard.lock(stepOf('begin', 'a/1'))
  const moving = shard.lock(stepOf('begin', 'x/1'))
  assert.equal(hasMovingIntents(shard), false)
  const splitTo = (to: number) => ({
    highest: to,
    handoffs: [],
    running: { child: groupId(to), at: utf8('m/'), since: 1 },
  })
  shard.splits = splitTo(child)
  assert.deepEqual([hasMovingIntents(shard), ...blocked()], [true, '', '', ''])
  shard.fence(child)
  assert.deepEqual(blocked(), ['', 'bpP', 'bpP'])
  assert.equal(blockedIn(shard, 'l/9', 'z/1'), 'bpP')
  shard.apply({ type: 'abort', txn: moving, votes: [] })
  assert.equal(hasMovingIntents(shard), false)
  shard.splits = splitTo(child + 1)
  assert.deepEqual(blocked(), ['', '', ''])
})

test('a full lock table admits no new intent, but full decisions do not block a prepare', () => {
  const { locks, splits } = new TestShard(1)
  const stepBytes = 'a/1v'.length
  const blocked = (fill: { intents?: number; decisions?: number; intentBytes?: number }): readonly boolean[] => {
    const { intents = 0, decisions = 0, intentBytes = 0 } = fill
    const sizes = { intents: { size: intents }, decisions: { size: decisions }, intentBytes }
    const filled = { ...sizes, holds: locks.holds, intentsOn: () => [], writersIn: () => [] } as unknown as Locks
    return (['begin', 'prepare'] as const).map((type) => isLockBlocked({ locks: filled, splits }, stepOf(type, 'a/1')))
  }
  // Replicas of every version must agree on these limits.
  assert.deepEqual(blocked({ intents: 1_023, decisions: 16_383, intentBytes: 2 ** 26 - stepBytes }), [false, false])
  assert.deepEqual(blocked({ intents: 1_024 }), [true, true])
  assert.deepEqual(blocked({ intentBytes: 2 ** 26 - stepBytes + 1 }), [true, true])
  assert.deepEqual(blocked({ decisions: 16_384 }), [true, false])
})
