/** Tests the verification of request bodies. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { crc32, utf8 } from '../../platform/base/index.ts'
import { checkPayload, createBodyVerifier } from './body-verifier.ts'
import { digestsOf } from './digests.ts'

/** The SHA-256 of `hello`. */
const HELLO = '2cf24dba5fb0a30e26e83b2ac5b9e29e1b161e5c1fa7425e73043362938b9824'
const FRAMED = 'STREAMING-UNSIGNED-PAYLOAD-TRAILER'

/** Returns the stored checksums, or the error code. */
function checked(payload: string, body: string, fields: Readonly<Record<string, string>> = {}, needed?: 'crc32') {
  const signature = {
    payload,
    keyId: '',
    scope: '',
    time: '',
    timeMs: 0,
    expiresMs: 0,
    signedFields: [],
    signature: '',
  }
  const comparison = createBodyVerifier(
    { fields: new Map(Object.entries(fields)) },
    { signature, secret: '' },
    digestsOf({ checksum: crc32 }),
    { needed, onContent() {} },
  )
  const pushed = comparison.push(utf8(body))
  const described = pushed.ok ? comparison.end() : pushed
  return described.ok ? described.value.checksums.map(({ value }) => value) : described.error.code
}

test('the payload hash is verified case-insensitively, and invalid values are rejected', () => {
  for (const payload of [HELLO, HELLO.toUpperCase()]) {
    assert.equal(checkPayload({ payload }).ok, true)
    assert.deepEqual(checked(payload, 'hello'), [])
    assert.equal(checked(payload, 'hallo'), 'XAmzContentSHA256Mismatch')
  }
  for (const payload of ['', 'none', HELLO.slice(1), 'unsigned-payload', 'STREAMING-SOMETHING'])
    assert.equal(checkPayload({ payload }).ok, false, payload)
})

test('an announced checksum trailer must be present and correct', () => {
  const fields = { 'x-amz-trailer': 'x-amz-checksum-crc32' }
  assert.deepEqual(checked(FRAMED, '5\r\nhello\r\n0\r\nx-amz-checksum-crc32:NhCmhg==\r\n\r\n', fields), ['NhCmhg=='])
  assert.equal(checked(FRAMED, '5\r\nhello\r\n0\r\nx-amz-checksum-crc32:AAAAAA==\r\n\r\n', fields), 'BadDigest')
  assert.equal(checked(FRAMED, '5\r\nhello\r\n0\r\n\r\n', fields), 'InvalidRequest')
  // An unannounced checksum trailer is rejected, because it would go unverified.
  assert.equal(checked(FRAMED, '5\r\nhello\r\n0\r\nx-amz-checksum-crc32:AAAAAA==\r\n\r\n'), 'InvalidRequest')
  // Other trailers are ignored.
  assert.deepEqual(checked(FRAMED, '5\r\nhello\r\n0\r\nx-note:1\r\n\r\n'), [])
})

test('a multipart upload’s checksum is computed if the client sends none', () => {
  assert.deepEqual(checked(HELLO, 'hello', {}, 'crc32'), ['NhCmhg=='])
  assert.equal(checked(HELLO, 'hello', { 'x-amz-checksum-crc32': 'AAAAAA==' }, 'crc32'), 'BadDigest')
})
