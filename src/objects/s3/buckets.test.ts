/** Tests bucket creation and deletion. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { utf8 } from '../../platform/base/index.ts'
import { createBucket, addBucket, removeBucket } from './buckets.ts'
import { addGrant } from './grants.ts'
import { MemorySpace } from './memory-space.testkit.ts'
import { encodeUpload, uploadKey } from './multipart/records.ts'
import { putOp } from '../metadata/index.ts'

test('deleting a bucket name with a slash leaves the enclosing bucket unchanged', () => {
  const space = new MemorySpace()
  const context = { store: space.store, clock: { wallMs: () => 1000, monotonicMs: () => 0 } }
  const now = (run: (done: (result: { readonly ok: boolean }) => void) => void): boolean => {
    let isDone: boolean | undefined
    run((result) => (isDone = result.ok))
    space.settle()
    return isDone ?? assert.fail('no answer')
  }
  assert.ok(now((done) => addBucket(context, { bucket: 'photos', untilMs: 0 }, done)))
  assert.ok(now((done) => addGrant(context, { bucket: 'photos', user: 5, grant: 'readwrite' }, 0, done)))
  const upload = encodeUpload({ createdMs: 1000, fields: [], etag: '', algorithm: '', checksumType: '', version: '' })
  const begun = putOp(uploadKey('photos', '2026/film', 'f'.repeat(32)), upload)
  assert.ok(now((done) => space.store.commit({ compare: [], success: [begun], failure: [] }, { untilMs: 0 }, done)))
  const before = space.under('')
  for (const bucket of ['photos/read', 'photos/write', 'photos/2026'])
    assert.equal(
      now((done) => removeBucket(context, { bucket, untilMs: 0 }, done)),
      false,
    )
  assert.deepEqual(space.under(''), before)
  assert.ok(now((done) => removeBucket(context, { bucket: 'photos', untilMs: 0 }, done)))
  assert.deepEqual(space.under(''), [])
})

test('a possible PutObject to an unrecognized host never creates a bucket', () => {
  const outcome = (body: string, field?: string, isHostUnclear = true): string => {
    const space = new MemorySpace()
    const context = { store: space.store, clock: { wallMs: () => 1000, monotonicMs: () => 0 } }
    const fields = new Map(field === undefined ? [] : [[field, '1']])
    const req = { bucket: 'photos', fields, untilMs: 0, user: undefined, ...(isHostUnclear && { isHostUnclear }) }
    const codes: string[] = []
    createBucket(context as never, req as never, { bytes: utf8(body) } as never, (response) =>
      codes.push(response.ok ? 'made' : response.error.code),
    )
    space.settle()
    assert.deepEqual([codes.length, space.under('b/').length], [1, codes[0] === 'made' ? 1 : 0])
    return codes[0] as string
  }
  const configuration =
    '<CreateBucketConfiguration><LocationConstraint>eu</LocationConstraint></CreateBucketConfiguration>'
  assert.deepEqual([outcome(''), outcome('', 'content-type'), outcome(configuration)], ['made', 'made', 'made'])
  for (const field of ['x-amz-meta-a', 'x-amz-checksum-crc32', 'x-amz-copy-source'])
    assert.equal(outcome('', field), 'NoSuchBucket', field)
  for (const body of ['hello', '<html></html>']) {
    assert.equal(outcome(body), 'NoSuchBucket')
    assert.equal(outcome(body, undefined, false), 'made')
  }
})
