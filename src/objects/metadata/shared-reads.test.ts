import assert from 'node:assert/strict'
import { test } from 'node:test'
import { err, latin1, ok, utf8 } from '../../platform/base/index.ts'
import type { RangeRequest, RangeResponse } from '../../protocol/etcd/index.ts'
import { bucketRange } from './buckets.ts'
import { shareReads } from './shared-reads.ts'
import type { MetadataStore, StoreError } from './store.ts'
import { prefixRange, range, readAt } from './transactions.ts'

const key = (name: string): RangeRequest => range(utf8(name))

function open() {
  const turn: (() => void)[] = []
  const sent: { ranges: readonly RangeRequest[]; untilMs: number; done: Parameters<MetadataStore['read']>[2] }[] = []
  const shared = shareReads<StoreError>({ endOfTurn: (run) => void turn.push(run) }, (ranges, untilMs, done) => {
    sent.push({ ranges, untilMs, done })
  })
  /** Each response's `count` is its position in the transaction. */
  const results: (readonly number[] | string)[] = []
  return {
    sent,
    results,
    read: (ranges: readonly RangeRequest[], untilMs = 1_000) =>
      shared(ranges, untilMs, (got) => results.push(got.ok ? got.value.map(({ count }) => count) : got.error.code)),
    endTurn() {
      for (const run of turn.splice(0)) run()
    },
    answer(at: number) {
      sent[at]?.done(ok(sent[at].ranges.map((_, count) => ({ count }) as RangeResponse)))
    },
  }
}

test('the reads of one turn share a transaction, in which each range is read once', () => {
  const { read, endTurn, sent, answer: response, results } = open()
  const bucket = bucketRange('b')
  read([bucket, key('one')])
  read([key('two'), bucket, range(bucket.key)])
  endTurn()
  assert.equal(sent.length, 1)
  response(0)
  assert.deepEqual(results, [
    [0, 1],
    [2, 0, 3],
  ])
})

test('a read never joins a transaction that has begun, which might miss a later write', () => {
  const { read, endTurn, sent, answer: response, results } = open()
  read([key('one')])
  endTurn()
  read([key('one')])
  endTurn()
  response(0)
  assert.deepEqual([sent.length, results.length], [2, 1])
})

test('listings and reads at a revision are sent alone, at once', () => {
  const { read, sent } = open()
  read([key('one'), prefixRange('p/')])
  read([readAt(key('two'), 7)])
  assert.deepEqual(
    sent.map(({ ranges }) => ranges.map((one) => latin1(one.key))),
    [['one', 'p/'], ['two']],
  )
})

test('a transaction is bounded in size, and outlasts no deadline of its reads', () => {
  const { read, endTurn, sent } = open()
  for (let i = 0; i < 100; i++) read([key(`a${i}`), key(`b${i}`)])
  for (const untilMs of [999, 1_050, 5_000]) read([key(`${untilMs}`)], untilMs)
  endTurn()
  assert.deepEqual(
    sent.map(({ ranges, untilMs }) => `${ranges.length} until ${untilMs}`),
    ['80 until 1000', '80 until 1000', '40 until 1000', '2 until 999', '1 until 5000'],
  )
})

test('a failure reaches every read of the transaction', () => {
  const { read, endTurn, sent, results } = open()
  read([key('one')])
  read([key('two')])
  endTurn()
  sent[0]?.done(err({ code: 'ServiceUnavailable', message: 'no leader' }))
  assert.deepEqual(results, ['ServiceUnavailable', 'ServiceUnavailable'])
})
