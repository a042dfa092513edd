/** What a `take` claims, prefetches, writes and reports, for each kind of queue, worker and log command. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deleteOp, putOp } from '../../../../test/support/mvcc-requests.ts'
import { EMPTY, term, text } from '../../../platform/base/index.ts'
import type { RequestOp, TakeRequest, TakeResponse } from '../../../protocol/etcd/index.ts'
import { leaseName } from '../../../protocol/wire/index.ts'
import { MAX_EXPIRED, MAX_TAKEN, MAX_TAKEN_BYTES, MAX_WAITING_COUNTED } from '../limits.ts'
import { AUTOMATIC, BATCHED, enqueueOp, numbered, OPTIONS, READ } from './queue-commands.testkit.ts'
import { setOp, takeOp, TestQueue, type Level } from './queue-commands.testkit.ts'
import { pushOps } from './queue-groups.testkit.ts'

const LIMITED = { flow: { concurrency: 99 } }
const DEFAULTS = { flow: { defaults: { attempts: 7 } } }

const jobOp = (id: string): RequestOp => putOp(`q/jobs/${id}`, id)
const aboutOp = (id: string, fields: object = {}): RequestOp =>
  putOp(`q/about/${id}`, JSON.stringify({ attempts: 3, writes: 1, ...fields }))
const delayedOps = (id: string, atMs: number): RequestOp[] => [
  putOp(`q/later/${id}`, id),
  putOp(`q/due/${String(atMs).padStart(15, '0')}-${id}`, ''),
]
const recordsOf = ({ jobs }: TakeResponse): readonly string[] =>
  jobs.map(({ about }) => (about === undefined ? '' : `${about.version} ${text(about.value)}`))

function outcomeOf({ jobs, isPreparing, waiting }: TakeResponse): string {
  if (jobs.length > 0) return isPreparing ? 'claims, but prepares' : 'claims'
  if (isPreparing) return waiting === 0 ? 'prepares' : 'prepares, but waits'
  return waiting === 1 ? 'asks again' : 'idle'
}

test('a take claims nothing until the index has all that its command needs', () => {
  const table: readonly (readonly [index: Level | undefined, command: Level, settings: object, outcome: string])[] = [
    [undefined, 'packing', {}, 'prepares'],
    [undefined, 'batches', LIMITED, 'prepares'],
    [undefined, 'flow', LIMITED, 'asks again'],
    ['plain', 'plain', {}, 'claims'],
    ['plain', 'batches', {}, 'asks again'],
    ['batches', 'batches', LIMITED, 'claims'],
    ['batches', 'flow', {}, 'claims'],
    ['batches', 'flow', LIMITED, 'asks again'],
    ['flow', 'order', {}, 'asks again'],
    ['order', 'order', {}, 'claims'],
    ['order', 'packing', {}, 'asks again'],
    ['packing', 'packing', {}, 'claims'],
    ['packing', 'packing', { paused: true }, 'idle'],
  ]
  for (const [index, command, settings, outcome] of table) {
    const queue = index === undefined ? new TestQueue(command) : new TestQueue(index, {})
    queue.level = command
    queue.run([setOp(settings), jobOp('a')])
    const response = queue.take(1, {}, [READ])
    const { timeMs, knowsPacking = false, settings: written } = response
    assert.deepEqual(
      [outcomeOf(response), timeMs, knowsPacking, text(written)],
      [outcome, 1_000, command === 'packing', outcome === 'prepares' ? '' : JSON.stringify(settings)],
      JSON.stringify([index, command, settings]),
    )
  }
})

test('a take claims nothing during a backfill that could change the order, or without a cluster time', () => {
  const table: readonly (readonly [index: Level | undefined, command: Level, settings: object, outcome: string])[] = [
    [undefined, 'plain', {}, 'prepares'],
    ['plain', 'batches', {}, 'asks again'],
    ['batches', 'flow', LIMITED, 'asks again'],
    ['flow', 'order', {}, 'asks again'],
  ]
  for (const [index, command, settings, outcome] of table) {
    const queue = new TestQueue(index ?? command, index && {}, { maxIndexed: 2 })
    queue.level = command
    queue.run([setOp(settings), ...numbered(5).flatMap((id) => [aboutOp(id), jobOp(id)])])
    const outcomes = Array.from({ length: 6 }, () => outcomeOf(queue.take(1)))
    assert.deepEqual([...new Set(outcomes)], [outcome, 'claims'], command)
  }
  for (const [settings, outcome] of [
    [{}, 'prepares'],
    [LIMITED, 'asks again'],
  ] as const) {
    const queue = new TestQueue('packing', settings)
    queue.run([jobOp('a')])
    queue.timeMs = 0
    assert.deepEqual([outcomeOf(queue.take(1, { autoPacks: true })), queue.changes], [outcome, ''])
  }
})

test('only a worker that knows automatic packing starts it, and none claims while it is undone', () => {
  const table: readonly (readonly [Level, autoPacks: boolean, changes: string])[] = [
    ['packing', true, '+settings'],
    ['packing', false, ''],
    ['order', true, ''],
  ]
  for (const [level, autoPacks, changes] of table) {
    const queue = new TestQueue(level, {})
    queue.take(1, { autoPacks })
    assert.equal(queue.changes, changes)
  }
  const queue = new TestQueue('packing', AUTOMATIC)
  queue.run([enqueueOp(['a']), putOp('q/cursor', 'mine')])
  assert.deepEqual([outcomeOf(queue.take(1)), queue.changes], ['asks again', '+settings +jobs/a -segments/a'])
})

test('the queue and the worker decide how many packed jobs a take claims, and in which form', () => {
  const [auto, applies] = [{ autoPacks: true }, { appliesDefaults: true }]
  const table: readonly (readonly [Level, settings: object, Partial<TakeRequest>, expected: string])[] = [
    ['batches', BATCHED, {}, 'batched: 20 packed, 30 waiting'],
    ['batches', AUTOMATIC, {}, 'batched: 20 packed, 30 waiting'],
    ['packing', BATCHED, {}, 'batched: 20 packed, 30 waiting'],
    ['packing', BATCHED, { packs: false }, 'batched: 16 with keys, 34 waiting'],
    ['packing', AUTOMATIC, {}, 'ordinary: 16 with keys, 20 waiting'],
    ['packing', AUTOMATIC, auto, 'ordinary: 16 packed, 34 waiting'],
    ['packing', { batched: false }, auto, 'ordinary: 16 with keys, 34 waiting'],
    ['packing', { ...BATCHED, ...DEFAULTS }, applies, 'batched, controlled: 20 packed, 30 waiting'],
    ['packing', { ...BATCHED, ...DEFAULTS }, {}, 'batched, controlled: 2 with keys, 48 waiting'],
    ['packing', { ...BATCHED, ...LIMITED }, {}, 'batched, controlled: 2 packed, 20 waiting'],
    ['batches', { ...BATCHED, ...LIMITED }, {}, 'batched: 20 packed, 30 waiting'],
    ['plain', BATCHED, {}, 'ordinary: 16 with keys, 20 waiting'],
  ]
  for (const [level, settings, request, expected] of table) {
    const queue = new TestQueue(level, { ...settings, batched: true })
    queue.run([enqueueOp(numbered(50)), setOp(settings)])
    const { jobs, waiting, isBatched, isControlled } = queue.take(2, { spare: 18, ...request })
    const kind = `${isBatched === true ? 'batched' : 'ordinary'}${isControlled === true ? ', controlled' : ''}`
    const form = jobs.every(({ isPacked }) => isPacked === true) ? 'packed' : 'with keys'
    assert.equal(`${kind}: ${jobs.length} ${form}, ${waiting} waiting`, expected, JSON.stringify([settings, request]))
    assert.equal(text(jobs[0]?.job?.key ?? EMPTY), queue.key('jobs', 'j0'))
  }
})

test('packed jobs are counted up to a limit, and jobs with keys are claimed up to one', () => {
  const queue = new TestQueue('packing', BATCHED)
  queue.run(numbered(6).map((prefix) => enqueueOp(numbered(50, prefix))))
  assert.equal(queue.take(0).waiting, 150)
  const withKeys = new TestQueue('packing', BATCHED)
  withKeys.run(numbered(40).map(jobOp))
  const { jobs, waiting } = withKeys.take(30)
  assert.deepEqual([jobs.length, waiting], [MAX_TAKEN, MAX_WAITING_COUNTED])
})

test('a job with only a nonce is prefetched for its first attempt, but not by an older command', () => {
  const table: readonly (readonly [Level, autoPacks: boolean, metadata: object, names: string])[] = [
    ['nonces', true, { isPlain: true }, 'a b c'],
    ['counts', true, { isPlain: true }, 'a'],
    ['nonces', false, { isPlain: true }, 'a'],
    ['nonces', true, {}, 'a'],
    ['nonces', true, { isPlain: true, writes: 0 }, 'a'],
    ['nonces', true, { isPlain: true, run: 'begun' }, 'a'],
  ]
  for (const [level, autoPacks, metadata, names] of table) {
    const queue = new TestQueue(level, { batched: false })
    queue.run([aboutOp('b', metadata), ...['a', 'b', 'c'].map(jobOp)])
    assert.equal(queue.take(1, { spare: 9, autoPacks }).names, names, JSON.stringify([level, autoPacks, metadata]))
  }
})

test('a job with options is prefetched only from a batched queue, and if it has another attempt', () => {
  const table: readonly (readonly [settings: object, autoPacks: boolean, options: string, names: string])[] = [
    [BATCHED, true, OPTIONS, 'a b c'],
    [BATCHED, true, '{"attempts":1,"writes":1}', 'a'],
    [BATCHED, false, OPTIONS, 'a'],
    [AUTOMATIC, true, OPTIONS, 'a'],
  ]
  for (const [settings, autoPacks, options, names] of table) {
    const queue = new TestQueue('packing', settings)
    queue.run([enqueueOp(['a', 'b', 'c'], { a: options, b: options })])
    assert.equal(queue.take(1, { spare: 9, autoPacks }).names, names)
  }
  const queue = new TestQueue('packing', {})
  queue.run([aboutOp('a'), aboutOp('c'), ...['a', 'b', 'c', 'd'].map(jobOp)])
  const { names, waiting } = queue.take(1, { spare: 9 })
  assert.deepEqual([names, waiting], ['a b', 2])
  queue.run([deleteOp('q/claims/b')])
  assert.equal(queue.take(1, { spare: 9 }).names, 'b')
})

test('a claim counts an attempt, and applies the defaults of a controlled queue', () => {
  const own = '{"attempts":3,"writes":1,"fromDefaults":["attempts"]}'
  const first = '1 {"attempts":7,"backoffMs":1000,"backoffFactor":2,"writes":0}'
  const bound = ['1 {"attempts":7,"writes":0}', '2 {"attempts":7,"writes":1}', `2 ${OPTIONS}`]
  const table: readonly (readonly [settings: object, appliesDefaults: boolean, records: readonly string[]])[] = [
    [{}, false, ['', '', `1 ${own.replace('1', '0')}`, `2 ${own}`, `2 ${OPTIONS}`]],
    [LIMITED, false, ['', '', '1 {"attempts":3,"writes":0}', `2 ${OPTIONS}`, `2 ${OPTIONS}`]],
    [DEFAULTS, true, ['', '', ...bound]],
    [DEFAULTS, false, [first, first, ...bound]],
  ]
  for (const [settings, appliesDefaults, records] of table) {
    const queue = new TestQueue('packing', { ...BATCHED, ...settings })
    queue.run([aboutOp('a')])
    queue.run([deleteOp('q/about/a'), jobOp('a'), enqueueOp(['b', 'c'], { c: own })])
    queue.run([putOp('q/about/d', own), jobOp('d'), aboutOp('e'), jobOp('e')])
    assert.deepEqual(recordsOf(queue.take(5, { appliesDefaults })), records)
    assert.equal(queue.value('claims', 'a'), 'm 1000')
  }
})

test('a take skips the jobs whose claim or record its transaction has changed, or whose claim key is too long', () => {
  const queue = new TestQueue('packing', {})
  queue.run([jobOp('x'.repeat(1_893)), ...['a', 'b', 'c'].map(jobOp)])
  assert.equal(queue.take(1).names, 'a')
  assert.equal(queue.take(9, {}, [deleteOp('q/claims/a'), aboutOp('b')]).names, 'c')
  const rated = new TestQueue('packing', { flow: { rate: { limit: 9, windowMs: 100 } } })
  rated.run(['a', 'b'].map(jobOp))
  assert.equal(outcomeOf(rated.take(1, {}, [takeOp(1)])), 'asks again')
})

test('a take claims jobs up to a size, and an oversized one alone', () => {
  const queue = new TestQueue('packing', {})
  const sized = (id: string, share: number): RequestOp => putOp(`q/jobs/${id}`, id.padEnd(share * MAX_TAKEN_BYTES))
  queue.run([sized('a', 0.5), sized('b', 0.25), sized('c', 1), jobOp('d')])
  assert.deepEqual([queue.take(9).names, queue.take(9).names], ['a b', 'c'])
})

test('a job that was promoted too early is postponed, a bounded number at a time', () => {
  for (const [settings, group] of [[{}], [LIMITED], [LIMITED, 'g']] as const) {
    const queue = new TestQueue('packing', settings)
    queue.run([aboutOp('a', { atMs: 1_001, group }), aboutOp('b', { atMs: 1_000 }), jobOp('a'), jobOp('b')])
    const { names, nextDueMs } = queue.take(9)
    assert.deepEqual([names, nextDueMs, queue.value('later', 'a')], ['b', 1_001, 'a'])
  }
  const queue = new TestQueue('packing', {})
  queue.run(numbered(MAX_TAKEN + 1).flatMap((id) => [aboutOp(id, { atMs: 2_000 }), jobOp(id)]))
  queue.take(1)
  assert.equal(queue.changes.match(/later/g)?.length, MAX_TAKEN)
})

test('a take reports the next due job, and prefetches nothing while due jobs are left', () => {
  const queue = new TestQueue('packing', {})
  queue.run([...delayedOps('a', 1_000), ...delayedOps('b', 5_000)])
  assert.deepEqual([queue.take(9).nextDueMs, queue.take(9).nextDueMs], [5_000, 5_000])
  queue.run(numbered(MAX_TAKEN + 2).flatMap((id) => delayedOps(id, 900)))
  const { jobs, waiting } = queue.take(1, { spare: 9 })
  assert.deepEqual([jobs.length, waiting], [1, MAX_TAKEN])
})

test('groups share a take with ungrouped jobs, and what is left over is reported', () => {
  const queue = new TestQueue('packing', LIMITED)
  queue.run([...['u1', 'u2', 'u3'].map(jobOp), ...['a1', 'a2', 'a3'].flatMap((id) => pushOps(id, 'a'))])
  const take = (most: number, before: readonly RequestOp[] = []): readonly unknown[] => {
    const { names, waiting } = queue.take(most, {}, before)
    return [names, waiting]
  }
  assert.deepEqual(take(1), ['u1', 4])
  assert.deepEqual(take(3), ['a1 u2 a2', 2])
  assert.deepEqual(take(9, [aboutOp('a3', { group: 'a' })]), ['u3', 1])
  queue.run([putOp('q/jobs/big', 'big'.padEnd(MAX_TAKEN_BYTES)), jobOp('u4'), jobOp('u5'), aboutOp('u5')])
  assert.deepEqual(take(9), ['a3 big', 2])
  assert.deepEqual(take(9, [aboutOp('u5')]), ['u4', 0])
  queue.run(numbered(20).flatMap((id) => pushOps(id, 'a')))
  assert.equal(queue.take(99).jobs.length, MAX_TAKEN)
})

test('only the live claims of its own lease count as parked', () => {
  const table: readonly (readonly [parked: readonly string[] | undefined, names: string])[] = [
    [undefined, ''],
    [['a', 'a'], 'c'],
    [['b', 'gone'], ''],
  ]
  for (const [ids, names] of table) {
    const queue = new TestQueue('packing', { flow: { concurrency: 2 } })
    queue.run(['a', 'b', 'c', 'd'].map(jobOp))
    for (const lease of [1n, 2n]) queue.take(1, { lease })
    assert.equal(queue.take(9, ids && { parked: { ids } }).names, names)
  }
})

const deadOps = (id: string, failedMs: number): RequestOp[] => [
  putOp(`q/dead/${id}`, id),
  putOp(`q/why/${id}`, JSON.stringify({ attempts: 1, writes: 0, failedMs })),
]

test('a take deletes the dead jobs whose retention is over, a bounded number at a time', () => {
  const queue = new TestQueue('packing', { keepDead: '1s' })
  queue.timeMs = 2_000
  queue.run([...['a', 'b', 'c'].flatMap((id) => deadOps(id, 1_000)), ...deadOps('d', 1_001)])
  queue.run([deleteOp('q/dead/b')])
  queue.take(1, {}, [putOp('q/dead/a', 'again')])
  assert.equal(queue.changes, '+dead/a -why/b -dead/c -why/c')
  queue.run(numbered(MAX_EXPIRED).flatMap((id) => deadOps(id, 0)))
  queue.take(1)
  assert.equal(queue.changes.match(/-why/g)?.length, MAX_EXPIRED)
})

test('a counted queue deletes no dead job until all are indexed', () => {
  for (const level of ['order', 'packing'] as const) {
    const queue = new TestQueue('plain', { keepDead: '1s' }, { maxIndexed: 2 })
    queue.run(numbered(5).flatMap((id) => deadOps(id, 0)))
    queue.level = level
    queue.take(1)
    assert.equal(queue.changes === '', level === 'packing')
  }
})

test('a job whose id has no time is dated by the history, since ordered commands', () => {
  for (const level of ['order', 'flow'] as const) {
    const queue = new TestQueue(level, {})
    const { store, engine } = queue.keys
    store.apply({ type: 'clock', request: { term: term(1) }, timeMs: 500 }, engine.writer)
    queue.run([jobOp('a'), enqueueOp(['b'])])
    const timesMs = queue.take(2).jobs.map(({ createdMs }) => createdMs ?? 0)
    assert.deepEqual(timesMs, [level === 'order' ? 1_000 : 0, 0])
  }
})

test('a lost lease counts an attempt only of a job that still exists, and a take reports the batches it frees', () => {
  const queue = new TestQueue('packing', BATCHED)
  queue.run(['a', 'b'].map(jobOp))
  queue.take(2, { lease: 2n })
  queue.run([deleteOp('q/jobs/b'), enqueueOp(['c'])])
  queue.take(1)
  queue.run([deleteOp(`q/workers/${leaseName(1n)}`)])
  assert.equal(queue.take(1).waiting, 1)
  queue.revoke(2n)
  assert.equal(queue.changes, '-claims/a -claims/b +about/a')
})
