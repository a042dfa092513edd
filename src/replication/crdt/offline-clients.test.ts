/** A replica's responses to offline clients' batches. `src/client/offline` tests this with real clients. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { utf8 } from '../../platform/base/index.ts'
import type { OfflineBatchResult, OfflineBatch, OfflineOperation } from './offline-client-types.ts'
import { sumOf } from './crdt-values.ts'
import type { Machine, Machines } from './machine.testkit.ts'
import { begin, has, heldAt, put, putOf, register, writesOf } from './scripted-peers.testkit.ts'

const HITS = register('hits')
const UNKNOWN = { run: 7n, number: 1 }
const plain = (operation: OfflineOperation['operation']): OfflineOperation => ({ operation, seen: [], own: [] })
const ADD = plain({ type: 'add', cell: HITS, amount: 1n })

type Push = Partial<OfflineBatch> & { readonly at?: number; readonly waitMs?: number }

/** Pushes a batch (by default an increment of 1) and returns the response or the failure code. */
function push(machines: Machines, { at = 0, waitMs = 20, ...rest }: Push): OfflineBatchResult | string {
  const devices = machines.all[at]?.copy?.devices
  const usual = { device: utf8('phone'), person: 'ann', number: 1, digest: utf8('d'), attempt: 1, operations: [ADD] }
  let answer: OfflineBatchResult | string = 'no answer'
  devices?.push({ ...usual, door: devices.door, ...rest }, Number.POSITIVE_INFINITY, (result) => {
    answer = result.ok ? result.value : result.error.code
  })
  machines.run(waitMs)
  return answer
}

const typeOf = (answer: OfflineBatchResult | string): string => (typeof answer === 'string' ? answer : answer.type)
const behind = (known: number, isWhole = true, lacking: readonly unknown[] = []) =>
  ({ type: 'behind', known, isWhole, lacking }) as const
const hits = ({ all }: Machines): bigint => sumOf(heldAt(all[0], HITS))

test('a batch is idempotent across retries and replicas', () => {
  const machines = begin(2, 1_000)
  for (const number of [1, 2]) {
    const first = push(machines, { number })
    assert.ok(typeof first !== 'string' && first.type === 'taken' && !first.isAlone)
    const writes = writesOf(machines.all[0] as Machine)
    for (const again of [{}, { door: undefined }, { operations: [], digest: utf8('') }])
      assert.deepEqual(push(machines, { number, ...again }), first)
    const elsewhere = push(machines, { number, at: 1, waitMs: 1_020 })
    assert.deepEqual(typeof elsewhere !== 'string' && { ...elsewhere, isAlone: false }, first)
    assert.deepEqual([hits(machines), writesOf(machines.all[0] as Machine)], [BigInt(number), writes])
  }
  assert.equal(typeOf(push(machines, { device: utf8('tablet') })), 'taken')
  assert.equal(hits(machines), 3n)
})

test('a client with a duplicate id is rejected and changes nothing', () => {
  const machines = begin(1, 1_000)
  for (const number of [1, 2]) push(machines, { number })
  for (const other of [{ number: 1 }, { number: 2, digest: utf8('e') }, { number: 3, person: 'bob' }])
    assert.deepEqual(push(machines, other), { type: 'copied' })
  assert.equal(hits(machines), 2n)
})

test('a rejected attempt stays fenced, and a later attempt is accepted', () => {
  const refusals: readonly (readonly [Push, unknown])[] = [
    [{ number: 3 }, behind(1)],
    [{ operations: [] }, behind(1)],
    [{ door: 2n }, behind(1)],
    [{ door: undefined }, behind(1)],
    [{ operations: [{ ...ADD, seen: [UNKNOWN] }], waitMs: 520 }, behind(1, true, [UNKNOWN])],
  ]
  for (const [refused, answer] of refusals) {
    const machines = begin(2, 1_000)
    push(machines, {})
    assert.deepEqual(push(machines, { number: 2, attempt: 5, ...refused }), answer)
    for (const attempt of [3, 5, 4]) assert.deepEqual(push(machines, { number: 2, attempt }), behind(1))
    assert.equal(hits(machines), 1n)
    assert.equal(typeOf(push(machines, { number: 2, attempt: 6 })), 'taken')
  }
  assert.deepEqual(push(begin(1, 1_000), { number: 2 }), behind(0))
})

test('a partitioned replica accepts new batches, and reports uncertainty about others', () => {
  const machines = begin(2, 1_000)
  const { door } = machines.all[0]?.copy?.devices ?? assert.fail()
  machines.cut(0, 1)
  const isAlone = (answer: OfflineBatchResult | string): unknown =>
    typeof answer !== 'string' && answer.type === 'taken' && answer.isAlone
  assert.equal(isAlone(push(machines, {})), true)
  assert.deepEqual(push(machines, { number: 3 }), behind(1, false))
  assert.deepEqual(push(machines, { at: 1, number: 2 }), behind(0, false))
  machines.restart(0)
  machines.run(10)
  assert.equal(push(machines, { number: 2, attempt: 2, door }), 'stale')
  assert.equal(isAlone(push(begin(1, 1_000), {})), false, 'a space with one copy has no other to wait for')
})

test('a batch is acknowledged once a second replica has it, without waiting for a third or for later writes', () => {
  const machines = begin(3, 1_000)
  machines.slow(0, 1, 100)
  machines.slow(0, 2, 400)
  assert.equal(push(machines, { waitMs: 190 }), 'no answer')
  machines.run(20)
  put(machines.all[0], 'later')
  machines.run(2)
  assert.equal(typeOf(push(machines, { waitMs: 2 })), 'taken')
})

test('a batch waits for its causal context, and overwrites only that and its own earlier writes', () => {
  const machines = begin(2, 1_000)
  machines.slow(0, 1, 100)
  const [here, there] = machines.all
  put(here, 'a', 1)
  put(there, 'a', 2)
  machines.run(2)
  const seen = heldAt(there, register('a')).map(({ dot }) => dot)
  const most = plain({ type: 'add', cell: HITS, amount: 2n ** 63n - 1n })
  const operations = [
    { ...plain(putOf('a', 3)), seen },
    { ...plain(putOf('b')), refusal: 'not yours' },
    { ...plain(putOf('a', 4)), own: [0, 1] },
    plain({ type: 'remove', cell: register('c') }),
    most,
    most,
  ]
  const answer = push(machines, { operations, waitMs: 1_000 })
  assert.ok(typeof answer !== 'string' && answer.type === 'taken')
  const held = heldAt(here, register('a'))
  assert.deepEqual([held.map(({ bytes }) => bytes.length), has(here, 'b')], [[1, 4], false])
  assert.deepEqual(
    answer.results.map((result) => Object.keys(result).join()),
    ['name', 'refusal', 'name', '', 'name', 'refusal'],
  )
  assert.deepEqual(answer.results.slice(1, 3), [{ refusal: 'not yours' }, { name: held[1]?.dot }])
})

test('the record of an offline client is kept for a year', () => {
  const machines = begin(1, 1_000)
  push(machines, {})
  const cell = new Uint8Array([4, ...utf8('phone')])
  const days = (heldAt(machines.all[0], cell)[0]?.endsMs ?? 0) / 86_400_000
  assert.equal(Math.round(days), 366)
})

test('a batch rejected on a full disk can be retried', () => {
  const machines = begin(1, 1_000)
  const { copy } = machines.all[0] as Machine
  copy?.onLogFull(true)
  assert.equal(push(machines, {}), 'disk-full')
  copy?.onLogFull(false)
  const large = plain(putOf('a', 1_000_000))
  assert.equal(push(machines, { operations: Array.from({ length: 34 }, () => large) }), 'too-many-requests')
  assert.equal(typeOf(push(machines, {})), 'taken')
})
