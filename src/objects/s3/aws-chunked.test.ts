// Tests `aws-chunked` decoding. The signed bodies are AWS's examples: 65 KiB of `a`, in chunks of 64 KiB and 1 KiB.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { sha256 } from '@noble/hashes/sha2.js'
import fc from 'fast-check'
import { concatBytes, text, utf8, type Result } from '../../platform/base/index.ts'
import { SEED } from '../../platform/base/property-seed.testkit.ts'
import { checkFraming, createChunkedDecoder } from './aws-chunked.ts'
import type { S3Error } from './errors.ts'
import type { Signature } from './sigv4.ts'

type Opened = { readonly content: Uint8Array; readonly trailers: ReadonlyMap<string, string> }

const SECRET = 'wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY'
const signatureOf = (payload: string, signature: string): Signature => ({
  keyId: '',
  timeMs: 0,
  expiresMs: undefined,
  signedFields: [],
  payload,
  signature,
  time: '20130524T000000Z',
  scope: '20130524/us-east-1/s3/aws4_request',
})
const PLAIN = signatureOf(
  'STREAMING-AWS4-HMAC-SHA256-PAYLOAD',
  '4f232c4386841ef735655705268965c44a0e4690baa4adea153f7db9fa80a0a9',
)
const TRAILED = signatureOf(
  'STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER',
  '106e2a8a18243abcf37539882f36619c00e2dfc72633413f02d3b74544bfeb8e',
)
const UNSIGNED = signatureOf('STREAMING-UNSIGNED-PAYLOAD-TRAILER', '')

const signedBody = ([first, second, last]: readonly [string, string, string], end = '\r\n') => {
  const chunk = (size: string, signature: string, bytes: string) => `${size};chunk-signature=${signature}\r\n${bytes}`
  return utf8(
    `${chunk('10000', first, 'a'.repeat(65_536))}\r\n${chunk('400', second, 'a'.repeat(1024))}\r\n${chunk('0', last, '')}${end}`,
  )
}
const BODY = signedBody([
  'ad80c730a21e5b8d04586a2213dd63b9a0e99e0e2307b0ade35a65485a288648',
  '0055627c9e194cb4542bae2aa5492e3c1575bbb81b612b7d234b86a503ef5497',
  'b6c6ea8a5354eaf15b3cb7646744f4275b71ea724fed81ceb9323e279d449df9',
])
const TRAILER =
  'x-amz-checksum-crc32c:sOO8/Q==\r\nx-amz-trailer-signature:d81f82fc3505edab99d459891051a732e8730629a2e4a59689829ca17fe2e435\r\n\r\n'
const TRAILED_BODY = signedBody(
  [
    'b474d8862b1487a5145d686f57f013e54db672cee1c953b3010fb58501ef5aa2',
    '1c1344b170168f8e65b41376b44b20fe354e373826ccbbe2c1d40a8cae51e5c7',
    '2ca2aba2005185cf7159c6277faf83795951dd77a3a99e6e65d5c9f85863f992',
  ],
  TRAILER,
)
/** Decodes the body, fed in slices of `pieceBytes`. */
const unframed = (body: Uint8Array, signature: Signature, pieceBytes = body.length): Result<Opened, S3Error> => {
  const content: Uint8Array[] = []
  const unframing = createChunkedDecoder(
    signature,
    SECRET,
    () => sha256.create(),
    (bytes) => content.push(bytes),
  )
  for (let at = 0; at < body.length; at += pieceBytes) {
    const pushed = unframing.push(body.subarray(at, at + pieceBytes))
    if (!pushed.ok) return pushed
  }
  const trailers = unframing.end()
  return trailers.ok ? { ok: true, value: { content: concatBytes(content), trailers: trailers.value } } : trailers
}
const open = (body: Uint8Array, signature: Signature) => {
  const result = unframed(body, signature)
  assert.ok(result.ok, result.ok ? '' : result.error.message)
  return result.value
}
const codeOf = (body: Uint8Array, signature: Signature) => {
  const result = unframed(body, signature)
  return result.ok ? undefined : result.error.code
}

test('the signed bodies of AWS’ examples are accepted', () => {
  assert.equal(text(open(BODY, PLAIN).content), 'a'.repeat(66_560))
  const { content, trailers } = open(TRAILED_BODY, TRAILED)
  assert.equal(content.length, 66_560)
  assert.deepEqual([...trailers], [['x-amz-checksum-crc32c', 'sOO8/Q==']])
})

test('a changed byte, a missing chunk and a changed trailer are detected', () => {
  const changed = Uint8Array.from(BODY)
  changed[1000] = 0x62
  assert.equal(codeOf(changed, PLAIN), 'SignatureDoesNotMatch')
  const withoutFirst = BODY.subarray(BODY.length - (1024 + 2 + 2 * 87 + 2 + 2))
  assert.equal(unframed(withoutFirst, PLAIN).ok, false)
  assert.equal(codeOf(utf8(text(TRAILED_BODY).replace('sOO8', 'sOO9')), TRAILED), 'SignatureDoesNotMatch')
  assert.equal(codeOf(BODY.subarray(0, 50_000), PLAIN), 'IncompleteBody')
})

test('an unsigned body carries its checksum in a trailer', () => {
  const { content, trailers } = open(utf8('5\r\nhello\r\n0\r\nx-amz-checksum-crc32:NhCmhg==\r\n\r\n'), UNSIGNED)
  assert.equal(text(content), 'hello')
  assert.deepEqual([...trailers], [['x-amz-checksum-crc32', 'NhCmhg==']])
  for (const body of ['', 'hello', '5\r\nhello', '5\r\nhelloo\r\n0\r\n\r\n', '0\r\nx\r\n\r\n', '0\r\n\r\nmore'])
    assert.equal(unframed(utf8(body), UNSIGNED).ok, false, body)
  const unknown = checkFraming('STREAMING-AWS4-ECDSA-P256-SHA256-PAYLOAD')
  assert.equal(!unknown.ok && unknown.error.code, 'NotImplemented')
})

test('minio-go’s extra empty line is accepted, before the trailer signature or at the end', () => {
  const checksum = [['x-amz-checksum-crc32c', 'sOO8/Q==']]
  const signed = text(TRAILED_BODY).replace('==\r\n', '==\n\r\n')
  assert.deepEqual([...open(utf8(signed), TRAILED).trailers], checksum)
  assert.equal(codeOf(utf8(signed.replace('sOO8', 'sOO9')), TRAILED), 'SignatureDoesNotMatch')
  const unsigned = '1\r\na\r\n0\r\nx-amz-checksum-crc32c:sOO8/Q==\n\r\n\r\n'
  assert.deepEqual([...open(utf8(unsigned), UNSIGNED).trailers], checksum)
  for (const more of ['\r\n', 'x', '0\r\n'])
    assert.equal(codeOf(utf8(unsigned + more), UNSIGNED), 'InvalidRequest', JSON.stringify(more))
  // A payload type without trailers must reject them after an empty line too.
  assert.equal(codeOf(utf8(`${text(BODY)}x-amz-checksum-crc32c:sOO8/Q==\r\n`), PLAIN), 'InvalidRequest')
})

test('a single chunk may be 4 GiB or larger', () => {
  const piece = new Uint8Array(268_435_456)
  const pieces = 4_294_967_296 / piece.length
  let sizeBytes = 0
  const unframing = createChunkedDecoder(
    UNSIGNED,
    SECRET,
    () => sha256.create(),
    (bytes) => (sizeBytes += bytes.length),
  )
  const parts = [utf8('100000001\r\n'), ...Array.from({ length: pieces }, () => piece), utf8('a\r\n0\r\n\r\n')]
  for (const part of parts) assert.ok(unframing.push(part).ok)
  assert.ok(unframing.end().ok)
  assert.equal(sizeBytes, 4_294_967_297)
})

test('any chunking decodes to the same bytes, and no input throws', () => {
  fc.assert(
    fc.property(fc.array(fc.uint8Array({ minLength: 1, maxLength: 300 })), fc.uint8Array(), (chunks, noise) => {
      const framed = chunks.flatMap((chunk) => [utf8(`${chunk.length.toString(16)}\r\n`), chunk, utf8('\r\n')])
      const opened = open(concatBytes([...framed, utf8('0\r\n\r\n')]), UNSIGNED)
      assert.deepEqual(opened.content, concatBytes(chunks))
      const inPieces = unframed(concatBytes([...framed, utf8('0\r\n\r\n')]), UNSIGNED, 1 + (noise.length % 7))
      assert.deepEqual(inPieces.ok && inPieces.value.content, concatBytes(chunks))
      unframed(concatBytes([...framed, noise]), UNSIGNED)
    }),
    { seed: SEED },
  )
})
