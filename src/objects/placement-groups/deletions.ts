/** Removes the blobs from this disk whose records were deleted, also those that come only after that. */
import type { ChunkStore, BlobName } from '../../storage/blobs/index.ts'

/**
 * A blob can come late from a server with a slow connection. If even more were deleted meanwhile, the daily comparison
 * finds it.
 */
const MOST_KNOWN = 20_000

export interface Deletions {
  /** The record of the blob was deleted. */
  note(blob: BlobName): void
  /** Whether the blob was deleted. Only the last ones are known. */
  has(blob: BlobName): boolean
  /** How many blobs of the shard were deleted. One that is fetched at that moment would come back without a record. */
  countOf(shard: number): number
  /** Removes what was noted since the last call. `onFailure` is called if something may be left of a shard. */
  carryOut(onFailure: (shard: number) => void): void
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
      if (known.size > MOST_KNOWN && oldest !== undefined) known.delete(oldest)
    },
    has: ({ id }) => known.has(id),
    countOf: (shard) => counts.get(shard) ?? 0,
    carryOut(onFailure) {
      const now = waiting
      waiting = new Map()
      for (const [shard, ids] of now) removeBlobs(chunks, shard, ids, () => onFailure(shard))
    },
  }
}

/**
 * Removes all chunks of these blobs, and ends those that are still being written. `onFailure` is called if some may
 * be left.
 */
function removeBlobs(chunks: ChunkStore, shard: number, ids: ReadonlySet<string>, onFailure: () => void): void {
  chunks.list(shard, (listed) => {
    if (!listed.ok) return onFailure()
    const counts = new Map<string, number>()
    // A blob that has no whole chunk yet would otherwise get one after this.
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
