/** What indexes cost, in reads of the engine. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deleteOp, putOp, txnRequest } from '../../../../test/support/mvcc-requests.ts'
import { createOrderedEngine } from '../../../../test/support/ordered-engine.ts'
import { fromLatin1, spaceId, utf8 } from '../../../platform/base/index.ts'
import type { RequestOp } from '../../../protocol/etcd/index.ts'
import { ALL_ENTRIES, INDEX_RESPONSE, indexedKeys } from '../../../protocol/wire/index.ts'
import type { EngineReader } from '../../engine/index.ts'
import { openStore, type MvccOperation } from '../index.ts'
import { IndexedReplica } from './replica.testkit.ts'

const definition = { prefix: utf8('i/'), fields: ['n'] }
const PAGE_SIZE = 50

function countingStore() {
  const engine = createOrderedEngine()
  let reads = 0
  const counted = <T>(result: T): T => {
    reads++
    return result
  }
  const reader: EngineReader = {
    get: (key) => counted(engine.get(key)),
    scan(...range) {
      const cursor = engine.scan(...range)
      const next = cursor.next.bind(cursor)
      return counted(Object.assign(cursor, { next: () => counted(next()) }))
    },
  }
  const store = openStore(reader, spaceId(1))
  const apply = (operation: MvccOperation): void =>
    assert.ok(store.applySlice(operation, { writer: engine.writer, left: Infinity })?.ok)
  for (const type of ['build', 'step'] as const) apply({ type: 'index', request: { type, definition, hasRoom: true } })
  return {
    write(count: number, operationOf: (n: number) => RequestOp): void {
      for (let n = 0; n < count; n++) apply({ type: 'txn', request: txnRequest([], [operationOf(n)]) })
    },
    readsOfPage(): number {
      const before = reads
      const interval = { from: fromLatin1(ALL_ENTRIES.from), to: fromLatin1(ALL_ENTRIES.to) }
      const shape = {
        limit: PAGE_SIZE,
        reverse: false,
        revision: 0,
        withCount: false,
        withIncomplete: false,
        terms: [],
      }
      const cursor = store.read({
        indexCall: 'query',
        ...definition,
        ...indexedKeys(definition.prefix),
        ...interval,
        ...shape,
      })
      while (!cursor.step(1_000)) continue
      const result = cursor.result()
      const page = result.ok ? INDEX_RESPONSE.decode(result.value.body) : result
      assert.equal(page.ok && page.value.kvs.length, PAGE_SIZE)
      return reads - before
    },
  }
}

test('the cost of a page grows neither with the records nor with their history', () => {
  const store = countingStore()
  const put = (n: number): RequestOp => putOp(`i/${n}`, `{"n":${n}}`)
  store.write(2 * PAGE_SIZE, put)
  const reads = store.readsOfPage()
  assert.ok(reads <= 2 * PAGE_SIZE + 5, `${reads} reads`)
  store.write(1_000, put)
  assert.equal(store.readsOfPage(), reads, 'more records')
  store.write(1_000, (n) => put(n % PAGE_SIZE))
  assert.equal(store.readsOfPage(), reads, 'old versions of its records')
  store.write(900, (n) => (n % 2 === 0 ? deleteOp(`i/${n}`) : putOp(`i/${n}`, '{"n":1e9}')))
  assert.equal(store.readsOfPage(), reads, 'records that were deleted from its place, or have moved away')
})

test('a build reads only the indexed fields of a record', (context) => {
  const replica = new IndexedReplica({ ...definition, fields: ['n', 'owner.name'] })
  const recordOf = (n: number): string => JSON.stringify({ n, owner: { name: 'ann' }, events: [{ kind: 'opened' }] })
  replica.write(Array.from({ length: 10 }, (_, n) => putOp(`i/${n}`, recordOf(n))))
  const parse = context.mock.method(JSON, 'parse')
  assert.equal(replica.settle('build').entryCount, 10)
  assert.deepEqual(
    parse.mock.calls.filter((call) => call.arguments[0].includes('events')),
    [],
  )
  assert.equal(replica.problem(), undefined)
})
