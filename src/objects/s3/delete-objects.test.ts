/** Tests DeleteObjects. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { crc32, latin1, utf8 } from '../../platform/base/index.ts'
import { TXN_REQUEST } from '../../protocol/etcd/index.ts'
import type { S3Request } from './request.ts'
import { deleteObjects } from './delete-objects.ts'
import { digestsOf } from './digests.ts'
import { knowsVersions, MemorySpace } from './memory-space.testkit.ts'
import type { Store } from './store.ts'
import { accessKeyKey, bucketKey, encodeBlobList, headKey, listKey, putOp, type StoredBlob } from '../metadata/index.ts'

/** The transaction size limit. */
const MOST_BYTES = 1_572_864

test('objects with thousands of blobs are deleted within the transaction size limit', () => {
  const space = new MemorySpace()
  const blobsOf = (object: number): readonly StoredBlob[] =>
    Array.from({ length: 5000 }, (_, at) => ({
      group: 200,
      id: (object * 10_000 + at).toString(16).padStart(32, '0'),
      sizeBytes: 8_388_608,
    }))
  const keys = Array.from({ length: 40 }, (_, at) => `large-${at}`)
  const put = (key: Uint8Array, value: Uint8Array = new Uint8Array(1)): void => {
    space.store.commit({ compare: [], success: [putOp(key, value)], failure: [] }, { untilMs: 0 }, () => {})
    space.settle()
  }
  put(accessKeyKey('KEY'))
  put(bucketKey('photos'))
  for (const [at, key] of keys.entries()) {
    put(headKey('photos', key))
    put(listKey('photos', key), encodeBlobList({ blobs: blobsOf(at) }))
  }
  const store: Store = {
    ...space.store,
    commit(request, options, done) {
      assert.ok(TXN_REQUEST.encode(request).length <= MOST_BYTES)
      space.store.commit(request, options, done)
    },
  }
  const context = {
    store,
    blobs: space.blobs,
    clock: { wallMs: () => 0, monotonicMs: () => 0 },
    random: { bytes: () => assert.fail() },
    digests: digestsOf({ checksum: crc32 }),
    ...knowsVersions(),
  }
  const req: S3Request = {
    method: 'POST',
    bucket: 'photos',
    key: '',
    origin: '',
    path: '',
    parameters: new Map(),
    fields: new Map(),
    accessKey: 'KEY',
    user: undefined,
    right: 'write',
    untilMs: 0,
  }
  const bytes = utf8(`<Delete>${keys.map((key) => `<Object><Key>${key}</Key></Object>`).join('')}</Delete>`)
  const content = { bytes, blob: undefined, sizeBytes: bytes.length, etag: '', checksums: [] }
  let isDone = false
  deleteObjects(context, req, content, (response) => {
    assert.ok(response.ok && latin1(response.value.body).includes('large-39'))
    isDone = true
  })
  space.settle()
  assert.ok(isDone)
  assert.deepEqual([space.under('o/'), space.under('l/')], [[], []])
  assert.equal(space.under('g/').length, keys.length)
})
