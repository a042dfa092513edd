/** Tests that removing blobs takes no work that grows with the stored objects, and leaves the disk to requests. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { err, failure, ok } from '../../platform/base/index.ts'
import type { ChunkStore } from '../../storage/blobs/index.ts'
import { createDeletions } from './deletions.ts'

/** The disk has three chunks of the blob `abandoned`, and fails to remove the blob `stuck`. */
function removeAll(blobs: readonly (readonly [group: number, id: string, sizeBytes: number])[]) {
  const [calls, failed, pending] = [[] as string[], [] as number[], [] as (() => void)[]]
  const chunks: Pick<ChunkStore, 'chunkBytes' | 'list' | 'remove'> = {
    chunkBytes: 10,
    list(group, done) {
      calls.push(`list ${group}`)
      pending.push(() =>
        done(
          ok([
            { blob: { group, id: 'abandoned' }, number: 2 },
            { blob: { group, id: 'live' }, number: 0 },
          ]),
        ),
      )
    },
    remove({ id }, count, done) {
      calls.push(`remove ${id} ${count}`)
      pending.push(() => done(id === 'stuck' ? err(failure('disk-failed', 'stuck')) : ok()))
    },
  }
  const deletions = createDeletions(chunks as ChunkStore)
  for (const [group, id, sizeBytes] of blobs) deletions.record({ group, id }, sizeBytes)
  deletions.flush((group) => failed.push(group))
  while (pending.length > 0) {
    assert.equal(pending.length, 1, 'one disk operation at a time')
    pending.shift()?.()
  }
  return { calls: calls.toSorted(), failed }
}

test('only a blob of unknown size needs a listing of its placement group', () => {
  const { calls } = removeAll([
    [1, 'a', 10],
    [1, 'b', 11],
    [2, 'c', 1],
    [2, 'abandoned', 0],
  ])
  assert.deepEqual(calls, ['list 2', 'remove a 1', 'remove abandoned 3', 'remove b 2', 'remove c 1'])
})

test('a failed removal is reported, and holds up no other', () => {
  assert.deepEqual(
    removeAll([
      [1, 'a', 1],
      [1, 'stuck', 1],
      [2, 'b', 1],
    ]),
    {
      calls: ['remove a 1', 'remove b 1', 'remove stuck 1'],
      failed: [1],
    },
  )
})
