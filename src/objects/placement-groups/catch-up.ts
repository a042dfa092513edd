/** Fetches the blobs whose uploads missed this server, as the watch reports them. Anti-entropy gets what is left. */
import { createSemaphore, type BlobName, type ChunkStore } from '../../storage/blobs/index.ts'
import type { AntiEntropyScheduler } from './anti-entropy-scheduler.ts'
import { fetchAll, MAX_CONCURRENT_FETCHES, type FetchingContext, type MissingChunk } from './fetch-chunks.ts'
import type { GroupStatsTable } from './group-stats.ts'

/** A server that has missed more chunks leaves them to anti-entropy, which holds only some placement groups in memory. */
const MAX_QUEUED_FETCHES = 10_000

type CatchUpContext = Pick<FetchingContext, 'readAnywhere'> & {
  readonly chunks: ChunkStore
  readonly stats: GroupStatsTable
  readonly antiEntropy: AntiEntropyScheduler
  /** Counts blob deletions in the placement group. A fetch that races one leaves an orphaned chunk. */
  readonly deletions: (group: number) => number
}

const blobsOf = (missing: readonly MissingChunk[]): readonly BlobName[] =>
  Array.from(new Map(missing.map(({ chunk }) => [chunk.blob.id, chunk.blob])).values())

export function createCatchUp(options: CatchUpContext): (missing: readonly MissingChunk[]) => void {
  const { readAnywhere, chunks, stats, antiEntropy, deletions } = options
  // In a queue shared with anti-entropy, thousands of these fetches would starve it.
  const context = { readAnywhere, fetchSlots: createSemaphore(MAX_CONCURRENT_FETCHES) }
  let queuedFetches = 0

  return (missing) => {
    const groups = new Map(missing.map(({ chunk }) => [chunk.blob.group, deletions(chunk.blob.group)]))
    if (queuedFetches + missing.length > MAX_QUEUED_FETCHES) {
      for (const { group } of blobsOf(missing)) stats.defer(group)
      for (const group of groups.keys()) antiEntropy.beginLater(group)
      return
    }
    queuedFetches += missing.length
    const fetching = blobsOf(missing).map(({ group }) => stats.fetching(group))
    fetchAll(context, chunks, missing, (unfetched) => {
      queuedFetches -= missing.length
      for (const end of fetching) end()
      const incomplete = blobsOf([...unfetched.late, ...unfetched.lost])
      for (const { group } of incomplete) stats.defer(group)
      const left = new Set(incomplete.map(({ group }) => group))
      for (const [group, deleted] of groups)
        if (left.has(group) || deletions(group) !== deleted) antiEntropy.begin(group)
    })
  }
}
