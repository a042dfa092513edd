import assert from 'node:assert/strict'
import { createHmac, randomBytes } from 'node:crypto'
import { test } from 'node:test'
import { createAuthenticator, MAX_SHORT_BYTES } from './hmac.ts'

test('the MAC is the first half of Node.js’s HMAC, for short and long keys and messages', () => {
  const authenticate = createAuthenticator()
  for (const keyBytes of [65, 64, 32, 1, 0]) {
    for (const sizeBytes of [MAX_SHORT_BYTES + 1, MAX_SHORT_BYTES, 300, 64, 55, 1, 0]) {
      const [key, message] = [randomBytes(keyBytes), randomBytes(sizeBytes)]
      const parts = [message.subarray(0, sizeBytes >> 1), message.subarray(sizeBytes >> 1)]
      const expected = createHmac('sha256', key).update(message).digest().subarray(0, 16)
      assert.deepEqual([...authenticate(key, parts)], [...expected], `${keyBytes} and ${sizeBytes} bytes`)
    }
  }
})
