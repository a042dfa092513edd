/** The engine's metadata locates all keys, so an invalid record fails the open. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY, groupId, logIndex, utf8 } from '../../platform/base/index.ts'
import { createSimulation } from '../../lab/index.ts'
import { META_SLOT, type StoreTransaction } from '../../platform/world/index.ts'
import { putIndex, putRoutes, readRecords } from './metadata.ts'
import { decodeRoutes, encodeRoutes, type Routes } from './routes.ts'
import { createTestDisk } from './store.testkit.ts'

const ROUTES: Routes = {
  routes: [
    { slot: 1, start: EMPTY },
    { slot: 3, start: utf8('m') },
  ],
  garbage: [{ slot: 2, start: utf8('a'), end: utf8('b') }],
}

/** Opens a store after `write`, and returns what its records say, or the failure. */
function readAfter(write: (transaction: StoreTransaction) => void): string {
  const simulation = createSimulation({ seed: 'records' })
  const { world } = simulation.process('a')
  const store = createTestDisk('records').open(world)
  store.commit(write, () => undefined)
  simulation.run({ untilMs: 100 })
  const records = readRecords(store, 'data')
  if (!records.ok) return `${records.error.code}: ${records.error.message}`
  assert.deepEqual(records.value, { applied: new Map([[groupId(7), logIndex(12)]]), routes: ROUTES })
  return 'ok'
}

function verify(transaction: StoreTransaction): void {
  putRoutes(transaction, ROUTES)
  putIndex(transaction, groupId(7), logIndex(12))
}

test('metadata records round-trip, and each corrupt one is named', () => {
  assert.equal(readAfter(verify), 'ok')
  const number = (value: number): Uint8Array => new Uint8Array(new Float64Array([value]).buffer).reverse()
  const cases: readonly (readonly [key: readonly number[], value: Uint8Array, expected: RegExp])[] = [
    [[1], Uint8Array.of(2), /^data-newer: data has format 2/],
    [[2], utf8('?'), /^engine-damaged: data: its table of storage slots cannot be decoded$/],
    [[2], encodeRoutes({ routes: [], garbage: [] }), /its table of storage slots cannot be decoded$/],
    [[2], encodeRoutes({ ...ROUTES, routes: [{ slot: 8, start: EMPTY }] }), /names a slot that does not exist$/],
    [
      [2],
      encodeRoutes({ ...ROUTES, routes: [{ slot: META_SLOT, start: EMPTY }] }),
      /names a slot that does not exist$/,
    ],
    [[3, 0, 0, 0, 7], number(1.5), /a group's index cannot be read$/],
    [[3, 0, 0, 0, 7], number(-1), /a group's index cannot be read$/],
    [[3, 0, 0, 0, 7], utf8('short'), /a group's index cannot be read$/],
    [[3, 0, 0, 7], number(3), /a group's index cannot be read$/],
  ]
  for (const [key, value, expected] of cases)
    assert.match(
      readAfter((transaction) => {
        verify(transaction)
        transaction.put(META_SLOT, Uint8Array.from(key), value)
      }),
      expected,
    )
})

test('a truncated routes record, or one with trailing bytes, is rejected', () => {
  const encoded = encodeRoutes(ROUTES)
  assert.deepEqual(decodeRoutes(encoded), ROUTES)
  for (let length = 0; length < encoded.length; length++)
    assert.equal(decodeRoutes(encoded.slice(0, length)), undefined)
  const longer = new Uint8Array(encoded.length + 1)
  longer.set(encoded)
  assert.equal(decodeRoutes(longer), undefined)
})
