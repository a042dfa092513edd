/** Tests which blobs an object references after a write or copy. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { crc32, latin1, utf8 } from '../../platform/base/index.ts'
import type { BlobName } from '../../storage/blobs/index.ts'
import type { S3Response } from './response.ts'
import type { S3Request } from './request.ts'
import { addBucket } from './buckets.ts'
import { copyObject } from './copy-object.ts'
import { digestsOf } from './digests.ts'
import { knowsVersions, MemorySpace } from './memory-space.testkit.ts'
import { copyContent, readInline } from './object-reader.ts'
import { putObject } from './objects.ts'
import type { S3Error } from './errors.ts'
import type { OperationContext } from './context.ts'
import { decodeBlobList, blobKey, placementGroupKey, deleteOp, putOp } from '../metadata/index.ts'

type Told = number | string
type Reply = (
  response: { readonly ok: true; readonly value: S3Response } | { readonly ok: false; readonly error: S3Error },
) => void

function bench(): {
  readonly space: MemorySpace
  readonly context: OperationContext
  readonly ask: (fields?: Readonly<Record<string, string>>) => S3Request
  readonly now: (run: (reply: Reply) => void) => Told
} {
  const space = new MemorySpace()
  const { store, blobs } = space
  const context: OperationContext = {
    store,
    blobs,
    clock: { wallMs: () => 1000, monotonicMs: () => 0 },
    random: { bytes: (length) => new Uint8Array(length) },
    digests: digestsOf({ checksum: crc32 }),
    ...knowsVersions(),
  }
  const rest = { method: 'PUT', origin: '', path: '', user: undefined, right: 'write', parameters: new Map() } as const
  const req = (fields = {}): S3Request => {
    const own = { bucket: 'photos', key: 'a', accessKey: 'KEY', untilMs: 0 }
    return { ...rest, ...own, fields: new Map(Object.entries(fields)) }
  }
  store.commit({ compare: [], success: [putOp(utf8('k/KEY'), utf8(''))], failure: [] }, { untilMs: 0 }, () => {})
  addBucket(context, req(), () => {})
  space.settle()
  return {
    space,
    context,
    ask: req,
    now(run) {
      let told: Told = 'no answer'
      run((response) => (told = response.ok ? response.value.status : response.error.code))
      space.settle()
      return told
    },
  }
}

const put = (b: ReturnType<typeof bench>, blob: ReturnType<MemorySpace['blob']>): Told =>
  b.now((reply) =>
    putObject(b.context, b.ask(), { sizeBytes: 9, etag: 'e', checksums: [], bytes: utf8(''), blob }, reply),
  )

const blobsUnder = ({ space }: ReturnType<typeof bench>, prefix: string): readonly BlobName[] =>
  space.under(prefix).flatMap(([, value]) => {
    const list = decodeBlobList(value)
    return list.ok ? list.value.blobs.map(({ group, id }) => ({ group, id })) : assert.fail()
  })

test('an object that is copied onto itself keeps its content', () => {
  const b = bench()
  const blob = b.space.blob()
  assert.equal(put(b, blob), 200)
  const fields = { 'x-amz-copy-source': '/photos/a', 'x-amz-metadata-directive': 'REPLACE', 'x-amz-meta-of': 'cat' }
  assert.equal(
    b.now((reply) => copyObject(b.context, b.ask(fields), reply)),
    200,
  )
  assert.deepEqual([blobsUnder(b, 'l/'), blobsUnder(b, 'g/')], [[{ group: blob.group, id: blob.id }], []])
})

test('a copy whose client has disconnected does not overwrite a newer write', () => {
  const b = bench()
  assert.equal(put(b, b.space.blob()), 200)
  const target = { ...b.ask({ 'x-amz-copy-source': '/photos/a' }), key: 'b' }
  const content = { sizeBytes: 1, checksums: [], bytes: utf8('x'), blob: undefined }
  const write = (etag: string): Told => b.now((reply) => putObject(b.context, target, { ...content, etag }, reply))
  assert.equal(write('newer'), 200)
  // The server's revision is stale on the first attempt, and current afterwards.
  const revisions = [0]
  const store = { ...b.space.store, revision: () => revisions.shift() ?? b.space.store.revision() }
  const copy = (isDisconnected: boolean): Told =>
    b.now((reply) => copyObject({ ...b.context, store }, { ...target, isCancelled: () => isDisconnected }, reply))
  assert.equal(copy(true), 'SlowDown')
  assert.deepEqual(blobsUnder(b, 'l/photos/b'), [])
  revisions.push(0)
  assert.equal(copy(false), 200)
  assert.equal(blobsUnder(b, 'l/photos/b').length, 1)
})

test('an object never references a blob whose record is gone or whose placement group has moved', () => {
  const b = bench()
  const change = (success: Parameters<typeof b.space.store.commit>[0]['success']): void => {
    b.space.store.commit({ compare: [], success, failure: [] }, { untilMs: 0 }, () => {})
    b.space.settle()
  }
  const late = b.space.blob()
  change([deleteOp(blobKey(late))])
  assert.notEqual(put(b, late), 200)
  const moved = b.space.blob()
  b.space.canCopy = false
  change([putOp(placementGroupKey(moved.group), utf8(''))])
  assert.notEqual(put(b, moved), 200)
  assert.deepEqual([blobsUnder(b, 'l/'), b.space.under('c/')], [[], []])
})

test('an object is stored even if its blob must be re-replicated just before the commit', () => {
  const b = bench()
  const moved = b.space.blob()
  b.space.store.commit(
    { compare: [], success: [putOp(placementGroupKey(moved.group), utf8(''))], failure: [] },
    { untilMs: 0 },
    () => {},
  )
  b.space.settle()
  assert.equal(put(b, moved), 200)
  const [stored, ...others] = blobsUnder(b, 'l/')
  assert.ok(stored !== undefined && stored.id !== moved.id && others.length === 0)
  assert.deepEqual(
    b.space.under('c/').map(([key]) => key),
    [latin1(blobKey(stored))],
  )
})

test('short content is copied exactly once, even if the writer completes immediately', () => {
  const taken: number[] = []
  const blob = { group: 1, id: 'a'.repeat(32), sizeBytes: 3, copies: [], groupRevision: 1 }
  let copied: unknown
  const writer = {
    waitingBytes: 0,
    write: (bytes: Uint8Array) => taken.push(...bytes) > 0,
    finish: (done: (written: typeof blob) => void) => done(blob),
    drop: () => assert.fail('the content can be read'),
  }
  copyContent({ blobs: { begin: () => writer } }, readInline(utf8('cat')), (copy) => void (copied = copy))
  assert.deepEqual([latin1(Uint8Array.from(taken)), copied], ['cat', { ok: true, value: blob }])
})
