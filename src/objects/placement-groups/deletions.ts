/** Removes local blobs whose records were deleted, including blobs that arrive after the deletion. */
import type { ChunkStore, BlobName } from '../../storage/blobs/index.ts'

/**
 * How many deleted blob ids are remembered, to remove blobs whose data arrives after the deletion. Daily anti-entropy
 * catches the rest.
 */
const MAX_REMEMBERED = 20_000

export interface Deletions {
  /** Queues a blob for removal from the local disk, because its metadata record was deleted. */
  note(blob: BlobName): void
  /** Whether the blob is among the recent deletions. */
  has(blob: BlobName): boolean
  /** Counts blob deletions in the placement group. A repair that races a deletion leaves an orphaned chunk. */
  countOf(shard: number): number
  /** Removes the queued blobs from disk. `onFailure` is called for placement groups in which chunks may remain. */
  flush(onFailure: (shard: number) => void): void
}

export function createDeletions(chunks: ChunkStore): Deletions {
  const known = new Set<string>()
  const counts = new Map<number, number>()
  let waiting = new Map<number, Set<string>>()
  return {
    note({ shard, id }) {
      waiting.set(shard, (waiting.get(shard) ?? new Set()).add(id))
      counts.set(shard, (counts.get(shard) ?? 0) + 1)
      known.add(id)
      const [oldest] = known
      if (known.size > MAX_REMEMBERED && oldest !== undefined) known.delete(oldest)
    },
    has: ({ id }) => known.has(id),
    countOf: (shard) => counts.get(shard) ?? 0,
    flush(onFailure) {
      const now = waiting
      waiting = new Map()
      for (const [shard, ids] of now) removeBlobs(chunks, shard, ids, () => onFailure(shard))
    },
  }
}

/** Removes all chunks of these blobs and aborts writes in progress. `onFailure` is called if chunks may remain. */
function removeBlobs(chunks: ChunkStore, shard: number, ids: ReadonlySet<string>, onFailure: () => void): void {
  chunks.list(shard, (listed) => {
    if (!listed.ok) return onFailure()
    const counts = new Map<string, number>()
    // Include blobs that are still being received and have no complete chunk yet, or their writes would leave orphaned
    // chunks.
    for (const id of ids) if (chunks.stateOf({ shard, id }) === 'coming') counts.set(id, 0)
    for (const { blob, number } of listed.value)
      if (ids.has(blob.id)) counts.set(blob.id, Math.max(number + 1, counts.get(blob.id) ?? 0))
    for (const [id, count] of counts)
      chunks.remove({ shard, id }, count, (removed) => {
        if (!removed.ok) onFailure()
      })
    return undefined
  })
}
