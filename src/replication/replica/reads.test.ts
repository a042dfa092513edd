import assert from 'node:assert/strict'
import { test } from 'node:test'
import { failure, logIndex } from '../../platform/base/index.ts'
import { createReads } from './reads.ts'

type Seen = { readonly name: string; readonly ok: boolean }

function start(maxReads = 100): {
  reads: ReturnType<typeof createReads>
  seen: Seen[]
  add: (name: string, deadlineMs?: number) => boolean
} {
  const reads = createReads(maxReads, 500)
  const seen: Seen[] = []
  const add = (name: string, deadlineMs = 1000): boolean =>
    reads.add({ deadlineMs, done: (result) => seen.push({ name, ok: result.ok }) }) === undefined
  return { reads, seen, add }
}

test('all reads of a turn share one context and wait until its index is applied', () => {
  const { reads, seen, add } = start()
  add('a')
  add('b')
  const context = reads.takeContext(0)
  assert.equal(reads.wantsContext(), false)
  reads.confirmed(context, logIndex(5))
  assert.deepEqual(seen, [])
  reads.applied(logIndex(4))
  assert.deepEqual(seen, [])
  reads.applied(logIndex(5))
  assert.equal(reads.release(10), false)
  assert.deepEqual(seen, [
    { name: 'a', ok: true },
    { name: 'b', ok: true },
  ])
  assert.equal(reads.size(), 0)
})

test('a read is not released by a context sent before it arrived', () => {
  const { reads, seen, add } = start()
  reads.applied(logIndex(9))
  add('early')
  const context = reads.takeContext(0)
  add('late')
  reads.confirmed(context, logIndex(5))
  reads.release(10)
  assert.deepEqual(seen, [{ name: 'early', ok: true }])
  reads.confirmed(reads.takeContext(1), logIndex(9))
  reads.release(10)
  assert.deepEqual(seen.at(-1), { name: 'late', ok: true })
})

test('a replica that cannot advance rejects reads beyond its log and keeps the others', () => {
  const { reads, seen, add } = start()
  add('needs 5')
  reads.confirmed(reads.takeContext(0), logIndex(5))
  add('needs 6')
  reads.confirmed(reads.takeContext(0), logIndex(6))
  reads.rejectAfter(logIndex(5), failure('timed-out', 'the disk is full'))
  assert.deepEqual(seen, [{ name: 'needs 6', ok: false }])
  assert.equal(reads.size(), 1)
  reads.applied(logIndex(5))
  reads.release(10)
  assert.deepEqual(seen.at(-1), { name: 'needs 5', ok: true })
})

test('reads of a rejected context get a new one; a late response counts once', () => {
  const { reads, seen, add } = start()
  reads.applied(logIndex(9))
  add('a')
  const refused = reads.takeContext(0)
  reads.refused(refused)
  assert.equal(reads.wantsContext(), true)
  const slow = reads.takeContext(10)
  assert.notEqual(slow, refused)
  reads.expire(509)
  assert.equal(reads.wantsContext(), false)
  reads.expire(600)
  add('b')
  assert.equal(reads.wantsContext(), true)
  // Read `b` arrived after the first ReadIndex request, so that response must not release it.
  assert.equal(reads.takeContext(600), slow)
  const next = reads.takeContext(600)
  assert.equal(reads.wantsContext(), false)
  assert.equal(reads.nextDeadline(), 1000)
  for (let answers = 0; answers < 2; answers++) reads.confirmed(slow, logIndex(1))
  reads.release(10)
  assert.deepEqual(seen, [{ name: 'a', ok: true }])
  reads.confirmed(next, logIndex(1))
  reads.release(10)
  assert.deepEqual(seen.at(-1), { name: 'b', ok: true })
})

test('a deadline ends a read in every state, once', () => {
  const { reads, seen, add } = start()
  add('confirmed', 50)
  reads.confirmed(reads.takeContext(0), logIndex(7))
  add('asked', 50)
  reads.takeContext(0)
  add('fresh', 50)
  add('later', 200)
  assert.equal(reads.nextDeadline(), 50)
  reads.expire(60)
  assert.equal(reads.nextDeadline(), 200)
  assert.deepEqual(seen.map((read) => read.name).sort(), ['asked', 'confirmed', 'fresh'])
  assert.equal(reads.size(), 1)
  reads.applied(logIndex(7))
  reads.release(10)
  assert.equal(seen.length, 3)
})

test('reads that become ready together are released in batches, oldest first', () => {
  const { reads, seen, add } = start()
  for (const name of ['a', 'b', 'c', 'd', 'e']) add(name)
  reads.confirmed(reads.takeContext(0), logIndex(3))
  reads.applied(logIndex(3))
  assert.equal(reads.release(2), true)
  assert.equal(reads.size(), 3)
  add('late')
  assert.equal(reads.release(2), true)
  assert.equal(reads.release(2), false)
  assert.deepEqual(
    seen.map((read) => read.name),
    ['a', 'b', 'c', 'd', 'e'],
  )
  assert.equal(reads.size(), 1)
})

test('reads beyond the limit are rejected, and closing fails the rest', () => {
  const { reads, seen, add } = start(1)
  assert.equal(add('a'), true)
  assert.equal(add('b'), false)
  reads.failAll(failure('stopping', 'the test is over'))
  assert.deepEqual(seen, [{ name: 'a', ok: false }])
  assert.equal(add('c'), true)
})

test('a lease read needs no context but still waits for its index', () => {
  const { reads, seen, add } = start()
  add('asks')
  reads.confirmed(reads.takeContext(0), logIndex(5))
  for (const index of [5, 6])
    reads.add({ deadlineMs: 1000, done: ({ ok }) => seen.push({ name: `by clock ${index}`, ok }) }, logIndex(index))
  assert.equal(reads.wantsContext(), false)
  reads.applied(logIndex(5))
  reads.release(10)
  assert.deepEqual(seen, [
    { name: 'asks', ok: true },
    { name: 'by clock 5', ok: true },
  ])
  assert.equal(reads.size(), 1)
})
