/**
 * Chooses Raft log compaction points. Compacting needs the term and configuration at that index, so candidates are
 * recorded periodically as entries are applied.
 */
import { logIndex, type GroupId, type LogIndex } from '../../../platform/base/index.ts'
import type { LogBase } from '../../../storage/wal/index.ts'
import { encodeConfig, recoveredPosition, type Config, type Entry, type RaftStart } from '../../../raft/index.ts'
import type { ReplicaOptions } from '../types.ts'

/** Spacing of compaction candidates, as a fraction of the log's retention in entries or bytes. */
const SPACING_FRACTION = 1 / 8

/** The log exceeds its size limit only while the disk has this many times that limit free. */
const RESERVE_FACTOR = 2

type CompactionPoint = { readonly index: LogIndex; readonly term: Entry['term']; readonly config: Config }

export type CompactionLimits = {
  /** The applied index up to which the engine's state is durable. */
  readonly durableIndex: number
  /** Followers still need the entries after this index. */
  readonly neededFrom: number
  /** The most that a running snapshot has sent. 0 if none runs. */
  readonly snapshotBytes: number
  readonly firstIndex: LogIndex
  readonly logBytes: number
}

export interface LogCompaction {
  /** Records that entries up to `place.index` were applied, totalling `sizeBytes` since the last call. */
  onApplied(point: CompactionPoint, sizeBytes: number): void
  /** Drops all compaction candidates after a snapshot install. */
  clear(): void
  close(): void
  /** The best index at which to compact the Raft log now; undefined if that would free too little. */
  take(limits: CompactionLimits): LogBase | undefined
}

/**
 * A restart loses the candidates. Without one in the recovered log, a server that restarts before it has applied
 * `keepEntries` more would never compact. As with CRDT replicas, that log may reach twice the retention first.
 */
function recoveredPoints(start: RaftStart, keepEntries: number): CompactionPoint[] {
  const isLong = start.applied - start.snapshot.index > 2 * keepEntries
  return isLong ? [recoveredPosition(start, logIndex(start.applied - keepEntries))] : []
}

export function createLogCompaction(
  options: Pick<ReplicaOptions, 'keepEntries' | 'group' | 'maxHeldLogBytes' | 'freeDiskBytes' | 'logAllowances'>,
  start: RaftStart,
): LogCompaction {
  const { group, keepEntries, maxHeldLogBytes, freeDiskBytes } = options
  /** Log positions at which the Raft log could be compacted, oldest first. */
  let points = recoveredPoints(start, keepEntries)
  let bytesSinceLast = 0
  /**
   * How far the log may exceed its limit for a follower that receives a snapshot, and then catches up. Otherwise a large
   * space under load would need another snapshot after each. A follower that receives less than is written could never
   * catch up, so this is what the snapshot has sent. All groups share the log, so the largest allowance holds for all.
   */
  const allowances = options.logAllowances ?? new Map<GroupId, number>()
  const hasDiskRoom = (): boolean => (freeDiskBytes?.() ?? 0) > RESERVE_FACTOR * maxHeldLogBytes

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
    close() {
      allowances.delete(group)
    },
    take({ durableIndex, neededFrom, snapshotBytes, firstIndex, logBytes }) {
      // The log keeps some entries for followers that are a little behind. Large entries would fill the disk that way,
      // so a log above its size limit keeps only what this server itself needs.
      const isLarge = logBytes > maxHeldLogBytes
      if (snapshotBytes > 0) allowances.set(group, Math.max(allowances.get(group) ?? 0, snapshotBytes))
      else if (neededFrom >= durableIndex - (isLarge ? 0 : keepEntries)) allowances.delete(group)
      const allowanceBytes = isLarge ? Math.max(0, ...allowances.values()) : 0
      const isHeld = isLarge && logBytes <= maxHeldLogBytes + allowanceBytes && hasDiskRoom()
      const ownLimit = isLarge ? durableIndex : durableIndex - keepEntries
      const limit = isLarge && !isHeld ? ownLimit : Math.min(ownLimit, neededFrom)
      const point = points.findLast(({ index }) => index <= limit)
      const minGain = isLarge ? 1 : keepEntries * SPACING_FRACTION
      if (point === undefined || point.index - firstIndex < minGain) return undefined
      points = points.filter(({ index }) => index > point.index)
      return { index: point.index, term: point.term, config: encodeConfig(point.config) }
    },
  }
}
