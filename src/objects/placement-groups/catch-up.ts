/** Fetches the blobs whose uploads missed this server, as the watch reports them. Anti-entropy gets what is left. */
import { deleteWhere, groupBy } from '../../platform/base/index.ts'
import { createSemaphore, type ChunkStore } from '../../storage/blobs/index.ts'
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

const countBlobs = (missing: readonly MissingChunk[]): number => new Set(missing.map(({ chunk }) => chunk.blob.id)).size

export function createCatchUp(options: CatchUpContext): (missing: readonly MissingChunk[]) => void {
  const { readAnywhere, chunks, stats, antiEntropy, deletions } = options
  // In a queue shared with anti-entropy, thousands of these fetches would starve it.
  const context = { readAnywhere, fetchSlots: createSemaphore(MAX_CONCURRENT_FETCHES) }
  let queuedFetches = 0
  /** The placement groups whose blobs a flood has left to anti-entropy. */
  const flooded = new Set<number>()

  const fetchGroup = (group: number, missing: readonly MissingChunk[]): void => {
    const deleted = deletions(group)
    queuedFetches += missing.length
    const endCount = stats.pending(group, countBlobs(missing))
    fetchAll(context, chunks, missing, (unfetched) => {
      queuedFetches -= missing.length
      endCount()
      const incomplete = countBlobs([...unfetched.late, ...unfetched.lost])
      stats.defer(group, incomplete)
      if (incomplete > 0 || deletions(group) !== deleted) antiEntropy.begin(group)
    })
  }

  return (missing) => {
    const isFlood = queuedFetches + missing.length > MAX_QUEUED_FETCHES
    deleteWhere(flooded, (group) => !stats.hasDeferred(group))
    for (const [group, ofGroup] of groupBy(missing, ({ chunk }) => chunk.blob.group))
      // A pending pass would fetch the queued chunks a second time, onto a disk that is behind already.
      if (isFlood || flooded.has(group)) {
        flooded.add(group)
        stats.defer(group, countBlobs(ofGroup))
        antiEntropy.beginLater(group)
      } else fetchGroup(group, ofGroup)
  }
}
