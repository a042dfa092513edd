/** Tests how entries are serialized and printed. */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { inspect } from 'node:util'
import { EMPTY, utf8 } from '../../platform/base/index.ts'
import type { KeyValue } from '../../protocol/etcd/index.ts'
import { codecs, type Codec } from '../base/codec.ts'
import { entryOf, type Entry } from './entry.ts'

const KV: KeyValue = {
  key: utf8('user/ann'),
  value: utf8('{"age":30}'),
  createRevision: 2,
  modRevision: 5,
  version: 3,
  lease: 2n ** 62n,
}
const FIELDS = { createRevision: 2, modRevision: 5, version: 3 }
const read = <T>(codec: Codec<T>, changes: Partial<KeyValue> = {}): Entry<T> =>
  entryOf(codec, 'user/'.length, { ...KV, ...changes })

describe('an entry', () => {
  test('serializes to JSON with its lease as a string', () => {
    const shown: unknown = JSON.parse(JSON.stringify([read(codecs.json())]))
    assert.deepEqual(shown, [{ key: 'ann', value: { age: 30 }, ...FIELDS, lease: '4611686018427387904' }])
    const { value } = JSON.parse(JSON.stringify(read(codecs.bytes, { value: Uint8Array.of(0, 255) }))) as {
      value: string
    }
    assert.equal(value, 'AP8=')
  })

  test('prints with console.log even if its value cannot be decoded', () => {
    assert.equal(
      inspect(read(codecs.json()), { breakLength: Infinity }),
      "{ key: 'ann', value: { age: 30 }, createRevision: 2, modRevision: 5, version: 3, lease: 4611686018427387904n }",
    )
    assert.match(inspect(read(codecs.json(), { value: utf8('{') })), /key: 'ann'[^]*the codec json cannot decode/)
  })

  test('omits the value of a deletion', () => {
    const deletion = read(codecs.json(), { value: EMPTY, createRevision: 0, version: 0, lease: 0n })
    const shown = { key: 'ann', createRevision: 0, modRevision: 5, version: 0 }
    assert.deepEqual(JSON.parse(JSON.stringify(deletion)), { ...shown, lease: '0' })
    assert.equal(
      inspect(deletion, { breakLength: Infinity }),
      inspect({ ...shown, lease: 0n }, { breakLength: Infinity }),
    )
  })

  test('exposes only its data fields to spreading, enumeration and deep equality', () => {
    const entry = read(codecs.json())
    const fields = { key: 'ann', keyBytes: KV.key, value: { age: 30 }, bytes: KV.value, ...FIELDS, lease: KV.lease }
    assert.deepEqual(Object.keys(entry), Object.keys(fields))
    assert.deepEqual({ ...entry }, fields)
    assert.deepEqual(structuredClone(entry), fields)
    assert.deepEqual(entry, fields)
  })
})
