/** Which values the client accepts as bytes, and which a codec may return. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { runInNewContext } from 'node:vm'
import { toBytes, withBytes } from './bytes.ts'
import { codecs, encodeValue } from './codec.ts'

/** A cross-realm Uint8Array, like those from `Buffer.from` under jsdom. */
const foreign = runInNewContext('new Uint8Array([0, 104, 105, 0]).subarray(1, 3)') as Uint8Array
const hi = new TextEncoder().encode('hi')

test('accepts a cross-realm Uint8Array without copying', () => {
  assert.notEqual(Object.getPrototypeOf(foreign), Uint8Array.prototype)
  const bytes = toBytes('the key', foreign)
  assert.ok(bytes instanceof Uint8Array)
  assert.deepEqual(bytes, hi)
  assert.equal(bytes.buffer, foreign.buffer)
  assert.deepEqual(toBytes('the key', Buffer.from('hi')), Buffer.from('hi'))
  assert.deepEqual(withBytes({ success: [{ value: foreign, lease: 1n }] }), { success: [{ value: hi, lease: 1n }] })
})

test('codecs accept and may return cross-realm arrays', () => {
  assert.deepEqual(encodeValue(codecs.bytes, hi, foreign), hi)
  assert.deepEqual(encodeValue({ name: 'own', encode: () => foreign, decode: () => 0 }, hi, 0), hi)
})

test('rejects other buffer views, and quotes cross-realm errors by message', () => {
  for (const value of [new Uint16Array(2), new DataView(new ArrayBuffer(2)), new ArrayBuffer(2), [1, 2]])
    assert.throws(() => toBytes('the key', value), { code: 'invalid-request' })
  const failing = {
    name: 'own',
    encode: () => runInNewContext('throw new TypeError("no such value")'),
    decode: () => 0,
  }
  assert.throws(() => encodeValue(failing, hi, 0), { code: 'codec-failed', message: /of "hi": no such value$/ })
})
