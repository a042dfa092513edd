/**
 * Chooses Raft log compaction points. Compacting needs the term and configuration at that index, so candidates are
 * recorded periodically as entries are applied.
 */
import type { LogIndex } from '../../../platform/base/index.ts'
import type { LogBase } from '../../../storage/wal/index.ts'
import { encodeConfig, type Config, type Entry } from '../../../raft/index.ts'
import type { ReplicaOptions } from '../types.ts'

/** Spacing of compaction candidates, as a fraction of the log's retention in entries or bytes. */
const SPACING_FRACTION = 1 / 8

type CompactionPoint = { readonly index: LogIndex; readonly term: Entry['term']; readonly config: Config }

export type CompactionLimits = {
  /** The applied index up to which the engine's state is durable. */
  readonly durableIndex: number
  /** Followers still need the entries after this index. */
  readonly neededFrom: number
  readonly firstIndex: LogIndex
  readonly logBytes: number
}

export interface LogCompaction {
  /** Records that entries up to `place.index` were applied, totalling `sizeBytes` since the last call. */
  onApplied(point: CompactionPoint, sizeBytes: number): void
  /** Drops all compaction candidates after a snapshot install. */
  clear(): void
  /** The best index at which to compact the Raft log now; undefined if that would free too little. */
  take(limits: CompactionLimits): LogBase | undefined
}

export function createLogCompaction(options: Pick<ReplicaOptions, 'keepEntries' | 'maxHeldLogBytes'>): LogCompaction {
  const { keepEntries, maxHeldLogBytes } = options
  /** Log positions at which the Raft log could be compacted, oldest first. */
  let points: CompactionPoint[] = []
  let bytesSinceLast = 0

  return {
    onApplied(point, sizeBytes) {
      bytesSinceLast += sizeBytes
      const last = points.at(-1)
      const isFar = last === undefined || point.index - last.index >= Math.max(1, keepEntries * SPACING_FRACTION)
      if (!isFar && bytesSinceLast <= maxHeldLogBytes * SPACING_FRACTION) return
      bytesSinceLast = 0
      points.push(point)
    },
    clear() {
      points = []
    },
    take({ durableIndex, neededFrom, firstIndex, logBytes }) {
      // The log keeps some entries for followers that are a little behind. Large entries would fill the disk that way,
      // so a log above its size limit keeps only what this server itself needs.
      const isLarge = logBytes > maxHeldLogBytes
      const limit = isLarge ? durableIndex : Math.min(durableIndex - keepEntries, neededFrom)
      const point = points.findLast(({ index }) => index <= limit)
      const minGain = isLarge ? 1 : keepEntries * SPACING_FRACTION
      if (point === undefined || point.index - firstIndex < minGain) return undefined
      points = points.filter(({ index }) => index > point.index)
      return { index: point.index, term: point.term, config: encodeConfig(point.config) }
    },
  }
}
