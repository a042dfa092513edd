/** Checks the interval set against a plain list of intervals. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { compareBytes } from '../../platform/base/index.ts'
import { SEED } from '../../platform/base/property-seed.testkit.ts'
import { putOp, deleteOp, txnOp, txnRequest } from '../../../test/support/mvcc-requests.ts'
import { createDeletions, type Deletion } from './interval-set.ts'
import { validateTxn } from './validate.ts'

const key = fc.array(fc.constantFrom(0, 97, 98, 255), { minLength: 1, maxLength: 3 }).map((one) => Uint8Array.from(one))
const interval = fc.record({ start: key, end: key })

test('a key is in the set exactly if an interval contains it, after any sequence of adds', () => {
  const property = fc.property(fc.array(fc.tuple(interval, key, fc.boolean()), { maxLength: 12 }), (steps) => {
    const deletions = createDeletions()
    const added: Deletion[] = []
    const has = (one: Uint8Array): boolean =>
      added.some(({ start, end }) => compareBytes(start, one) <= 0 && compareBytes(one, end) < 0)
    for (const [one, asked, isAsked] of steps) {
      deletions.add(one)
      added.push(one)
      if (isAsked) assert.equal(deletions.has(asked), has(asked))
    }
    // Merge one interval set into another, as nested transactions do.
    const outer = createDeletions()
    for (const one of deletions.all()) outer.add(one)
    for (const [{ start, end }, asked] of steps)
      for (const one of [start, end, asked])
        assert.deepEqual([deletions.has(one), outer.has(one)], [has(one), has(one)])
  })
  fc.assert(property, { seed: SEED, numRuns: 1_000 })
})

test('a transaction that puts a key inside one of its deleted ranges is rejected, also when nested', () => {
  const deletes = ['a', 'c', 'e', 'g', 'i'].map((start) => deleteOp(start, `${start}5`))
  for (const [put, isRefused] of [
    ['a', true],
    ['a5', false],
    ['b', false],
    ['c4', true],
    ['c6', false],
    ['i49', true],
    ['z', false],
  ] as const) {
    const nested = txnOp(txnRequest([], deletes.slice(0, 3), deletes.slice(3)))
    for (const ops of [deletes, [nested]]) {
      const result = validateTxn(txnRequest([], [...ops, putOp(put, '')]))
      assert.equal(result.ok ? 'ok' : result.error.details?.['etcd'], isRefused ? 'ErrDuplicateKey' : 'ok', put)
    }
  }
})
