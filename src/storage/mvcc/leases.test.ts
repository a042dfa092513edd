/** Revoking a lease with many keys gives the same result in time slices, even across restarts, as in one step. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { spaceId, term, text, toHex, utf8, writeU32 } from '../../platform/base/index.ts'
import { RANGE_DEFAULTS } from '../../protocol/etcd/index.ts'
import { nameOf, putRequest } from '../../../test/support/mvcc-requests.ts'
import { createSortedEngine, type SortedEngine } from '../../../test/support/sorted-engine.ts'
import type { LeaseChange, MvccOperation, MvccStore, Slice, StoreOptions } from './index.ts'
import { MAX_LEASES, openStore } from './index.ts'
import { leaseCountKey } from './key-layout.ts'
import { CHANGE_STEPS } from './time-slice.ts'
import { SEED } from '../../platform/base/property-seed.testkit.ts'

const SPACE = spaceId(0)

/** Creates leases with ids from 1, each with the given number of keys. */
function filled(keysOf: readonly number[], options: StoreOptions = {}): { engine: SortedEngine; store: MvccStore } {
  const engine = createSortedEngine()
  const store = openStore(engine, SPACE, options)
  for (const [at, keys] of keysOf.entries()) {
    const id = BigInt(at + 1)
    store.apply({ type: 'leaseGrant', request: { id, ttl: 60n } }, engine.writer)
    for (let key = 0; key < keys; key++)
      store.apply({ type: 'put', request: putRequest(`${key % 7}/${id}/${key}`, 'x', { lease: id }) }, engine.writer)
  }
  return { engine, store }
}

const dump = ({ pairs }: SortedEngine): string[] => pairs.map(({ key, value }) => `${toHex(key)} ${toHex(value)}`)

test('revoking in slices of any size, with restarts, matches revoking at once', () => {
  const ending = (ids: readonly number[]): fc.Arbitrary<MvccOperation> =>
    fc.oneof(
      fc.constantFrom(...ids).map((id) => ({ type: 'leaseRevoke' as const, request: { id: BigInt(id) } })),
      fc.subarray([...ids, 99]).map((some) => ({
        type: 'leaseExpiry' as const,
        request: { term: term(1), ids: some.map(BigInt) },
      })),
    )
  const drawn = fc
    .array(fc.integer({ min: 0, max: 12 }), { minLength: 1, maxLength: 4 })
    .chain((keysOf) => fc.tuple(fc.constant(keysOf), ending(keysOf.map((_, at) => at + 1))))
  fc.assert(
    fc.property(
      drawn,
      fc.integer({ min: 1, max: 6 }),
      fc.array(fc.boolean()),
      ([keysOf, operation], most, restarts) => {
        const whole = filled(keysOf)
        const expected = whole.store.apply(operation, whole.engine.writer)
        const sliced = filled(keysOf)
        let { store } = sliced
        const { revision } = store
        const slice = (): Slice => ({ writer: sliced.engine.writer, left: most * CHANGE_STEPS })
        let result = store.applySlice(operation, slice())
        for (let slices = 0; result === undefined; slices++) {
          assert.ok(slices < 100)
          if (restarts[slices] === true) {
            store = openStore(sliced.engine, SPACE)
            while (store.hasLeftovers()) store.takeBackLeftovers(slice())
            assert.ok(store.isWhole())
          }
          assert.ok(store.revision <= whole.store.revision)
          // While a revocation is incomplete, the readable revision still has all of the lease's keys.
          const cursor = store.read(EVERYTHING)
          while (!cursor.step(1_000));
          const seen = cursor.result()
          assert.ok(seen.ok && (store.revision > revision || seen.value.body.length > 0))
          result = store.applySlice(operation, slice())
        }
        assert.deepEqual(
          [result, store.revision, dump(sliced.engine)],
          [expected, whole.store.revision, dump(whole.engine)],
        )
        assert.equal(openStore(sliced.engine, SPACE).revision, store.revision)
      },
    ),
    { seed: SEED, numRuns: 300 },
  )
})

test('leases are reported with all their fields, in pages of the requested size', () => {
  const told: LeaseChange[] = []
  const { engine, store } = filled([], { onLease: (change) => void told.push(change) })
  const apply = (operation: MvccOperation): string => nameOf(store.apply(operation, engine.writer))
  // The ids are sorted as unsigned numbers, and no id follows the last one.
  const ids = [1n, 2n, 2n ** 40n, -2n, -1n]
  for (const id of ids.toReversed())
    assert.equal(apply({ type: 'leaseGrant', request: { id, ttl: 60n, ...(id !== 2n && { name: `of ${id}` }) } }), 'ok')
  const keysOf = (id: bigint): string[] => Array.from({ length: 5 }, (_, i) => `${i} of ${id}`)
  for (const lease of ids)
    for (const key of keysOf(lease)) apply({ type: 'put', request: putRequest(key, '', { lease }) })
  const checkpoints = [
    { id: 2n, remaining: 7.5 },
    { id: 99n, remaining: 1 },
  ]
  assert.equal(apply({ type: 'leaseCheckpoints', request: { term: term(1), checkpoints } }), 'ok')
  assert.deepEqual(told.at(-1), { type: 'checkpointed', id: 2n, remaining: 7.5 })
  for (const { leases } of [store, openStore(engine, SPACE)]) {
    assert.equal(leases.count, ids.length)
    assert.deepEqual(leases.get(2n), { id: 2n, ttl: 60, remaining: 7.5 })
    assert.deepEqual(
      ids.map((id) => leases.holderOf(id)),
      ids.map((id) => (id === 2n ? undefined : `of ${id}`)),
    )
    for (let after = 0; after <= ids.length; after++) {
      const found: bigint[] = []
      const mayBeMore = leases.visit(ids[after - 1], 2, ({ id }) => found.push(id))
      assert.deepEqual([found, mayBeMore], [ids.slice(after, after + 2), after + 2 <= ids.length])
    }
    for (const id of ids) {
      const found: string[] = []
      assert.equal(
        leases.visitKeys(id, utf8(`1 of ${id}`), 2, (key) => found.push(text(key))),
        true,
      )
      assert.deepEqual(found, [`2 of ${id}`, `3 of ${id}`])
      assert.deepEqual([leases.isAttached(id, utf8(`1 of ${id}`)), leases.isAttached(id, utf8('1'))], [true, false])
    }
  }
  told.length = 0
  assert.equal(apply({ type: 'leaseRevoke', request: { id: -1n } }), 'ok')
  assert.equal(apply({ type: 'leaseRevoke', request: { id: -1n } }), 'ErrLeaseNotFound')
  assert.deepEqual(told, [{ type: 'revoked', id: -1n }])
  // A lease that reuses the id does not inherit the holder's name.
  assert.equal(apply({ type: 'leaseGrant', request: { id: -1n, ttl: 60n } }), 'ok')
  assert.equal(store.leases.holderOf(-1n), undefined)
})

test('a space rejects grants beyond MAX_LEASES', () => {
  const { engine } = filled([3])
  const count = new Uint8Array(4)
  writeU32(count, 0, MAX_LEASES - 1)
  engine.writer.put(leaseCountKey(SPACE), count)
  const store = openStore(engine, SPACE)
  const grant = (id: bigint): string =>
    nameOf(store.apply({ type: 'leaseGrant', request: { id, ttl: 60n } }, engine.writer))
  assert.deepEqual([grant(8n), grant(9n)], ['ok', 'too-many-requests'])
  assert.ok(store.apply({ type: 'leaseRevoke', request: { id: 1n } }, engine.writer).ok)
  assert.equal(grant(9n), 'ok')
})

test('a slice takes fewer keys of a lease the larger their values are', () => {
  const { engine, store } = filled([0])
  for (let i = 0; i < 100; i++) {
    const request = putRequest(`large${i}`, 'x'.repeat(100_000), { lease: 1n })
    store.apply({ type: 'put', request }, engine.writer)
  }
  let slices = 1
  const revoke = { type: 'leaseRevoke', request: { id: 1n } } as const
  while (store.applySlice(revoke, { writer: engine.writer, left: 1_000 }) === undefined) slices++
  assert.ok(slices >= 3, `${slices}`)
  assert.equal(store.keyCount, 0)
})

test('a sliced revocation appears atomically as one revision, which watchers read from history', () => {
  let many = 0
  const written: number[] = []
  const { engine, store } = filled([25, 3], {
    onManyWritten: () => void many++,
    onWritten: (changes) => void written.push(changes.length),
  })
  const { revision } = store
  const count = (at: number): number => {
    const cursor = store.read({ ...EVERYTHING, revision: at, countOnly: true })
    while (!cursor.step(1_000));
    const result = cursor.result()
    assert.ok(result.ok)
    // A varint below 128 is its last byte.
    return result.value.body.at(-1) ?? 0
  }
  written.length = 0
  const operation: MvccOperation = { type: 'leaseExpiry', request: { term: term(1), ids: [1n, 2n] } }
  let slices = 1
  while (store.applySlice(operation, { writer: engine.writer, left: 10 * CHANGE_STEPS }) === undefined) {
    slices++
    if (store.revision === revision) assert.equal(count(0), 28)
  }
  assert.equal(slices, 3)
  assert.deepEqual([store.revision, many, written], [revision + 2, 1, [3]])
  assert.deepEqual([count(revision), count(revision + 1), count(0)], [28, 3, 0])
  const mains = new Map<number, number>()
  store.visitChanges(revision + 1, store.revision, ({ main, sub, kv }) => {
    assert.equal(kv, undefined)
    assert.equal(sub, mains.get(main) ?? 0)
    mains.set(main, sub + 1)
    return true
  })
  assert.deepEqual(
    [...mains],
    [
      [revision + 1, 25],
      [revision + 2, 3],
    ],
  )
})

const EVERYTHING = {
  ...RANGE_DEFAULTS,
  key: new Uint8Array(1),
  rangeEnd: new Uint8Array(1),
  serializable: true,
}
