/** Claimed packed jobs: which keys each action on a batch changes, and what compares on its jobs see. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { deleteOp, putOp, readRange, txnRequest } from '../../../../test/support/mvcc-requests.ts'
import { EMPTY, text, utf8 } from '../../../platform/base/index.ts'
import { SEED } from '../../../platform/base/property-seed.testkit.ts'
import {
  COMPARE_RESULT,
  COMPARE_TARGET,
  JOB_LIST,
  KEY_VALUE,
  PACKED_ACTION,
  TXN_RESPONSE,
} from '../../../protocol/etcd/index.ts'
import type { Compare, RequestOp, TakeRequest } from '../../../protocol/etcd/index.ts'
import { batchName, leaseName, siblingId } from '../../../protocol/wire/index.ts'
import {
  BATCHED,
  enqueueOp,
  numbered,
  OPTIONS,
  packedOp,
  takeOp,
  TestQueue,
  type Level,
} from './queue-commands.testkit.ts'

const BATCH = batchName(1n, 'm')
const HELD = `q/held/${BATCH}`
const WORKER = `q/workers/${leaseName(1n)}`
const STARTED = '{"attempts":3,"writes":0}'

/** The jobs `a`, `b` and `c` are in the batch. `b` has options, if the level knows them. */
function withBatch(level: Level = 'packing'): TestQueue {
  const queue = new TestQueue(level, BATCHED)
  queue.run([enqueueOp(['a', 'b', 'c'], level === 'packing' ? { b: OPTIONS } : {})])
  queue.take(3)
  return queue
}

function action(queue: TestQueue, name: Parameters<typeof packedOp>[0], ...jobs: readonly string[]): RequestOp {
  return packedOp(
    name,
    jobs.map((job) => queue.id(job)),
    BATCH,
  )
}

function equals(
  key: string,
  type: 'version' | 'create' | 'mod',
  revision: number,
  more: Partial<Compare> = {},
): Compare {
  const compare = { key: utf8(key), rangeEnd: EMPTY, result: COMPARE_RESULT.equal, target: COMPARE_TARGET[type] }
  return { ...compare, operand: { type, revision }, ...more }
}

test('jobs are claimed as a batch only if its keys are free, and otherwise one by one', () => {
  const unpacked = '+jobs/a +claims/a'
  type Row = readonly [earlier: readonly RequestOp[], same: readonly RequestOp[], Partial<TakeRequest>, changes: string]
  const table: readonly Row[] = [
    [[], [], {}, '+workers/1 +held/1/m'],
    [[putOp(WORKER, '', { lease: 1n })], [], {}, '+held/1/m'],
    [[], [], { packs: false }, unpacked],
    [[], [], { mark: 'm'.repeat(1_900) }, unpacked],
    [[putOp(HELD, 'mine')], [], {}, unpacked],
    [[putOp(HELD, 'mine')], [deleteOp(HELD)], {}, unpacked],
    [[putOp(WORKER, '', { lease: 2n })], [], {}, unpacked],
  ]
  for (const [earlier, same, request, changes] of table) {
    const queue = new TestQueue('packing', BATCHED)
    queue.run([...earlier, enqueueOp(['a'])])
    const { jobs } = queue.take(1, request, same)
    assert.deepEqual(
      [queue.changes.split('-segments/a ')[1], jobs[0]?.isPacked === true],
      [changes, changes !== unpacked],
    )
    assert.equal(queue.value('claims', 'a'), changes === unpacked ? `${request.mark ?? 'm'} 1000` : '')
    assert.deepEqual([queue.take(1, { lease: 2n }).names, queue.changes], ['', ''])
  }
})

test('the key of a worker is backdated only in a counted queue', () => {
  const ages = (['packing', 'batches'] as const).map((level) => {
    const { modRevision, createRevision } = withBatch(level).get(WORKER) ?? assert.fail()
    return modRevision - createRevision
  })
  assert.deepEqual(ages, [1, 0])
})

test('an action changes only the jobs that it names, and a release all of them', () => {
  const table: readonly (readonly ['complete' | 'unpack' | 'release', jobs: string, changes: string, held: number])[] =
    [
      ['complete', 'a', '+held/1/m', 2],
      ['complete', 'abc', '-held/1/m', 0],
      ['complete', 'x', '', 3],
      ['unpack', 'b', '+held/1/m +about/b +jobs/b +claims/b', 2],
      ['unpack', 'x', '', 3],
      ['release', '', '-held/1/m +jobs/a +about/b +jobs/b +jobs/c', 0],
    ]
  for (const [name, jobs, changes, held] of table) {
    const queue = withBatch()
    const { isChanged } = queue.act(action(queue, name, ...jobs.split('')))
    assert.deepEqual([isChanged, queue.changes, queue.act(packedOp('count')).held], [changes !== '', changes, held])
    if (changes.includes('about')) assert.equal(queue.value('about', 'b'), name === 'release' ? OPTIONS : STARTED)
  }
  const queue = withBatch()
  assert.equal(queue.attempt([action(queue, 'complete', 'a'), action(queue, 'complete', 'b')]), 'ErrDuplicateKey')
})

test('an unpacked job keeps its claim, and completing it deletes its keys but not those of a successor', () => {
  const table: readonly (readonly [Level, hasSuccessor: boolean, changes: string])[] = [
    ['packing', false, '-jobs/b -claims/b -about/b'],
    ['packing', true, '+about/b -jobs/b -claims/b'],
    ['batches', false, '-jobs/b -claims/b'],
  ]
  for (const [level, hasSuccessor, changes] of table) {
    const queue = withBatch(level)
    const token = queue.get(HELD)?.createRevision
    queue.timeMs++
    queue.run([action(queue, 'unpack', 'a', 'b', 'c')])
    const { createRevision, lease } = queue.get(queue.key('claims', 'b')) ?? assert.fail()
    assert.deepEqual([createRevision, lease, queue.value('claims', 'b')], [token, 1n, 'm 1000'])
    const about = putOp(queue.key('about', 'b'), OPTIONS)
    queue.run([about])
    assert.deepEqual([queue.act(action(queue, 'unpack', 'b')).isChanged, queue.changes], [false, ''])
    const { isChanged } = queue.act(action(queue, 'complete', 'b'), hasSuccessor ? [about] : [])
    assert.deepEqual([isChanged, queue.changes], [false, changes])
  }
})

test('unpacking overwrites neither a job with the same id nor a claim', () => {
  const queue = withBatch()
  queue.run([putOp(queue.key('jobs', 'a'), 'twin'), putOp(queue.key('claims', 'c'), 'other')])
  queue.run([action(queue, 'unpack', 'a', 'c')])
  assert.equal(queue.changes, '+held/1/m +jobs/c')
  queue.run([putOp(queue.key('jobs', 'b'), 'twin')])
  queue.revoke(1n)
  assert.equal(queue.changes, '-workers/1 -held/1/m')
})

test('the jobs of a lost worker become free, and their attempt counts', () => {
  const freed = '-held/1/m +jobs/a +about/a +about/b +jobs/b +jobs/c +about/c'
  const revoked = withBatch()
  revoked.revoke(1n)
  assert.deepEqual([revoked.changes, revoked.value('about', 'b')], [`-workers/1 ${freed}`, STARTED])
  for (const loss of [deleteOp(WORKER), putOp(WORKER, ''), putOp(WORKER, '', { lease: 2n })]) {
    const queue = withBatch()
    queue.run([loss])
    assert.deepEqual([queue.take(0, { lease: 2n }).waiting > 0, queue.changes], [true, freed])
    assert.equal(queue.take(9, { lease: 2n }).names, 'a b c')
  }
})

/** A store without leases that has the batch of `source` under these names, as after a restore. */
function restored(source: TestQueue, level: Level, names: readonly string[]): TestQueue {
  const queue = new TestQueue(level, BATCHED)
  queue.run(names.map((name) => putOp(`q/held/${name}`, source.get(HELD)?.value ?? EMPTY)))
  return queue
}

test('a take frees four batches of the first lost worker, but none that its transaction has changed', () => {
  const source = withBatch()
  const names = [...['a', 'b', 'c', 'd', 'e'].map((mark) => batchName(0n, mark)), batchName(8n, 'a')]
  const queue = restored(source, 'packing', names)
  queue.run([putOp(`q/workers/${leaseName(0n)}`, '')])
  queue.take(0, {}, [packedOp('complete', [source.id('a')], names[0])])
  assert.deepEqual(queue.changes.match(/.held\S+|claims/g), ['+held/0/a', '-held/0/b', '-held/0/c', '-held/0/d'])
})

test('older commands skip the records of a batch, as older servers do', () => {
  const source = withBatch()
  for (const op of [takeOp(0), packedOp('unpack', [source.id('b')], BATCH)])
    for (const level of ['packing', 'batches'] as const) {
      const queue = restored(source, level, [BATCH])
      queue.run([op])
      assert.equal(queue.value('jobs', source.id('b')), 'b')
      assert.equal(queue.value('about', source.id('b')) === STARTED, level === 'packing')
    }
})

test('the count has the jobs of all batches, and no key that only looks like one', () => {
  const source = withBatch()
  const queue = restored(source, 'packing', [BATCH, '0', batchName(-1n, 'm')])
  queue.run([putOp(`q/held/${batchName(2n, 'm')}`, 'mine')])
  assert.equal(queue.act(packedOp('count')).held, 6)
  const bounded = new TestQueue('packing', BATCHED, { maxPairsPerWrite: 1 })
  bounded.run([putOp('q/held/0', ''), putOp('q/held/1', '')])
  assert.equal(bounded.attempt([packedOp('count')]), 'request-too-large')
})

test('to the compare that deduplicates, a packed job of a counted queue exists', () => {
  const queue = withBatch()
  queue.run([enqueueOp(['d', 'e'])])
  queue.take(1, { mark: 'second' })
  queue.run([action(queue, 'complete', 'a')])
  const isMissing = (job: string, more: Partial<Compare> = {}, of = queue): boolean =>
    of.run([], [equals(of.key('jobs', job), 'version', 0, more)]).succeeded
  const jobs = ['a', 'b', 'd', 'e', 'custom', siblingId(queue.id('a'), 9)]
  assert.deepEqual(
    jobs.map((job) => isMissing(job)),
    [true, false, false, false, true, true],
  )
  assert.equal(isMissing('b', { operand: undefined }), false)
  assert.equal(isMissing('b', {}, withBatch('batches')), true)
  const others: readonly Partial<Compare>[] = [
    { target: COMPARE_TARGET.create, operand: { type: 'create', revision: 0 } },
    { result: COMPARE_RESULT.less, operand: { type: 'version', revision: 1 } },
    { rangeEnd: utf8('q/jobs0') },
    { key: utf8(`other/jobs/${queue.id('b')}`) },
  ]
  for (const [at, other] of others.entries()) assert.equal(isMissing('b', other), true, `${at}`)
  const readOnly = readRange(queue.keys.store, txnRequest([equals(queue.key('jobs', 'b'), 'version', 0)], []))
  const response = readOnly.ok ? TXN_RESPONSE.decode(readOnly.value.body) : readOnly
  assert.equal(response.ok && response.value.succeeded, true)
  queue.run([putOp(queue.key('jobs', 'b'), 'twin')])
  assert.equal(isMissing('b', { operand: { type: 'version', revision: 1 } }), true)
  assert.equal(isMissing('b', { result: COMPARE_RESULT.greater }), true)
})

test('a compare on a claim sees the token of its batch, if the job is in that batch', () => {
  const queue = withBatch()
  queue.run([enqueueOp(['d'])])
  queue.take(1, { mark: 'second' })
  const second = batchName(1n, 'second')
  const [token = 0, secondToken = 0] = [HELD, `q/held/${second}`].map((key) => queue.get(key)?.createRevision)
  queue.run([action(queue, 'complete', 'c')])
  const claim = (job: string, revision: number, more: Partial<Compare> = {}): Compare =>
    equals(queue.key('claims', job), 'create', revision, { batch: BATCH, ...more })
  const holding = [
    claim('a', token),
    claim('d', secondToken, { batch: second }),
    claim('b', token),
    equals(`other/claims/${queue.id('a')}`, 'create', 0, { batch: BATCH }),
    equals(queue.key('claims', 'a'), 'mod', token, { batch: BATCH }),
    equals(queue.key('jobs', 'a'), 'create', 0, { batch: BATCH }),
    claim('c', 0),
    claim('d', 0),
    claim('a', 0, { batch: batchName(2n, 'm') }),
    claim('a', 0, { rangeEnd: utf8('q/claims0') }),
  ]
  assert.equal(queue.run([], holding).succeeded, true)
  assert.equal(queue.run([], [claim('a', secondToken)]).succeeded, false)
})

/** The names of the batches in which the servers find a job, as they do for a client's `get`. */
function batchesOf(queue: TestQueue, job: string): readonly string[] {
  const query = { list: JOB_LIST.held, after: EMPTY, limit: 1, revisions: [] }
  const packed = { queue: utf8('q'), action: PACKED_ACTION.list, batch: '', ids: [queue.id(job)], query }
  const [response] = queue.run([{ type: 'packed', packed }]).responses
  const page = (response?.type === 'packed' && response.packed.page) || assert.fail()
  return page.kvs.map((bytes) => {
    const pair = KEY_VALUE.decode(bytes)
    return pair.ok ? text(pair.value.key).slice('q/held/'.length) : assert.fail()
  })
}

test('a job is found until it completes, however many takes are in progress', () => {
  const jobs = numbered(24)
  const step = fc.record({
    type: fc.constantFrom('take', 'take', 'take', 'take', 'complete', 'unpack', 'release'),
    lease: fc.constantFrom(1n, 2n),
    draw: fc.nat(99),
  })
  let mostBatches = 0
  const property = fc.property(fc.array(step, { maxLength: 30, size: 'max' }), (steps) => {
    const queue = new TestQueue('packing', BATCHED)
    queue.run([enqueueOp(jobs)])
    const batchOf = new Map<string, string>()
    const completed = new Set<string>()
    for (const [at, { type, lease, draw }] of steps.entries()) {
      if (type === 'take') {
        for (const { job, isPacked } of queue.take(1 + (draw % 2), { lease, mark: `m${at}` }).jobs)
          if (isPacked === true) batchOf.set(text(job?.value ?? EMPTY), batchName(lease, `m${at}`))
        continue
      }
      const chosen = [...batchOf][draw % batchOf.size]
      if (chosen === undefined) continue
      const [job, batch] = chosen
      queue.run([packedOp(type, [queue.id(job)], batch)])
      if (type === 'complete') completed.add(job)
      for (const [other, own] of batchOf) if (type === 'release' ? own === batch : other === job) batchOf.delete(other)
    }
    mostBatches = Math.max(mostBatches, new Set(batchOf.values()).size)
    for (const job of jobs) {
      const isMissing = queue.run([], [equals(queue.key('jobs', job), 'version', 0)]).succeeded
      assert.equal(isMissing, completed.has(job), job)
      assert.deepEqual(batchesOf(queue, job), batchOf.has(job) ? [batchOf.get(job)] : [], job)
    }
  })
  fc.assert(property, { seed: SEED, numRuns: 30 })
  assert.ok(mostBatches > 6, `only ${mostBatches} batches at once, which a bounded step would almost cover`)
})
