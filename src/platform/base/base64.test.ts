import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { fromBase64, toBase64 } from './base64.ts'
import { SEED } from './property-seed.testkit.ts'

test('base64 matches Node.js, round-trips, and rejects malformed input', () => {
  fc.assert(
    fc.property(fc.uint8Array({ maxLength: 40 }), (bytes) => {
      const text = Buffer.from(bytes).toString('base64')
      assert.equal(toBase64(bytes), text)
      assert.deepEqual(fromBase64(text), bytes)
    }),
    { seed: SEED },
  )
  for (const text of ['YQ', 'YQ=', 'Y===', '====', 'YQ==YQ==', 'Y Q=', 'YQ-_', 'ä===', 'YWI='.repeat(2)])
    assert.equal(fromBase64(text), undefined, text)
})
