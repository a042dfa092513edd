import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ObjectHead } from '../../metadata/index.ts'
import { addVersionOps } from './version-ops.ts'

function add(current: ObjectHead | undefined, modifiedMs: number): ObjectHead {
  const state = {
    versioning: { isOn: true, revision: 1, createdMs: 0 },
    current,
    oldNull: '',
    nullBlobs: [],
    revisions: [],
  }
  const added = { sizeBytes: 0, etag: 'e', modifiedMs, fields: [], invocation: '', content: undefined }
  return addVersionOps({ bucket: 'photos', key: 'cat' }, state, added, 'a').head
}

test('a version is dated after the one that it replaces, whatever the clock says', () => {
  const first = add(undefined, 100)
  assert.deepEqual(
    [100, 50, 200].map((nowMs) => add(first, nowMs).modifiedMs),
    [101, 101, 200],
  )
})
