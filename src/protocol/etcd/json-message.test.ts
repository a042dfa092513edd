import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ok, utf8 } from '../../platform/base/index.ts'
import { LEASE_GRANT_REQUEST, RANGE_REQUEST, RANGE_RESPONSE } from './index.ts'
import { JsonStreamSplitter } from './json-stream-splitter.ts'
import { JsonWriter, messageFromJson, parseJson } from './json-message.ts'

test('numbers are exact, as numbers and as strings, and decimals are left alone', () => {
  const lease = 7_587_862_094_715_423_001n
  for (const id of [String(lease), `"${lease}"`, ` "${lease}" `]) {
    const message = messageFromJson('LeaseGrantRequest', parseJson(`{"note":"x ${lease}\\"","ID":${id},"TTL":-5}`))
    assert.ok(message.ok)
    assert.deepEqual(LEASE_GRANT_REQUEST.decode(message.value), ok({ id: lease, ttl: -5n }))
  }
  assert.deepEqual(parseJson('[1.0000000000000000001, 10000000000000000e1, -1234567890123456789]'), [
    1,
    1e17,
    '-1234567890123456789',
  ])
})

test('a field may be spelled in camel case, which counts if both are there', () => {
  const message = messageFromJson('RangeRequest', { range_end: 'YQ==', rangeEnd: 'Yg==', countOnly: true, limit: null })
  assert.ok(message.ok)
  const request = RANGE_REQUEST.decode(message.value)
  assert.ok(request.ok)
  assert.deepEqual([request.value.rangeEnd, request.value.countOnly], [utf8('b'), true])
})

test('a message in parts of any size is the same text', () => {
  const kv = { key: utf8('k'), createRevision: 2, modRevision: 3, version: 1, value: utf8('<v>'), lease: -1n }
  const message = RANGE_RESPONSE.encode({ kvs: [kv, kv, kv], more: true, count: 2 ** 53 - 1 })
  const written = (characters: number): string => {
    const writer = new JsonWriter('RangeResponse', message)
    let text = ''
    for (;;) {
      const part = writer.next(characters)
      assert.ok(part.ok)
      if (part.value === undefined) return text
      text += part.value
    }
  }
  const whole = written(Number.POSITIVE_INFINITY)
  const one = '{"key":"aw==","create_revision":"2","mod_revision":"3","version":"1","value":"PHY+","lease":"-1"}'
  assert.equal(whole, `{"kvs":[${one},${one},${one}],"more":true,"count":"9007199254740991"}`)
  for (let characters = 1; characters < 120; characters++) assert.equal(written(characters), whole)
})

test('concatenated JSON values are separated, however the input is split', () => {
  const bytes = utf8(' {"a":"}\\"{"}[1,[2]] "x\\\\" 5 {"b":{}}\n{"cut":')
  for (let cut = 1; cut <= bytes.length; cut++) {
    const documents = new JsonStreamSplitter()
    const found: string[] = []
    for (let at = 0; at < bytes.length; at += cut)
      documents.push(bytes.subarray(at, at + cut), (json) => {
        found.push(json.trim())
        return true
      })
    assert.deepEqual(found, ['{"a":"}\\"{"}', '[1,[2]]', '"x\\\\"', '5', '{"b":{}}'])
    assert.equal(documents.end(), '{"cut":')
    assert.equal(documents.end(), undefined)
  }
})

test('an unterminated string is rejected in linear time', () => {
  assert.equal(parseJson(`"${'\\"'.repeat(1_000_000)}1234567890123456`), undefined)
  assert.equal(parseJson('["1234567890123456\\'), undefined)
})
