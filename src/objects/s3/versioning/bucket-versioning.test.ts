/** Tests delayed requests from older servers that arrive after versioning is enabled. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY, latin1 } from '../../../platform/base/index.ts'
import {
  accessKeyKey,
  bucketKey,
  encodeCreation,
  encodeObjectHead,
  exists,
  headKey,
  putOp,
  unchanged,
} from '../../metadata/index.ts'
import type { TxnRequest } from '../../../protocol/etcd/index.ts'
import { addBucket, readBuckets } from '../buckets.ts'
import { contentSpace } from '../content-space.testkit.ts'
import { setVersioning } from './bucket-versioning.ts'

test('an older server’s delayed write fails on a versioned bucket, and its delayed CreateBucket hides nothing', () => {
  const { space, context } = contentSpace()
  const { store } = space
  const commit = (request: TxnRequest): boolean | undefined => {
    let succeeded: boolean | undefined
    store.commit(request, { untilMs: 0 }, (result) => (succeeded = result.ok && result.value.succeeded))
    space.settle()
    return succeeded
  }
  commit({ compare: [], success: [putOp(accessKeyKey('KEY'), EMPTY)], failure: [] })
  addBucket(context, { bucket: 'photos', untilMs: 0 }, () => {})
  space.settle()
  const head = encodeObjectHead({ sizeBytes: 0, etag: 'e', modifiedMs: 1, fields: [], invocation: '' })
  // This is the only compare on the bucket that release 0.3.0 makes.
  const write = {
    compare: [exists(accessKeyKey('KEY')), exists(bucketKey('photos'))],
    success: [putOp(headKey('photos', 'cat'), head)],
    failure: [],
  }
  assert.equal(commit(write), true)
  setVersioning(context, { bucket: 'photos', untilMs: 0 }, true, (done) => assert.ok(done.ok))
  space.settle()
  assert.equal(commit(write), false)
  const created = encodeCreation({ createdMs: 5 })
  commit({
    compare: [unchanged(bucketKey('photos'), 0)],
    success: [putOp(bucketKey('photos'), created)],
    failure: [],
  })
  let names: readonly string[] = []
  readBuckets(store, { untilMs: 0 }, (buckets) => (names = buckets.ok ? buckets.value.map(({ name }) => name) : []))
  space.settle()
  assert.deepEqual(names, ['photos'])
  assert.deepEqual(
    space.under('b/').map(([key]) => latin1(new TextEncoder().encode(key))),
    ['b/photos', 'b/photos\0'],
  )
})
