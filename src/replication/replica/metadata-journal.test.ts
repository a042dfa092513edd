/** The journal's deltas, and when it falls back to a snapshot. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY, latin1, spaceId, utf8 } from '../../platform/base/index.ts'
import type { EngineCursor, EngineWriter } from '../../storage/engine/index.ts'
import { createMetadataJournal } from './metadata-journal.ts'
import { recordKey } from './metadata-records.ts'

const HOME = spaceId(1)
const user = (name: string): Uint8Array => recordKey(HOME, 'authUser', utf8(name))
const NOTHING: EngineCursor = { next: () => false, seek: () => false, key: EMPTY, value: EMPTY, close() {} }

function open(firstIndex: number) {
  const values = new Map<string, Uint8Array>()
  const journal = createMetadataJournal(
    { get: (key) => values.get(latin1(key)), scan: () => NOTHING },
    HOME,
    firstIndex,
  )
  const plain: EngineWriter = {
    put: (key, value) => void values.set(latin1(key), value),
    remove: (key) => void values.delete(latin1(key)),
    discard() {},
    note() {},
    defer() {},
  }
  return { journal, writer: journal.observe(plain) }
}

test('a delta has the metadata written or deleted since, and nothing else', () => {
  const { journal, writer } = open(10)
  writer.put(user('a'), utf8('1'))
  writer.put(user('b'), utf8('1'))
  assert.ok(journal.commit(11))
  writer.put(recordKey(HOME, 'session', utf8('s')), utf8('1'))
  assert.ok(!journal.commit(12))
  writer.remove(user('a'))
  assert.ok(journal.isDirty() && journal.commit(13))
  const deleted = { key: user('a'), value: undefined }
  assert.deepEqual(journal.since(10, 14).records, [deleted, { key: user('b'), value: utf8('1') }])
  assert.deepEqual(journal.since(11, 14), { index: 14, isSnapshot: false, records: [deleted] })
  assert.deepEqual(journal.since(13, 14).records, [])
})

test('an index from before what the journal remembers gets a snapshot', () => {
  const { journal, writer } = open(10)
  assert.deepEqual([journal.since(9, 10).isSnapshot, journal.since(10, 10).isSnapshot], [true, false])
  for (let n = 1; n <= 20_001; n++) {
    writer.put(user(`${n}`), EMPTY)
    journal.commit(10 + n)
  }
  assert.equal(journal.since(10_010, 20_011).isSnapshot, true)
  assert.equal(journal.since(10_011, 20_011).records.length, 10_000)
})
