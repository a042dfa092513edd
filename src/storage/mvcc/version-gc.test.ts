/** Old versions are removed in storage order, in bounded time slices, for any key distribution. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { testStore } from '../../../test/support/mvcc-requests.ts'
import { spaceId, utf8 } from '../../platform/base/index.ts'
import type { EngineWriter } from '../engine/index.ts'
import { isSuperseded, newestKey } from './key-layout.ts'

const KEYS = 20
const VERSIONS = 30

type Store = ReturnType<typeof testStore>

/** Each key is written in each round. */
function written(): Store {
  const store = testStore()
  for (let version = 0; version < VERSIONS; version++)
    for (let key = 0; key < KEYS; key++) store.put(`key${String(key).padStart(2, '0')}`, `${version}`)
  store.compact(store.store.revision)
  return store
}

/** What each slice removes, in order. */
function slices({ store, engine }: Store, maxRecords: number): Uint8Array[][] {
  const all: Uint8Array[][] = []
  while (store.hasOldVersions()) {
    const removed: Uint8Array[] = []
    const writer: EngineWriter = {
      ...engine.writer,
      discard(key) {
        removed.push(key)
        engine.writer.discard(key)
      },
    }
    store.removeOldVersions(maxRecords, writer)
    all.push(removed)
  }
  return all
}

test('all compacted versions of a key are removed together, so each page is written once', () => {
  const subject = written()
  const { length } = newestKey(spaceId(0), utf8('key00'))
  const newest = (record: Uint8Array): Uint8Array => record.subarray(0, length)
  const versions = slices(subject, 50)
    .flat()
    .filter((record) => isSuperseded(record, newest(record)))
  assert.equal(versions.length, KEYS * (VERSIONS - 1))
  const changes = versions.filter((record, i) => {
    const before = versions[i - 1]
    return before === undefined || !isSuperseded(record, newest(before))
  })
  assert.equal(changes.length, KEYS)
})

test('a slice stays within its budget, even if one key has all the versions', () => {
  const one = testStore()
  for (let version = 0; version < KEYS * VERSIONS; version++) one.put('key', `${version}`)
  one.compact(one.store.revision)
  for (const subject of [written(), one]) {
    const removed = slices(subject, 50).map(({ length }) => length)
    assert.ok(Math.max(...removed) <= 51, `${Math.max(...removed)} records in a slice`)
    // Two records per superseded change; no removal takes a whole time slice for itself.
    assert.ok(removed.length < (KEYS * VERSIONS * 2 + KEYS * 10) / 40, `${removed.length} slices`)
  }
})
