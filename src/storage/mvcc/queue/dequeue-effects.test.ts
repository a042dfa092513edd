/**
 * Golden test of what `take` writes. Servers of different versions apply the same log and must not diverge, so these
 * bytes must never change.
 */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { test } from 'node:test'
import { spaceId, utf8 } from '../../../platform/base/index.ts'
import { nameOf, putOp } from '../../../../test/support/mvcc-requests.ts'
import { createSortedEngine } from '../../../../test/support/sorted-engine.ts'
import type { RequestOp } from '../../../protocol/etcd/index.ts'
import { spaceInterval } from '../key-layout.ts'
import type { MvccOperation } from '../apply.ts'
import { openStore } from '../store.ts'

test('take requests have the same effect as in earlier versions', () => {
  const engine = createSortedEngine()
  const space = spaceId(3)
  const store = openStore(engine, space)
  const apply = (operation: MvccOperation): void => assert.equal(nameOf(store.apply(operation, engine.writer)), 'ok')
  const all = (timeMs: number, ...success: readonly RequestOp[]): void =>
    apply({ type: 'do', request: { compare: [], success, failure: [] }, timeMs })
  const take = (most: number): RequestOp => ({
    type: 'take',
    take: { queue: utf8('q'), lease: 7n, mark: 'm', most, spare: 0, ttl: 0 },
  })
  const due = (atMs: number, id: string): RequestOp => putOp(`q/due/${String(atMs).padStart(15, '0')}-${id}`, '')
  apply({ type: 'leaseGrant', request: { id: 7n, ttl: 60n } })
  all(1_000, take(1))
  all(1_000, putOp('q/jobs/a', 'A'), putOp('q/later/b', 'B'), due(1_500, 'b'), putOp('q/later/a', 'C'), due(1_600, 'a'))
  all(
    1_000,
    putOp('q/jobs/early', 'E'),
    putOp('q/about/early', '{"atMs":9000}'),
    putOp('q/jobs/lock', '', { lease: 7n }),
  )
  // Delayed job `b` is promoted, `a` waits because its id is in use, and `early` is postponed.
  all(2_000, take(3))
  all(2_000, putOp('q/jobs/c', 'D'), putOp('q/about/c', '{}'))
  all(2_000, putOp('done', ''), take(1))
  apply({ type: 'leaseRevoke', request: { id: 7n } })
  const { start, end } = spaceInterval(space)
  const cursor = engine.scan(start, end)
  const hash = createHash('sha256')
  let records = 0
  for (; cursor.next(); records++) hash.update(cursor.key).update('=').update(cursor.value).update(';')
  assert.deepEqual([records, hash.digest('hex').slice(0, 16)], [66, '3d66fdfd69f786c3'])
})
