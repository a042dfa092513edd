/** Waiting packed jobs: when a push is packed, and which keys a take, a cancellation or an unpacking changes. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deleteOp, putOp } from '../../../../test/support/mvcc-requests.ts'
import { EMPTY, utf8 } from '../../../platform/base/index.ts'
import type { RequestOp } from '../../../protocol/etcd/index.ts'
import { locateJob, packedId, pushedMsIn, segmentName, siblingId } from '../../../protocol/wire/index.ts'
import { AUTOMATIC, BATCHED, enqueueOp, numbered, OPTIONS, packedOp, setOp, takeOp } from './queue-commands.testkit.ts'
import { TestQueue, type Level } from './queue-commands.testkit.ts'
import { queueNamed } from './queue-keys.ts'
import { hasForeignCursor, isInSegment, takenFromSegment } from './segments.ts'

const QUEUE = queueNamed(utf8('q'))

/** A batched queue with a segment for each word, and a job for each letter. */
function withSegments(words: string, level: Level = 'packing'): TestQueue {
  const queue = new TestQueue(level, BATCHED)
  for (const word of words.split(' ')) queue.run([enqueueOp(word.split(''))])
  return queue
}

const segmentKey = (queue: TestQueue, job: string): string => `q/segments/${locateJob(queue.id(job))?.segment}`
const withoutBatch = ({ changes }: TestQueue): string => changes.replaceAll(/ ?\+(?:workers|held)\S+/g, '')

test('a push is packed only if the index will see its segment and its records', () => {
  type Form = 'batched' | 'automatic' | 'keys'
  const table: readonly (readonly [
    object,
    index: Level | undefined,
    command: Level,
    plain: Form,
    withOptions: Form,
  ])[] = [
    [{}, 'packing', 'packing', 'keys', 'keys'],
    [BATCHED, undefined, 'packing', 'batched', 'keys'],
    [BATCHED, 'plain', 'packing', 'keys', 'keys'],
    [BATCHED, 'batches', 'packing', 'batched', 'keys'],
    [BATCHED, 'packing', 'packing', 'batched', 'batched'],
    [AUTOMATIC, undefined, 'packing', 'keys', 'keys'],
    [AUTOMATIC, 'batches', 'packing', 'keys', 'keys'],
    [AUTOMATIC, 'batches', 'batches', 'batched', 'keys'],
    [AUTOMATIC, 'packing', 'batches', 'automatic', 'automatic'],
  ]
  for (const [settings, index, command, plain, withOptions] of table)
    for (const hasOptions of [false, true]) {
      const [form, row] = [hasOptions ? withOptions : plain, JSON.stringify([settings, index, command, hasOptions])]
      const queue = index === undefined ? new TestQueue(command) : new TestQueue(index, {})
      queue.level = command
      queue.run([setOp(settings)])
      const [response] = queue.run([enqueueOp(['a', 'b'], hasOptions ? { b: OPTIONS } : {})]).responses
      assert.ok(response?.type === 'enqueue')
      const { isBatched, isAutomatic = false } = response.enqueue
      assert.deepEqual([isBatched, isAutomatic], [form === 'batched', form === 'automatic'], row)
      const ownKeys = hasOptions ? '+jobs/a +about/b +jobs/b' : '+jobs/a +jobs/b'
      assert.equal(queue.changes, form === 'keys' ? ownKeys : '+segments/a', row)
      const noted = queue.keys.store.queues.packing.queueWithOptions({ key: utf8('q/'), rangeEnd: EMPTY }, 99)
      assert.equal(noted !== undefined, hasOptions && form !== 'keys', row)
    }
})

test('a job has the time of the cluster, or else of its producer', () => {
  const timesMs = [1_000, 0].map((clusterMs) => {
    const queue = new TestQueue('packing')
    queue.timeMs = clusterMs
    queue.run([{ type: 'enqueue', enqueue: { queue: utf8('q'), jobs: [utf8('a')], timeMs: 77 } }])
    return pushedMsIn(queue.id('a'))
  })
  assert.deepEqual(timesMs, [1_000, 77])
})

test('a push overwrites no key, and fails if its keys are too long', () => {
  const queue = new TestQueue('packing')
  queue.run([putOp(`q/jobs/${packedId(segmentName(3, 0, 1_000), 1, 1_000)}`, 'mine')])
  assert.equal(queue.attempt([enqueueOp(['a', 'b'])]), 'already-exists')
  const tooLong: RequestOp = { type: 'enqueue', enqueue: { queue: utf8('q'.repeat(1_890)), jobs: [EMPTY] } }
  assert.equal(queue.attempt([tooLong]), 'invalid-request')
})

test('a take moves the cursor, and deletes a segment with its last job', () => {
  const queue = new TestQueue('packing', BATCHED)
  queue.run([putOp('q/jobs/own', 'own')])
  for (const word of ['abc', 'd', 'ef', 'g']) queue.run([enqueueOp(word.split(''))])
  queue.run([putOp('q/jobs/last', 'last')])
  const transcript: readonly (readonly [
    most: number,
    jobs: string,
    changes: string,
    waiting: number,
    taken: number,
  ])[] = [
    [1, 'own', '+claims/own', 8, 0],
    [2, 'a b', 'cursor=c', 6, 2],
    [0, '', '', 6, 2],
    [1, 'c', '-segments/a -cursor', 5, 0],
    [2, 'd e', '-segments/d cursor=f', 3, 1],
    [1, 'f', '-segments/e -cursor', 2, 0],
    [3, 'g last', '-segments/g +claims/last', 0, 0],
  ]
  for (const [at, [most, ...expected]] of transcript.entries()) {
    const { names, waiting } = queue.take(most, { mark: `m${at}` })
    assert.deepEqual([names, withoutBatch(queue), waiting, takenFromSegment(queue.reader, QUEUE)], expected)
    assert.equal(hasForeignCursor(queue.reader, QUEUE), false)
  }
})

test('a job that overtakes a partly taken segment leaves the cursor alone', () => {
  const queue = withSegments('ab')
  queue.take(1)
  queue.run([putOp('q/about/urgent', '{"priority":1}'), putOp('q/jobs/urgent', 'urgent')])
  assert.deepEqual([queue.take(1).names, queue.changes], ['urgent', '+claims/urgent +about/urgent'])
})

test('a take stops at a segment or a cursor that its transaction has changed', () => {
  assert.equal(withSegments('ab').take(9, {}, [enqueueOp(['c'])]).names, 'a b')
  assert.equal(withSegments('abc d').take(9, {}, [takeOp(1, { mark: 'first' })]).names, '')
  const queue = withSegments('a bc d')
  const { names, waiting } = queue.take(9, {}, [packedOp('cancel', [queue.id('c')])])
  assert.deepEqual([names, waiting], ['a', 2])
})

test('a cursor whose segment is gone or overwritten hides no job, and a foreign one is kept', () => {
  for (const damage of [deleteOp, (key: string) => putOp(key, 'mine')]) {
    const queue = withSegments('ab c')
    queue.take(1, { mark: 'first' })
    queue.run([damage(segmentKey(queue, 'a'))])
    assert.equal(takenFromSegment(queue.reader, QUEUE), 0)
    assert.equal(queue.act(packedOp('count')).waiting, 1)
    assert.deepEqual([queue.take(9).names, withoutBatch(queue)], ['c', '-segments/c -cursor'])
  }
  const queue = withSegments('ab')
  queue.run([putOp('q/cursor', 'mine')])
  assert.equal(hasForeignCursor(queue.reader, QUEUE), true)
  assert.deepEqual([queue.take(9).names, withoutBatch(queue)], ['a b', '-segments/a'])
})

test('only a counted queue unpacks whole segments', () => {
  for (const [level, waiting] of [
    ['packing', 1],
    ['batches', 3],
  ] as const) {
    const queue = new TestQueue(level, BATCHED)
    queue.run([
      enqueueOp(numbered(254)),
      enqueueOp(['z']),
      enqueueOp(['a', 'b', 'c']),
      enqueueOp(['d']),
      setOp({ batched: false }),
    ])
    queue.act(packedOp('unbatch'))
    assert.equal(queue.act(packedOp('count')).waiting, waiting)
  }
})

test('only a waiting job can be cancelled, and the last one takes its segment and its cursor along', () => {
  const queue = withSegments('abcd e f')
  const cancel = (id: string): readonly unknown[] => [queue.act(packedOp('cancel', [id])).isChanged, queue.changes]
  assert.deepEqual(cancel(queue.id('f')), [true, '-segments/f'])
  queue.take(1)
  assert.deepEqual(
    ['a', 'b'].map((job) => isInSegment(queue.reader, QUEUE, queue.id(job))),
    [false, true],
  )
  for (const id of ['custom', queue.id('a'), queue.id('f'), `${queue.id('b')}0`, siblingId(queue.id('a'), 9)])
    assert.deepEqual(cancel(id), [false, ''], id)
  assert.deepEqual(cancel(queue.id('e')), [true, '-segments/e'])
  assert.deepEqual(cancel(queue.id('c')), [true, '+segments/a'])
  assert.deepEqual(cancel(queue.id('c')), [false, ''])
  assert.deepEqual(cancel(queue.id('b')), [true, '+segments/a'])
  assert.deepEqual(cancel(queue.id('d')), [true, '-segments/a -cursor'])
})

test('a cancellation is refused if its transaction has changed the segment or the cursor', () => {
  const queue = withSegments('abc')
  const cancel = (job: string): RequestOp => packedOp('cancel', [queue.id(job)])
  for (const first of [cancel('a'), takeOp(1)]) assert.equal(queue.attempt([first, cancel('c')]), 'ErrDuplicateKey')
})

test('older commands skip the records of a segment, as older servers do', () => {
  const source = new TestQueue('packing', BATCHED)
  source.run([enqueueOp(['a', 'b', 'c'], { b: OPTIONS })])
  const key = segmentKey(source, 'a')
  const table: readonly (readonly [cancel: Level, take: Level, hasRecord: readonly boolean[]])[] = [
    ['packing', 'packing', [true, false]],
    ['batches', 'packing', [false, false]],
    ['packing', 'batches', [false, false]],
  ]
  for (const [cancel, take, expected] of table) {
    const queue = new TestQueue(cancel)
    queue.run([putOp(key, source.get(key)?.value ?? EMPTY)])
    queue.act(packedOp('cancel', [source.id('a')]))
    queue.level = take
    const { names, jobs } = queue.take(9)
    assert.deepEqual([names, jobs.map(({ about }) => about !== undefined)], ['b c', expected])
  }
})

test('the count has the waiting jobs ahead of an id, and no key that only looks like a segment', () => {
  const queue = withSegments('abc de f')
  queue.take(1)
  queue.run([putOp('q/segments/0', queue.get(segmentKey(queue, 'f'))?.value ?? EMPTY)])
  const ahead = ['a', 'b', 'c', 'd', 'e', 'f'].map((job) => queue.act(packedOp('count', [queue.id(job)])).waiting)
  assert.deepEqual([ahead, queue.act(packedOp('count')).waiting], [[0, 0, 1, 2, 3, 4], 5])
  const bounded = new TestQueue('packing', BATCHED, { maxPairsPerWrite: 1 })
  bounded.run([enqueueOp(['a']), enqueueOp(['b'])])
  assert.equal(bounded.attempt([packedOp('count')]), 'request-too-large')
})
