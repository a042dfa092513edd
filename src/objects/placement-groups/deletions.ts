/** Removes local blobs whose records were deleted, including blobs that arrive after the deletion. */
import type { ChunkStore, BlobName } from '../../storage/blobs/index.ts'

/**
 * How many deleted blob ids are remembered, to remove blobs whose data arrives after the deletion. Daily anti-entropy
 * catches the rest.
 */
const MAX_REMEMBERED = 20_000

export interface Deletions {
  /** Queues a blob for removal from the local disk, because its metadata record was deleted. */
  record(blob: BlobName): void
  /** Whether the blob is among the recent deletions. */
  has(blob: BlobName): boolean
  /** Counts blob deletions in the placement group. A repair that races a deletion leaves an orphaned chunk. */
  countOf(group: number): number
  /** Removes the queued blobs from disk. `onFailure` is called for placement groups in which chunks may remain. */
  flush(onFailure: (group: number) => void): void
}

export function createDeletions(chunks: ChunkStore): Deletions {
  const deletedIds = new Set<string>()
  const counts = new Map<number, number>()
  let waiting = new Map<number, Set<string>>()
  return {
    record({ group, id }) {
      waiting.set(group, (waiting.get(group) ?? new Set()).add(id))
      counts.set(group, (counts.get(group) ?? 0) + 1)
      deletedIds.add(id)
      const [oldest] = deletedIds
      if (deletedIds.size > MAX_REMEMBERED && oldest !== undefined) deletedIds.delete(oldest)
    },
    has: ({ id }) => deletedIds.has(id),
    countOf: (group) => counts.get(group) ?? 0,
    flush(onFailure) {
      const now = waiting
      waiting = new Map()
      for (const [group, ids] of now) removeBlobs(chunks, group, ids, () => onFailure(group))
    },
  }
}

/** Removes all chunks of these blobs and aborts writes in progress. `onFailure` is called if chunks may remain. */
function removeBlobs(chunks: ChunkStore, group: number, ids: ReadonlySet<string>, onFailure: () => void): void {
  chunks.list(group, (listed) => {
    if (!listed.ok) return onFailure()
    const counts = new Map<string, number>()
    // Include blobs that are still being received and have no complete chunk yet, or their writes would leave orphaned
    // chunks.
    for (const id of ids) if (chunks.stateOf({ group, id }) === 'coming') counts.set(id, 0)
    for (const { blob, number } of listed.value)
      if (ids.has(blob.id)) counts.set(blob.id, Math.max(number + 1, counts.get(blob.id) ?? 0))
    for (const [id, count] of counts)
      chunks.remove({ group, id }, count, (removed) => {
        if (!removed.ok) onFailure()
      })
    return undefined
  })
}
