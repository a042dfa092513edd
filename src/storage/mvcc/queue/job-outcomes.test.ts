/** Job outcome counts, lost attempts, queue settings, and reading backup records. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deleteOp, putOp, shown, testStore, txnRequest } from '../../../../test/support/mvcc-requests.ts'
import { text, utf8 } from '../../../platform/base/index.ts'
import type { RequestOp } from '../../../protocol/etcd/index.ts'
import { type JobOutcomes, jobOutcomesIn, liveRecordOf } from '../index.ts'
import { readSettings } from './queue-settings.ts'

test('a job counts as done or as failed only if it leaves its queue together with its claim', () => {
  const ending = (queue: string, id: string): RequestOp[] =>
    [`${queue}/jobs/${id}`, `${queue}/claims/${id}`].map((key) => deleteOp(key))
  const endsOf = (operations: readonly RequestOp[]): readonly JobOutcomes[] => {
    let ends: readonly JobOutcomes[] = []
    const { put, txn } = testStore(undefined, [], { onWritten: (changes) => void (ends = jobOutcomesIn(changes)) })
    for (const queue of ['ä', 'b', ''])
      for (const key of ['jobs/1', 'claims/1', 'jobs/2', 'claims/2', 'jobs/3']) put(`${queue}/${key}`, '')
    txn([], operations)
    return ends
  }
  assert.deepEqual(endsOf([...ending('ä', '1'), ...ending('ä', '2'), ...ending('b', '1'), putOp('b/dead/1', '')]), [
    { queue: 'ä', done: 2, failed: 0, failedAttempts: 0 },
    { queue: 'b', done: 0, failed: 1, failedAttempts: 1 },
  ])
  for (const operations of [
    [...ending('b', '1'), putOp('b/later/1', '')],
    [deleteOp('b/claims/1')],
    [deleteOp('b/jobs/1'), putOp('b/claims/1', '')],
    ending('b', '3'),
    ending('', '1'),
  ])
    assert.deepEqual(endsOf(operations), [])
})

test('a failed attempt counts once, and an error that is only carried along does not', () => {
  const step = `q/steps/${'a'.repeat(32)}/charge`
  const cases: readonly (readonly [key: string, before: object, after: object, count: number])[] = [
    ['q/about/1', {}, { error: 'no', failedMs: 1 }, 1],
    ['q/about/1', { error: 'no', failedMs: 1 }, { error: 'no', failedMs: 2 }, 1],
    ['q/about/1', { error: 'no', failedMs: 1 }, { error: 'no', failedMs: 1, atMs: 9 }, 0],
    ['q/about/1', { error: 'of BullMQ', writes: 1 }, { error: 'of BullMQ', writes: 2 }, 1],
    ['q/about/1', { error: 'of BullMQ', writes: 1 }, { error: 'of BullMQ', writes: 3 }, 0],
    [step, { failedAttempts: 1 }, { state: 'retrying', failedAttempts: 2 }, 1],
    [step, { failedAttempts: 1 }, { state: 'completed', failedAttempts: 1, order: 0 }, 0],
    [step, {}, { state: 'failed', failedAttempts: 1 }, 0],
    [step, { state: 'failed', failedAttempts: 1 }, { state: 'failed', failedAttempts: 1, order: 0 }, 1],
    ['q/steps/of-an-application', {}, { failedAttempts: 1 }, 0],
  ]
  for (const [key, before, after, count] of cases) {
    let outcomes: readonly JobOutcomes[] = []
    const { put, txn } = testStore(undefined, [], { onWritten: (changes) => void (outcomes = jobOutcomesIn(changes)) })
    put('q/claims/1', '')
    put(key, JSON.stringify(before))
    txn([], [putOp(key, JSON.stringify(after)), ...(key === step ? [] : [deleteOp('q/claims/1')])])
    assert.equal(outcomes[0]?.failedAttempts ?? 0, count, JSON.stringify(after))
  }
})

test('the attempt of a lost worker counts once, whatever its queue is called', () => {
  for (const queue of ['q', 'q/', 'a//q', 'a/claims/q']) {
    const { store, engine, put, range } = testStore()
    put(`${queue}/jobs/1`, '')
    const take = { queue: utf8(queue), lease: 7n, mark: 'm', most: 1, spare: 0, ttl: 60 }
    store.apply({ type: 'do', request: txnRequest([], [{ type: 'take', take }]), timeMs: 1 }, engine.writer)
    store.apply({ type: 'leaseRevoke', request: { id: 7n } }, engine.writer)
    assert.deepEqual(shown(range('a', 'z', { keysOnly: true })), [`${queue}/about/1=`, `${queue}/jobs/1=`])
  }
})

test('only small, valid settings pause a queue; any other value is ignored', () => {
  const paused = '{"paused":true}'
  const settings = [paused.padEnd(1_024), '{"paused":1}', paused.padEnd(1_025), 'null', '"paused"', '{']
  assert.deepEqual(
    settings.map((one) => readSettings(utf8(one))).map(({ isPaused, written }) => [isPaused, written.length]),
    [
      [true, 1_024],
      [false, 12],
      [false, 0],
      [false, 0],
      [false, 0],
      [false, 0],
    ],
  )
})

test('the records of a backup give each key that exists once, with its newest value, and each lease', () => {
  const { engine, put, deleteRange } = testStore(undefined, [7n])
  for (const value of ['old', 'new']) for (const key of ['a', 'a\0', 'a\0\0b', 'gone']) put(key, value, { lease: 7n })
  deleteRange('gone')
  const found = engine.pairs.flatMap(({ key, value }) => liveRecordOf(key, value) ?? [])
  assert.deepEqual(
    found.map((one) => (one.type === 'pair' ? `${text(one.pair.key)}=${text(one.pair.value)}` : one.lease)),
    ['a=new', 'a\0=new', 'a\0\0b=new', { id: 7n, ttl: 60, remaining: 0 }],
  )
})
