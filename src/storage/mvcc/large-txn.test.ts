import assert from 'node:assert/strict'
import { test } from 'node:test'
import { putOp, txnRequest } from '../../../test/support/mvcc-requests.ts'
import { createOrderedEngine } from '../../../test/support/ordered-engine.ts'
import { spaceId, utf8 } from '../../platform/base/index.ts'
import { openStore, type MvccOperation } from './index.ts'

const SLICE_STEPS = 5_000

/** The engine writes of each slice that a transaction of `count` puts takes. */
function slicesOf(count: number, tagCount: number, firstSteps: number): number[] {
  const engine = createOrderedEngine()
  const store = openStore(engine, spaceId(1))
  const definition = { prefix: utf8('i/'), fields: ['tags[]'] }
  for (const type of ['build', 'step'] as const)
    store.apply({ type: 'index', request: { type, definition, hasRoom: true } }, engine.writer)
  const value = JSON.stringify({ tags: Array.from({ length: tagCount }, (_, i) => i) })
  const puts = Array.from({ length: count }, (_, i) => putOp(`i/${i}`, value))
  const operation: MvccOperation = { type: 'txn', request: txnRequest([], puts) }
  const revision = store.revision
  const slices: number[] = []
  for (let left = firstSteps; store.revision === revision; left = SLICE_STEPS) {
    let writes = 0
    const put: typeof engine.writer.put = (...given) => (writes++, engine.writer.put(...given))
    const result = store.applySlice(operation, { writer: { ...engine.writer, put }, left })
    assert.notEqual(result?.ok, false)
    slices.push(writes)
  }
  return slices
}

test('a large transaction is applied in time slices', () => {
  const slices = slicesOf(500, 100, SLICE_STEPS)
  assert.ok(slices.length > 5 && Math.max(...slices) < 2 * SLICE_STEPS, slices.join())
})

test('a transaction within etcd’s limit does not pause at the end of a slice', () => {
  assert.equal(slicesOf(128, 0, 1).length, 1)
})
