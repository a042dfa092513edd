/**
 * Compacts a shard that holds mostly deleted data. Shards split at half the quota, where the default compaction only
 * begins, and they never merge: a sliding window of keys would leave each old shard's history for ever.
 */
import type { World } from '../../../platform/world/index.ts'
import { type CompactorHost, startCompactor } from './compactor.ts'

const RETENTION_MS = 3_600_000
/** A ratio, because one surviving key would defeat a test for an empty shard. */
const MAX_LIVE_FRACTION = 1 / 4
/** Less garbage than this fraction of the quota is not worth the history that watches resume from. */
const MIN_GARBAGE_FRACTION = 1 / 32

export type ShardSizes = {
  readonly quotaBytes: number
  /** With history. 0 if unknown. */
  readonly storedBytes: () => number
  /** An estimate from a sample. */
  readonly liveBytes: () => number
}

/** Compacts until the returned function is called. */
export function startGarbageCompactor(world: World, host: CompactorHost, sizes: ShardSizes): () => void {
  /** The last revision at which there was enough garbage. The remainder up to it follows, however small. */
  let dueRevision = 0
  const isWanted = (revision: number): boolean => {
    const compactedRevision = host.compactedRevision()
    if (revision <= compactedRevision) return false
    const storedBytes = sizes.storedBytes()
    const minGarbageBytes = sizes.quotaBytes * MIN_GARBAGE_FRACTION
    if (storedBytes >= minGarbageBytes) {
      const liveBytes = sizes.liveBytes()
      const isMostlyGarbage = liveBytes < storedBytes * MAX_LIVE_FRACTION
      if (isMostlyGarbage && storedBytes - liveBytes >= minGarbageBytes) dueRevision = host.revision()
    }
    return Math.max(0, compactedRevision) < dueRevision
  }
  return startCompactor(world, { mode: 'periodic', retentionMs: RETENTION_MS }, { ...host, isWanted })
}
