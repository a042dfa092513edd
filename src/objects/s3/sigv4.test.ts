// The examples are those of AWS' documentation of Signature Version 4 for S3, with its example key.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { latin1, ok, utf8, type Result } from '../../platform/base/index.ts'
import type { S3Error } from './errors.ts'
import { checkSignature, checkTime, isSigned, readSignature, signingKey, targetOf } from './sigv4.ts'

const SECRET = 'wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY'
const CREDENTIAL = 'AKIAIOSFODNN7EXAMPLE/20130524/us-east-1/s3/aws4_request'
const EMPTY_HASH = 'e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855'
const AT_MS = Date.UTC(2013, 4, 24)

const signed = (method: string, path: string, names: string, signature: string, fields = {}) => ({
  method,
  path,
  fields: new Map(
    Object.entries({
      host: 'examplebucket.s3.amazonaws.com',
      'x-amz-date': '20130524T000000Z',
      'x-amz-content-sha256': EMPTY_HASH,
      authorization: `AWS4-HMAC-SHA256 Credential=${CREDENTIAL},SignedHeaders=${names},Signature=${signature}`,
      ...fields,
    }),
  ),
})

type Request = ReturnType<typeof signed>
const codeOf = (result: Result<unknown, S3Error>) => (result.ok ? undefined : result.error.code)

const check = (request: Request, secret = SECRET) => {
  const target = targetOf(request)
  const signature = readSignature(request, target)
  return signature.ok
    ? checkSignature(request, target, signature.value, signingKey(signature.value, secret))
    : signature
}

const GET = signed(
  'GET',
  '/test.txt',
  'host;range;x-amz-content-sha256;x-amz-date',
  'f0e8bdb87c964420e857bd35b5d6ed310bd44f0170aba48dd91039c6036bdb41',
  { range: 'bytes=0-9' },
)
const PUT = signed(
  'PUT',
  '/test%24file.text',
  'date;host;x-amz-content-sha256;x-amz-date;x-amz-storage-class',
  '98ad721746da40c64f1a55b78f14c238d841ea1380cd77a1b5971af0ece108bd',
  {
    date: 'Fri, 24 May 2013 00:00:00 GMT',
    'x-amz-storage-class': 'REDUCED_REDUNDANCY',
    'x-amz-content-sha256': '44ce7dd67c959e0d3524ffac1771dfbba87d2b6b4b4e99e42034a8b803f8b072',
  },
)
const NAMES = 'host;x-amz-content-sha256;x-amz-date'
const PRESIGNED = {
  method: 'GET',
  path:
    '/test.txt?X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Credential=AKIAIOSFODNN7EXAMPLE%2F20130524%2Fus-east-1%2Fs3%2Faws4_request' +
    '&X-Amz-Date=20130524T000000Z&X-Amz-Expires=86400&X-Amz-SignedHeaders=host' +
    '&X-Amz-Signature=aeeed9bbccd4d02ee5c0109b86d86835f995330da4c265957d157751f604d404',
  fields: new Map([['host', 'examplebucket.s3.amazonaws.com']]),
}

test('AWS’s example signatures are verified', () => {
  const lifecycle = 'fea454ca298b7da1c68078a5d1bdbfbbe0d65c699e0f91ac7a200a0136783543'
  const list = '34b48302e7b5fa45bde8084f4b7868a86f0a534bc59db6670ed5711ef69dc6f7'
  for (const request of [
    GET,
    PUT,
    signed('GET', '/?lifecycle', NAMES, lifecycle),
    signed('GET', '/?max-keys=2&prefix=J', NAMES, list),
    // The order of query parameters does not affect the signature.
    signed('GET', '/?prefix=J&max-keys=2', NAMES, list),
    PRESIGNED,
  ])
    assert.deepEqual(check(request), ok(), request.path)
})

test('a signature over the encoded path matches the unencoded path', () => {
  assert.deepEqual(check({ ...PUT, path: '/test$file.text' }), ok())
})

test('a modified request, a wrong secret and an unsigned header are rejected', () => {
  assert.equal(codeOf(check(GET, 'other')), 'SignatureDoesNotMatch')
  assert.equal(codeOf(check({ ...GET, method: 'DELETE' })), 'SignatureDoesNotMatch')
  assert.equal(codeOf(check({ ...GET, path: '/test.txt?acl' })), 'SignatureDoesNotMatch')
  assert.equal(
    codeOf(check({ ...GET, fields: new Map([...GET.fields, ['range', 'bytes=0-8']]) })),
    'SignatureDoesNotMatch',
  )
  const copying = { ...PRESIGNED, fields: new Map([...PRESIGNED.fields, ['x-amz-copy-source', '/other/secret']]) }
  assert.equal(codeOf(check(copying)), 'AccessDenied')
})

test('a signed request is valid for 15 minutes, and a presigned URL until it expires', () => {
  const codeAt = (request: Request, ms: number) => {
    const signature = readSignature(request, targetOf(request))
    return codeOf(signature.ok ? checkTime(signature.value, AT_MS + ms) : signature)
  }
  assert.equal(codeAt(GET, 900_000), undefined)
  assert.equal(codeAt(GET, 900_001), 'RequestTimeTooSkewed')
  assert.equal(codeAt(GET, -900_001), 'RequestTimeTooSkewed')
  assert.equal(codeAt(PRESIGNED, 86_400_000), undefined)
  assert.equal(codeAt(PRESIGNED, 86_400_001), 'AccessDenied')
  assert.equal(codeAt(PRESIGNED, -900_001), 'RequestTimeTooSkewed')
})

test('S3 requests are recognized by their signature, and V2 or malformed signatures get specific errors', () => {
  assert.ok(isSigned(GET) && isSigned(PRESIGNED))
  assert.ok(!isSigned({ method: 'GET', path: '/metrics', fields: new Map([['authorization', 'Bearer AWS']]) }))
  const header = (authorization: string) => ({
    ...GET,
    fields: new Map([...GET.fields, ['authorization', authorization]]),
  })
  const old = header('AWS AKIAIOSFODNN7EXAMPLE:frJIUN8DYpKDtOLCwo//yllqDzg=')
  assert.ok(isSigned(old))
  const oldUrl = { ...PRESIGNED, path: '/test.txt?AWSAccessKeyId=AKIAIOSFODNN7EXAMPLE&Signature=vjby%3D&Expires=1' }
  assert.ok(isSigned(oldUrl))
  for (const request of [old, oldUrl]) {
    const response = check(request)
    assert.match(response.ok ? '' : response.error.message, /Signature Version 4/)
  }
  for (const text of ['AWS4-HMAC-SHA256 ', 'AWS4-HMAC-SHA256 Credential=a,SignedHeaders=b,Signature=c'])
    assert.equal(codeOf(check(header(text))), 'AuthorizationHeaderMalformed')
  assert.equal(codeOf(check({ ...PRESIGNED, path: '/x?X-Amz-Signature=1' })), 'AuthorizationQueryParametersError')
})

test('a UTF-8 value keeps its last byte, which Latin-1 reads as a no-break space', () => {
  const signature = '06a8799963df4391f96be663aca4a63d41300e87e65dba28bb938b942855f71a'
  const fields = { 'x-amz-meta-title': latin1(utf8('città')) }
  assert.equal(codeOf(check(signed('PUT', '/note', `${NAMES};x-amz-meta-title`, signature, fields))), undefined)
})
