/** The creation index changes what a request costs, and never its response. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  deleteOp,
  putOp,
  rangeOp,
  rangeRequest,
  readRange,
  testStore,
  txnRequest,
} from '../../../test/support/mvcc-requests.ts'
import { createSortedEngine } from '../../../test/support/sorted-engine.ts'
import { drawsOf } from '../../lab/index.ts'
import { SORT_ORDER, SORT_TARGET, type RangeRequest, type RequestOp } from '../../protocol/etcd/index.ts'

const OLDEST = { limit: 1, sortTarget: SORT_TARGET.create, sortOrder: SORT_ORDER.ascend } as const
/** Every key passes this filter, which no index can answer. */
const SCANNED = { minModRevision: 1 } as const
const LEASES = Array.from({ length: 60 }, (_, i) => BigInt(i + 1))

test('the index and a scan agree under random writes, rollbacks and compactions', () => {
  const draws = drawsOf(1, 'creation index', 'test')
  let item = 0
  const draw = (below: number): number => draws.integer(item++, below)
  const { store, txn, range, compact, removeOldVersions } = testStore(undefined, LEASES)
  const change = (): RequestOp => {
    const lease = BigInt(1 + draw(LEASES.length))
    const key = `${['q/', 'q/', 'q/', 'q/1/', 'r/'][draw(5)]}${lease.toString(16)}`
    return draw(4) === 0 ? deleteOp(key) : putOp(key, String(draw(9)), { lease: draw(8) === 0 ? 0n : lease })
  }
  const slowReads: (() => void)[] = []
  for (let step = 0; step < 400; step++) {
    const options: Partial<RangeRequest> = {
      ...OLDEST,
      sortOrder: draw(2) === 0 ? SORT_ORDER.ascend : SORT_ORDER.descend,
      maxCreateRevision: draw(3) === 0 ? 0 : draw(store.revision + 2),
      waitersOnly: draw(2) === 0,
    }
    const reads = [rangeOp('q/-', 'q/g', options), rangeOp('q/-', 'q/g', { ...options, ...SCANNED })]
    const changes = Array.from({ length: draw(5) }, change)
    const isRolledBack = draw(10) === 0
    const written = txn([], [...changes, ...reads, ...(isRolledBack ? [{ type: 'none' } as const] : [])])
    assert.equal(typeof written === 'string', isRolledBack)
    if (typeof written !== 'string') assert.deepEqual(written.responses.at(-2), written.responses.at(-1))
    assert.deepEqual(range('q/-', 'q/g', options), range('q/-', 'q/g', { ...options, ...SCANNED }))

    // This read continues after later writes have moved the index beyond its revision.
    const expected = readRange(store, rangeRequest('q/-', 'q/g', { ...options, ...SCANNED }))
    const cursor = store.read(rangeRequest('q/-', 'q/g', options))
    slowReads.push(() => {
      while (!cursor.step(3));
      assert.deepEqual(cursor.result(), expected)
    })
    if (draw(4) > 0) continue
    for (const finish of slowReads.splice(0)) finish()
    if (draw(8) > 0) continue
    compact(store.revision)
    removeOldVersions(50)
  }
})

test('concurrent reads of a long wait queue share one scan', () => {
  const engine = createSortedEngine()
  const [waiters, readers] = [500, 200]
  const { put } = testStore(engine)
  for (let i = 0; i < waiters; i++) put(`q/${i}`, '')
  let steps = 0
  const scan: typeof engine.scan = (...range) => {
    const cursor = engine.scan(...range)
    return Object.create(cursor, { next: { value: () => ++steps > 0 && cursor.next() } }) as typeof cursor
  }
  const { store } = testStore({ ...engine, scan })
  let cursors = Array.from({ length: readers }, () => store.read(txnRequest([], [rangeOp('q/-', 'q/g', OLDEST)])))
  while (cursors.length > 0) cursors = cursors.filter((cursor) => !cursor.step(10))
  assert.ok(steps >= waiters && steps < 2 * waiters, `${steps} cursor steps`)
})

test('a write exceeds its limit of pairs with an index as it does without', () => {
  const { put, range, txn } = testStore(undefined, [], { maxPairsPerWrite: 50 })
  for (let i = 0; i < 50; i++) put(`q/${i}`, '')
  range('q/-', 'q/g', OLDEST)
  assert.equal(typeof txn([], [putOp('other', ''), rangeOp('q/-', 'q/g', OLDEST)]), 'object')
  assert.equal(txn([], [putOp('q/50', ''), rangeOp('q/-', 'q/g', OLDEST)]), 'request-too-large')
})
