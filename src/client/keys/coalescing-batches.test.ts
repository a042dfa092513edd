/** Which calls share a transaction, and when it is sent, against a store that answers when the test says so. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import fc from 'fast-check'
import { SEED } from '../../platform/base/property-seed.testkit.ts'
import { EMPTY, failure, SkeinError, text, utf8, type FailureCode } from '../../platform/base/index.ts'
import { manualClock } from '../../platform/world/manual-clock.testkit.ts'
import { PUT_DEFAULTS, type RequestOp, type TxnRequest } from '../../protocol/etcd/index.ts'
import { keysIfMergeable, mergeCalls, merged } from './coalescing.ts'
import { footprintOf } from './footprint.ts'
import type { KeyCalls } from './key-types.ts'
import { deletion, hasModRevision } from './messages.ts'

const put = (key: string, more = {}): RequestOp => ({ type: 'put', put: { ...PUT_DEFAULTS, key: utf8(key), ...more } })
const nested = (success: RequestOp[], compare: TxnRequest['compare'] = []) =>
  ({ type: 'txn', txn: { compare, success, failure: [] } }) as const
const keysOf = (requests: readonly RequestOp[]) => footprintOf(requests).writes.map(({ key }) => key)

/** The store's response to an operation is that operation, and a transaction's revision is its number. */
function rig(coalesces = true) {
  const clock = manualClock()
  const sent: (TxnRequest & { answer(error?: Error): void })[] = []
  const txn = async (request: TxnRequest) =>
    new Promise((resolve, reject) => {
      const response = { revision: sent.length, responses: request.success }
      sent.push({ ...request, answer: (error) => (error ? reject(error) : resolve(response)) })
    })
  const client = { txn } as Pick<KeyCalls, 'txn'>
  if (coalesces) mergeCalls({ clock }, client)
  const write = async (request: RequestOp, read = (response: unknown) => response) =>
    merged(client).write({ request, read, space: '' })
  let next = 0
  /** Starts writes of distinct keys, and returns the sizes of all transactions so far. */
  const sizesAfter = async (count: number, valueBytes = 0) => {
    for (let i = 0; i < count; i++) void write(put(`${next++}`, { value: new Uint8Array(valueBytes) }))
    await nextTurn()
    return sent.map(({ success }) => success.length)
  }
  return { clock, sent, write, sizesAfter }
}

test('each call is sent once, after the earlier writes of its keys, and gets its own response', async () => {
  const calls = fc.array(fc.uniqueArray(fc.nat(150), { minLength: 1, maxLength: 3 }), {
    minLength: 100,
    maxLength: 100,
  })
  const property = fc.asyncProperty(calls, async (keyLists) => {
    const { clock, sent, write } = rig()
    const requests = keyLists.map((keys) => nested(keys.map((key) => put(`${key}`))))
    const results = Promise.all(requests.map(async (request) => write(request)))
    await nextTurn()
    for (const transaction of sent) {
      assert.deepEqual([transaction.compare, transaction.failure], [[], []])
      transaction.answer()
      await nextTurn()
    }
    assert.equal(sent.flatMap(({ success }) => keysOf(success)).length, keyLists.flat().length)
    const lastWrites = new Map<number, number>()
    for (const [i, { result, revision }] of (await results).entries()) {
      const wasAlone = sent[revision]?.success === requests[i]?.txn.success
      if (wasAlone) assert.deepEqual(result, { type: 'txn', txn: { revision, responses: requests[i]?.txn.success } })
      else assert.equal(result, requests[i])
      for (const key of keyLists[i] ?? []) {
        assert.ok(revision > (lastWrites.get(key) ?? -1))
        lastWrites.set(key, revision)
      }
    }
    assert.equal(clock.pendingTimers(), 0)
  })
  await fc.assert(property, { seed: SEED, numRuns: 10, endOnFailure: true })
})

test('a transaction has at most 32 calls and 256 KiB, unless one call is larger', async () => {
  const half = 128 * 1_024 - 257
  assert.deepEqual(await rig().sizesAfter(33), [32, 1])
  assert.deepEqual(await rig().sizesAfter(3, half), [2, 1])
  assert.deepEqual(await rig().sizesAfter(2, half + 1), [1, 1])
  assert.deepEqual(await rig().sizesAfter(2, 3 * half), [1, 1])
})

test('nested operations count towards a transaction’s size', async () => {
  const { write, sizesAfter } = rig()
  for (let call = 0; call < 12; call++) void write(nested(Array.from({ length: 99 }, (_, i) => put(`${call}/${i}`))))
  assert.deepEqual(await sizesAfter(0), [10, 2])
})

test('behind two transactions, calls wait for a response, a full batch or 200 ms', async () => {
  const { clock, sent, sizesAfter } = rig()
  await sizesAfter(1)
  await sizesAfter(2)
  assert.deepEqual(await sizesAfter(3), [1, 2])
  sent[0]?.answer()
  assert.deepEqual(await sizesAfter(0), [1, 2, 3])
  assert.deepEqual(await sizesAfter(32), [1, 2, 3, 32])
  clock.advance(199)
  assert.deepEqual(await sizesAfter(4), [1, 2, 3, 32])
  clock.advance(1)
  // A slow transaction frees its place only once.
  sent[1]?.answer()
  await sizesAfter(5)
  assert.deepEqual(await sizesAfter(6), [1, 2, 3, 32, 4, 5])
})

test('calls are resent alone only if their transaction is known to have had no effect', async () => {
  const outcomesAfter = async (error: Error) => {
    const { sent, write } = rig()
    const results = Promise.allSettled([write(put('a')), write(put('b'))])
    for (const answer of [error, error, undefined]) {
      await nextTurn()
      sent.shift()?.answer(answer)
    }
    return (await results).map((result) => (result.status === 'rejected' ? result.reason : result.value.result))
  }
  const errorOf = (code: string) => new SkeinError(failure(code as FailureCode, code))
  const rejections =
    'invalid-request permission-denied lease-not-found request-too-large quota-exceeded folder-full unimplemented'
  for (const error of rejections.split(' ').map(errorOf))
    assert.deepEqual(await outcomesAfter(error), [error, put('b')])
  const foreign = Object.assign(new Error('foreign'), { code: 'invalid-request' })
  for (const error of [errorOf('outcome-unknown'), errorOf('timed-out'), foreign])
    assert.deepEqual(await outcomesAfter(error), [error, error])
})

test('a response that cannot be decoded fails only its own call', async () => {
  const { sent, write } = rig()
  const results = Promise.allSettled([write(put('a'), () => JSON.parse(text(EMPTY))), write(put('b'))])
  await nextTurn()
  sent[0]?.answer()
  assert.deepEqual(
    (await results).map(({ status }) => status),
    ['rejected', 'fulfilled'],
  )
})

test('a client without coalescing sends each call alone', async () => {
  const { sent, sizesAfter } = rig(false)
  assert.deepEqual(await sizesAfter(3), [1, 1, 1])
  assert.deepEqual(
    sent.flatMap((one) => [one.compare, one.failure].flat()),
    [],
  )
})

test('only unconditional writes of single keys that return no value are mergeable', () => {
  assert.deepEqual(keysIfMergeable([put('a'), nested([deletion(utf8('b'), EMPTY), put('c')])]), ['a', 'b', 'c'])
  const others: readonly RequestOp[] = [
    put('b', { prevKv: true }),
    { type: 'deleteRange', deleteRange: { key: utf8('b'), rangeEnd: EMPTY, prevKv: true } },
    deletion(utf8('b'), utf8('c')),
    nested([put('b')], [hasModRevision(utf8('b'), 1)]),
    { type: 'none' },
  ]
  for (const other of others) {
    assert.equal(keysIfMergeable([put('a'), other]), undefined)
    assert.equal(keysIfMergeable([nested([put('a'), other])]), undefined)
  }
})
