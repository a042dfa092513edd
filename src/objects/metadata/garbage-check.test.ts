import assert from 'node:assert/strict'
import { test } from 'node:test'
import { utf8 } from '../../platform/base/index.ts'
import type { RequestOp } from '../../protocol/etcd/index.ts'
import { checkFreedBlobs } from './garbage-check.ts'
import { encodeBlobList, garbageKey, listKey, type StoredBlob } from './records.ts'
import { putOp } from './transactions.ts'

const blobOf = (digit: string): StoredBlob => ({ group: 0, id: digit.repeat(32), sizeBytes: 1 })
const [OLD, NEW] = [blobOf('1'), blobOf('2')]
const list = (blob: StoredBlob): RequestOp => putOp(listKey('photos', 'a'), encodeBlobList({ blobs: [blob] }))
const free = (blob: StoredBlob, name = blob): RequestOp => putOp(garbageKey(name), encodeBlobList({ blobs: [blob] }))
const either = (success: readonly RequestOp[], failure: readonly RequestOp[]): readonly RequestOp[] => [
  { type: 'txn', txn: { compare: [], success, failure } },
]

test('a branch of a transaction may free only blobs that it does not list, under the name of the first', () => {
  checkFreedBlobs(either([free(OLD), list(NEW)], [free(NEW)]))
  assert.throws(() => checkFreedBlobs(either([], [free(NEW), list(NEW)])), { invariant: 'freed-blob-unlisted' })
  assert.throws(() => checkFreedBlobs([free(OLD, NEW)]), { invariant: 'garbage-named-by-blob' })
})

test('a restore lists an uploaded blob under its pin', () => {
  const entry = putOp(utf8(`g/pin/object/${NEW.id}`), encodeBlobList({ blobs: [NEW] }))
  assert.doesNotThrow(() => checkFreedBlobs([entry]))
})
