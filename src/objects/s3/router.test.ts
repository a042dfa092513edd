/** Fuzzes every operation with random parameters, checking authorization and that there is exactly one response. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { crc32, latin1, toHex, utf8 } from '../../platform/base/index.ts'
import { SEED } from '../../platform/base/property-seed.testkit.ts'
import {
  accessKeyKey,
  bucketKey,
  contentKey,
  deleteOp,
  encodeCreation,
  encodeObjectHead,
  grantKey,
  headKey,
  putOp,
} from '../metadata/index.ts'
import type { S3Request } from './request.ts'
import { digestsOf } from './digests.ts'
import { knowsVersions, MemorySpace } from './memory-space.testkit.ts'
import { routeRequest } from './router.ts'
import type { OperationContext } from './context.ts'
import { encodeUpload, uploadKey } from './multipart/records.ts'

const USER = 5
const UPLOAD = 'f'.repeat(32)
/** A method and its subresource parameter. */
const SELECTED: readonly (readonly [method: string, parameter: string])[] = [
  ...['GET', 'HEAD', 'PUT', 'POST', 'DELETE'].map((method) => [method, ''] as const),
  ...['location', 'versioning', 'versions', 'acl', 'uploads', 'attributes', 'tagging'].map(
    (parameter) => ['GET', parameter] as const,
  ),
  ...['delete', 'uploads'].map((parameter) => ['POST', parameter] as const),
]
const VALUES = ['', '0', '1', '2', '-1', '1001', '99999999999', 'a', 'photos', 'A', '/', 'YQ==', 'url', 'true', UPLOAD]
const BODIES = [
  '',
  'cat',
  '<Delete><Object><Key>a</Key></Object><Object><Key>b</Key></Object></Delete>',
  '<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>"e"</ETag></Part></CompleteMultipartUpload>',
]

const NAMES =
  'max-keys max-parts max-uploads max-buckets marker key-marker upload-id-marker prefix continuation-token start-after ' +
  'part-number-marker list-type delimiter encoding-type'
const parameter = fc.tuple(fc.constantFrom(...NAMES.split(' ')), fc.constantFrom(...VALUES))
const field = fc.constantFrom(
  ...([
    ['x-amz-copy-source', '/photos/a'],
    ['x-amz-copy-source', '/photos/b'],
    ['x-amz-copy-source', '%'],
  ] as const),
  ...([
    ['range', 'bytes=1-'],
    ['range', 'bytes=9-'],
    ['if-match', '"e"'],
    ['if-none-match', '*'],
  ] as const),
  ...([
    ['x-amz-copy-source-range', 'bytes=0-1'],
    ['x-amz-object-attributes', 'ETag,ObjectParts'],
  ] as const),
)
const request = fc.record({
  place: fc.constantFrom(['', ''], ['photos', ''], ['photos', 'a'], ['photos', 'b'], ['none', 'a'], ['dogs', '']),
  selected: fc.constantFrom(...SELECTED),
  upload: fc.constantFrom(undefined, undefined, UPLOAD, 'e'.repeat(32), ''),
  partNumber: fc.constantFrom(undefined, '1', '0', '10001', 'x'),
  parameters: fc.array(parameter, { maxLength: 6 }),
  fields: fc.array(field, { maxLength: 2 }),
  body: fc.constantFrom(...BODIES),
  /** Root, a read-only user, a user without grants, and a revoked access key. */
  who: fc.constantFrom('root', 'reader', 'stranger', 'revoked'),
})
type Request = typeof request extends fc.Arbitrary<infer T> ? T : never

function askOf({ selected: [method, selecting], place: [bucket = '', key = ''], ...rest }: Request): S3Request {
  const { upload, partNumber, parameters, fields, who } = rest
  return {
    method,
    bucket,
    key,
    origin: '',
    path: '',
    parameters: new Map([
      ...parameters,
      ...(selecting === '' ? [] : [[selecting, ''] as const]),
      ...(upload === undefined ? [] : [['uploadId', upload] as const]),
      ...(partNumber === undefined ? [] : [['partNumber', partNumber] as const]),
    ]),
    fields: new Map(fields),
    accessKey: 'KEY',
    user: who === 'reader' || who === 'stranger' ? USER : undefined,
    right: method === 'GET' || method === 'HEAD' ? 'read' : 'write',
    untilMs: 0,
  }
}

/** A bucket with an object and an upload. */
function begin(who: Request['who']): { readonly space: MemorySpace; readonly context: OperationContext } {
  const space = new MemorySpace()
  const head = encodeObjectHead({ sizeBytes: 3, etag: 'e', modifiedMs: 1, fields: [], invocation: '' })
  const upload = encodeUpload({ createdMs: 1, fields: [], etag: '', algorithm: '', checksumType: '', version: '' })
  const created = encodeCreation({ createdMs: 1 })
  const success = [
    putOp(accessKeyKey('KEY'), created),
    putOp(bucketKey('photos'), created),
    putOp(headKey('photos', 'a'), head),
    putOp(contentKey('photos', 'a'), utf8('cat')),
    putOp(uploadKey('photos', 'a', UPLOAD), upload),
    ...(who === 'reader' ? [putOp(grantKey('photos', 'read', USER), created)] : []),
    ...(who === 'revoked' ? [deleteOp(accessKeyKey('KEY'))] : []),
  ]
  space.store.commit({ compare: [], success, failure: [] }, { untilMs: 0 }, () => {})
  space.settle()
  const context: OperationContext = {
    store: space.store,
    blobs: space.blobs,
    clock: { wallMs: () => 1000, monotonicMs: () => 0 },
    random: { bytes: (length) => new Uint8Array(length).fill(1) },
    digests: digestsOf({ checksum: crc32 }),
    ...knowsVersions(),
  }
  return { space, context }
}

const textOf = (space: MemorySpace): string =>
  space
    .under('')
    .map(([key, value]) => `${key} ${toHex(value)}`)
    .join('\n')

test('every request gets one response, and no unauthorized read or write succeeds', () => {
  const asked = new Set<string>()
  fc.assert(
    fc.property(request, (one) => {
      const req = askOf(one)
      const chosen = routeRequest(req)
      if (!chosen.ok) return
      asked.add(chosen.value.run.name)
      const { space, context } = begin(one.who)
      const before = textOf(space)
      const responses: string[] = []
      const bytes = utf8(one.body)
      const content = { bytes, blob: undefined, sizeBytes: bytes.length, etag: 'e', checksums: [] }
      const told = (response: { readonly ok: boolean; readonly value?: { readonly body: Uint8Array } }): void =>
        void responses.push(response.ok ? latin1(response.value?.body ?? new Uint8Array()) : 'refused')
      if (chosen.value.body === 'none') chosen.value.run(context, req, told)
      else chosen.value.run(context, req, content, told)
      space.settle()
      assert.equal(responses.length, 1)
      if (one.who === 'root') return
      const [response = ''] = responses
      if (one.who === 'revoked') assert.equal(response, 'refused')
      if (one.who === 'stranger') assert.ok(!/cat|photos/.test(response) || one.body === 'cat', response)
      assert.equal(textOf(space), before)
    }),
    { seed: SEED, numRuns: 3_000 },
  )
  assert.ok(asked.size > 16, Array.from(asked).join())
})
