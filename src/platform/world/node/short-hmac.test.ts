import assert from 'node:assert/strict'
import { createHmac, randomBytes } from 'node:crypto'
import { test } from 'node:test'
import { createShortHmac, SHORT_BYTES } from './short-hmac.ts'

const shortCode = createShortHmac()

test('the short HMAC is the first half of Node.js’s, for all key and message lengths', () => {
  for (const keyBytes of [0, 1, 32, 64]) {
    const key = new Uint8Array(randomBytes(keyBytes))
    for (let sizeBytes = 0; sizeBytes <= SHORT_BYTES; sizeBytes++) {
      const message = new Uint8Array(randomBytes(sizeBytes))
      const cut = sizeBytes >> 1
      const expected = createHmac('sha256', key).update(message).digest().subarray(0, 16)
      const code = shortCode(key, [message.subarray(0, cut), message.subarray(cut)])
      assert.deepEqual([...(code ?? [])], [...expected], `${keyBytes} and ${sizeBytes} bytes`)
    }
  }
})

test('longer messages and keys are left to Node.js', () => {
  assert.equal(shortCode(new Uint8Array(32), [new Uint8Array(SHORT_BYTES + 1)]), undefined)
  assert.equal(shortCode(new Uint8Array(65), [new Uint8Array(1)]), undefined)
})
