/** Golden tests of the object metadata format, which other releases also read and write. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fromHex, latin1, toHex, type Result } from '../../platform/base/index.ts'
import {
  accessKeyKey,
  blobKey,
  bucketKey,
  decodeBlobList,
  decodeBlobRecord,
  decodeBucket,
  decodeCreation,
  decodeLostBlob,
  decodeObjectHead,
  encodeBlobList,
  encodeBlobRecord,
  encodeBucket,
  encodeCreation,
  encodeLostBlob,
  encodeObjectHead,
  garbageKey,
  grantKey,
  headKey,
  pinKey,
  listKey,
  lostKey,
  placementGroupKey,
} from '../metadata/index.ts'
import { accessKeyId, isKeyId, ownerOf } from './access-keys.ts'
import { decodeUpload, decodeUploadedPart, encodeUpload, encodeUploadedPart } from './multipart/records.ts'
import { uploadedPartKey, uploadId, uploadKey } from './multipart/records.ts'

const BLOB = { group: 10, id: 'ab'.repeat(16) }
const FIELD = { name: 'a', value: 'b' }
const STORED = { ...BLOB, sizeBytes: 7 }

const kept = <T>(
  name: string,
  value: T,
  encode: (value: T) => Uint8Array,
  decode: (bytes: Uint8Array) => Result<T>,
  hex: string,
) => ({
  name,
  hex,
  written: toHex(encode(value)),
  isRead: () => assert.deepEqual(decode(fromHex(hex) ?? new Uint8Array()), { ok: true, value }),
})

const HEAD = { sizeBytes: 300, etag: 'e', modifiedMs: 5, fields: [FIELD], invocation: 'i' }
const VERSION = { version: 'v', isNull: true, replacedMs: 6, isMarker: true, isByRule: true }
const UPLOAD = { createdMs: 5, fields: [FIELD], etag: 'e', algorithm: 'crc32', checksumType: 'COMPOSITE', version: 'v' }
const PART = { modifiedMs: 5, etag: 'e', sizeBytes: 7, content: [STORED], checksums: [FIELD] }

test('record encodings match earlier releases', () => {
  for (const { name, hex, written, isRead } of [
    kept(
      'head',
      { ...HEAD, ...VERSION },
      encodeObjectHead,
      decodeObjectHead,
      '08ac02120165180522060a01611201622a01693201763801400648015001',
    ),
    kept(
      'list',
      { blobs: [STORED], checksums: ['c'] },
      encodeBlobList,
      decodeBlobList,
      '0a26080a122061626162616261626162616261626162616261626162616261626162616261621807120163',
    ),
    kept('blob', { sizeBytes: 7 }, encodeBlobRecord, decodeBlobRecord, '0807'),
    kept('lost blob', { lostBytes: 7, wholeOn: [3n] }, encodeLostBlob, decodeLostBlob, '0807120103'),
    kept('creation', { createdMs: 5 }, encodeCreation, decodeCreation, '0805'),
    kept('bucket', { createdMs: 5, versions: 2 }, encodeBucket, decodeBucket, '08051002'),
    kept(
      'upload',
      UPLOAD,
      encodeUpload,
      decodeUpload,
      '080512060a01611201621a0165220563726333322a09434f4d504f53495445320176',
    ),
    kept(
      'uploaded part',
      PART,
      encodeUploadedPart,
      decodeUploadedPart,
      '080512016518072226080a1220616261626162616261626162616261626162616261626162616261626162616218072a060a0161120162',
    ),
  ]) {
    assert.equal(written, hex, name)
    isRead()
  }
})

test('record keys match earlier releases', () => {
  const keys = [
    bucketKey('photos'),
    accessKeyKey('SKEINA'),
    grantKey('photos', 'read', 5),
    headKey('photos', '2026/a'),
    listKey('photos', 'a'),
    placementGroupKey(10),
    blobKey(BLOB),
    lostKey(BLOB),
    garbageKey(BLOB),
    pinKey('x'),
    uploadKey('photos', 'a', 'f'.repeat(32)),
    uploadedPartKey('f'.repeat(32), 12),
  ]
  const { id } = BLOB
  assert.deepEqual(
    keys.map((key) => latin1(key)),
    [
      'b/photos',
      'k/SKEINA',
      'a/photos/read/5',
      'o/photos/2026/a',
      'l/photos/a',
      's/0a',
      `c/0a/${id}`,
      `m/0a/${id}`,
      `g/${id}`,
      'h/x',
      `u/photos/a\0${'f'.repeat(32)}`,
      `p/${'f'.repeat(32)}/00012`,
    ],
  )
  const algorithms = ['', 'crc32', 'crc32c', 'crc64nvme', 'sha1', 'sha256']
  assert.deepEqual(
    algorithms.map((one) => uploadId('f'.repeat(32), one).charAt(0)),
    ['0', '1', '2', '3', '4', '5'],
  )
})

test('access key ids encode their owner as in earlier releases', () => {
  const random = new Uint8Array(14).fill(1)
  assert.deepEqual(
    (['open', 'root', 0, 33, 1_050_625] as const).map((owner) => accessKeyId(owner, random)),
    [
      'SKEINABBBBBBBBBBBBBB',
      'SKEINRBBBBBBBBBBBBBB',
      'SKEINUAAAAABBBBBBBBB',
      'SKEINUAAABBBBBBBBBBB',
      'SKEINUBACABBBBBBBBBB',
    ],
  )
  for (const owner of ['open', 'root', 0, 1, 31, 32, 1_000, 33_554_431] as const) {
    const id = accessKeyId(owner, random)
    assert.ok(isKeyId(id), id)
    assert.equal(ownerOf(id), owner)
  }
})
