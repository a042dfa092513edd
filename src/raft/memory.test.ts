/** A Raft node's memory stays bounded. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { logIndex, memberId, term } from '../platform/base/index.ts'
import { createLeaderReads, MAX_READS } from './read-index-queue.ts'
import { addToTail, truncateTail, dropThrough, emptyTail, type LogTail, sliceOfBytes, trimTail } from './log-tail.ts'

const ONE = memberId(1n)
const ENTRY_BYTES = 1_000
const MAX_BYTES = 20_000

/** The bytes and the array slots that the tail holds. */
function heldBy({ entries }: LogTail): { readonly bytes: number; readonly places: number } {
  return { bytes: entries.reduce((sum, { data }) => sum + data.length, 0), places: entries.length }
}

test('evicted entries take no memory, and the others are still found', () => {
  const tail = emptyTail(1)
  const find = (index: number): number | undefined => sliceOfBytes(tail, index, 1)[0]?.index
  for (let index = 1; index <= 20_000; index++) {
    const data = new Uint8Array(ENTRY_BYTES)
    addToTail(tail, { index: logIndex(index), term: term(1), type: 'normal', data })
    // What is not durable yet stays, also if it is too much.
    const persisted = index % 100 === 0 ? index : index - (index % 100)
    trimTail(tail, persisted, MAX_BYTES)
    const { bytes, places } = heldBy(tail)
    assert.ok(bytes <= Math.max(MAX_BYTES, (index - persisted) * ENTRY_BYTES), `${bytes} bytes at ${index}`)
    assert.ok(places <= 2_300, `${places} places at ${index}`)
    assert.deepEqual([find(tail.first), find(index)], [tail.first, index])
  }
  dropThrough(tail, 19_995)
  assert.deepEqual([tail.first, heldBy(tail).bytes, find(19_996)], [19_996, 5 * ENTRY_BYTES, 19_996])
  truncateTail(tail, 19_998)
  assert.deepEqual([heldBy(tail).bytes, sliceOfBytes(tail, 19_996, 1e9).length], [3 * ENTRY_BYTES, 3])
  truncateTail(tail, 19_990)
  assert.deepEqual([heldBy(tail), tail.first, tail.sizeBytes], [{ bytes: 0, places: 0 }, 19_991, 0])
})

test('a leader forgets when it sent a heartbeat as soon as no lease can depend on it', () => {
  const keepMs = 1_000
  const reads = createLeaderReads(keepMs)
  let members = 0n
  /** When the heartbeat of this round was sent, as a member that has never answered before shows. */
  const sentAt = (round: number): number => {
    const member = memberId(++members)
    reads.ack(member, round, true)
    return reads.leaseGrantedAt(member)
  }
  for (let now = 0; now < 20_000; now += 10) {
    const round = reads.nextRound(now, true)
    for (const agoMs of [0, 10, keepMs])
      assert.equal(sentAt(round - agoMs / 10), now < agoMs ? Number.NEGATIVE_INFINITY : now - agoMs)
    // Some more are kept, so that not every round has to remove one.
    assert.equal(sentAt(round - keepMs / 10 - 66), Number.NEGATIVE_INFINITY)
  }
  // After a long pause nothing of before is left.
  const last = reads.nextRound(1_000_000, true)
  assert.deepEqual([sentAt(last - 1), sentAt(last)], [Number.NEGATIVE_INFINITY, 1_000_000])
  assert.equal(sentAt(reads.nextRound(1_000_001, false)), Number.NEGATIVE_INFINITY, 'it asked for no promise')
})

test('pending reads are bounded, whether or not their round has started', () => {
  const reads = createLeaderReads(1_000)
  for (let context = 0; context < MAX_READS; context++) {
    assert.ok(reads.request(ONE, context))
    if (context === MAX_READS / 2) reads.begin(logIndex(1))
  }
  assert.equal(reads.request(ONE, MAX_READS), false)
  reads.nextRound(0, false)
  assert.equal(reads.confirm(1).length, MAX_READS / 2 + 1)
  assert.ok(reads.request(ONE, MAX_READS))
  assert.equal(reads.drain().length, MAX_READS / 2)
  assert.equal(reads.hasRequested(), false)
})
