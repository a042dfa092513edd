/** Counters near the int64 limits. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { utf8 } from '../../platform/base/index.ts'
import type { DottedValue } from '../../protocol/wire/index.ts'
import { createDraft } from './draft.ts'
import { sumOf } from './crdt-values.ts'

const MOST = 2n ** 63n - 1n
const cell = utf8('c')
const add = (amount: bigint) => ({ type: 'add', cell, amount }) as const

/** A counter with these per-actor subtotals. */
const counter = (...sums: readonly bigint[]): readonly DottedValue[] => [
  {
    dot: { run: 1n, number: 1 },
    timeMs: 0,
    bytes: new Uint8Array(),
    shares: sums.map((sum, i) => ({ run: BigInt(i + 1), upTo: 1, sum })),
  },
]

/** Whether actor 1 may apply these operations. */
const takes = (held: readonly DottedValue[], ...operations: Parameters<ReturnType<typeof createDraft>['refusal']>[1]) =>
  createDraft(() => held, new Map([[1n, 1]])).refusal(1n, operations, 0) === undefined

test('increments are accepted up to the int64 limit and rejected beyond it', () => {
  assert.ok(takes(counter(MOST - 5n), add(5n)))
  assert.ok(!takes(counter(MOST - 5n), add(6n)))
  assert.ok(takes(counter(5n - MOST), add(-6n)))
  assert.ok(!takes(counter(5n - MOST), add(-7n)))
  assert.ok(takes([], add(MOST)))
})

test('the operations of a request are validated in order', () => {
  assert.ok(!takes([], add(MOST), add(1n)))
  assert.ok(takes([], add(MOST), add(-1n), add(1n)))
  assert.ok(takes(counter(MOST), { type: 'remove', cell }, add(MOST)))
  assert.ok(takes(counter(MOST), { type: 'remove', cell }))
})

test('the subtotal of each actor must also fit in int64', () => {
  assert.ok(!takes(counter(MOST, -MOST), add(1n)))
  assert.ok(takes(counter(MOST, -MOST), add(-1n)))
})

test('concurrent overflow clamps to the limit, and steps back are accepted', () => {
  const held = counter(MOST, MOST)
  assert.equal(sumOf(held), MOST)
  assert.ok(!takes(held, add(1n)))
  assert.ok(takes(held, add(-1n)))
  assert.equal(sumOf(counter(-MOST, -MOST)), -(2n ** 63n))
})
