/** Removes local blobs whose records were deleted, including blobs that arrive after the deletion. */
import { ok, type Done, type Result } from '../../platform/base/index.ts'
import { createSemaphore, type BlobName, type ChunkStore } from '../../storage/blobs/index.ts'

/**
 * How many deleted blob ids are remembered, to remove blobs whose data arrives after the deletion. Daily anti-entropy
 * catches the rest.
 */
const MAX_REMEMBERED = 20_000

export interface Deletions {
  /** Queues a blob for removal from the local disk, because its metadata record was deleted. 0 is an unknown size. */
  record(blob: BlobName, sizeBytes: number): void
  /** Notes the deletion of a blob that has no chunks here, in case they still arrive. */
  remember(blob: BlobName): void
  /** Whether the blob is among the recent deletions. */
  has(blob: BlobName): boolean
  /** Counts blob deletions in the placement group. A repair that races a deletion leaves an orphaned chunk. */
  countOf(group: number): number
  /** Removes the queued blobs from disk. `onFailure` is called for placement groups in which chunks may remain. */
  flush(onFailure: (group: number) => void): void
}

/** The size of each queued blob, by id. 0 if it is unknown. */
type QueuedBlobs = Map<string, number>

export function createDeletions(chunks: ChunkStore): Deletions {
  const deletedIds = new Set<string>()
  const counts = new Map<number, number>()
  let waiting = new Map<number, QueuedBlobs>()
  // One removal at a time: reads and uploads share the disk's FIFO queue, and must not wait for a mass deletion.
  const turns = createSemaphore(1)
  const remember = ({ id }: BlobName): void => {
    deletedIds.add(id)
    const [oldest] = deletedIds
    if (deletedIds.size > MAX_REMEMBERED && oldest !== undefined) deletedIds.delete(oldest)
  }
  return {
    record({ group, id }, sizeBytes) {
      waiting.set(group, (waiting.get(group) ?? new Map<string, number>()).set(id, sizeBytes))
      counts.set(group, (counts.get(group) ?? 0) + 1)
      remember({ group, id })
    },
    remember,
    has: ({ id }) => deletedIds.has(id),
    countOf: (group) => counts.get(group) ?? 0,
    flush(onFailure) {
      const now = waiting
      waiting = new Map()
      for (const [group, blobs] of now)
        turns<void>(
          (release) => removeBlobs(chunks, group, blobs, release),
          (removed) => {
            if (!removed.ok) onFailure(group)
          },
        )
    },
  }
}

/** Removes all chunks of these blobs and aborts writes in progress. After a failure, chunks may remain. */
function removeBlobs(chunks: ChunkStore, group: number, blobs: QueuedBlobs, done: Done<void>): void {
  countChunks(chunks, group, blobs, (counted) => {
    if (!counted.ok) return done(counted)
    const left = Array.from(counted.value)
    const removeNext = (outcome: Result<void>): void => {
      const next = left.pop()
      if (next === undefined) return done(outcome)
      const [id, count] = next
      return chunks.remove({ group, id }, count, (removed) => removeNext(removed.ok ? outcome : removed))
    }
    return removeNext(ok())
  })
}

/** Lists the directory only for an abandoned upload, whose size is unknown: a listing grows with the stored objects. */
function countChunks(chunks: ChunkStore, group: number, blobs: QueuedBlobs, done: Done<Map<string, number>>): void {
  const counts = new Map(Array.from(blobs, ([id, sizeBytes]) => [id, Math.ceil(sizeBytes / chunks.chunkBytes)]))
  if (Array.from(blobs.values()).every((sizeBytes) => sizeBytes > 0)) return done(ok(counts))
  return chunks.list(group, (listed) => {
    if (!listed.ok) return done(listed)
    for (const { blob, number } of listed.value) {
      const count = counts.get(blob.id)
      if (count !== undefined) counts.set(blob.id, Math.max(number + 1, count))
    }
    return done(ok(counts))
  })
}
