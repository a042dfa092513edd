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

/** A snapshot needs disk space too, so reachable followers may hold the log until it is this many times its budget. */
const FOLLOWER_BUDGET_FACTOR = 4

/** With the default size limit, that is 4 MiB. The first replicas of a new group may lack its first entries. */
const CHEAP_REPLAY = { logFraction: 1 / 256, entries: 16 } as const

/**
 * Whether a new replica should get a snapshot in place of a complete log. Retention counts entries, so a bulk load and a
 * migration fit into it, and a replay would repeat all their index updates. `logBytes` is that of all groups.
 */
export const isCostlyToReplay = (appliedIndex: number, logBytes: number, maxHeldLogBytes: number): boolean =>
  appliedIndex > CHEAP_REPLAY.entries && logBytes > maxHeldLogBytes * CHEAP_REPLAY.logFraction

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
  /** Retains none of the entries that are applied now, once they are checkpointed, even for followers. */
  releaseApplied(): void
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
  budgetBytes: () => number = () => Number.POSITIVE_INFINITY,
): LogCompaction {
  const { group, keepEntries, maxHeldLogBytes, freeDiskBytes } = options
  /** Log positions at which the Raft log could be compacted, oldest first. */
  let points = recoveredPoints(start, keepEntries)
  let bytesSinceLast = 0
  /** An idle group may be far from its next candidate, and would keep old segments. */
  let newest: CompactionPoint | undefined =
    start.applied > start.snapshot.index ? recoveredPosition(start, start.applied) : undefined
  let spacingBytes = Math.min(maxHeldLogBytes, budgetBytes()) * SPACING_FRACTION
  let released: CompactionPoint | undefined
  /**
   * How far the log may exceed its limit for a follower that receives a snapshot, and then catches up. Otherwise a large
   * space under load would need another snapshot after each. A follower that receives less than is written could never
   * catch up, so this is what the snapshot has sent. All groups share the log, so the largest allowance holds for all.
   */
  const allowances = options.logAllowances ?? new Map<GroupId, number>()
  const hasDiskRoom = (): boolean => (freeDiskBytes?.() ?? 0) > RESERVE_FACTOR * maxHeldLogBytes

  /** The point that the disk's budget or `releaseApplied` demands, whatever the retention. */
  const forcedPoint = ({
    durableIndex,
    neededFrom,
    firstIndex,
    logBytes,
  }: CompactionLimits): CompactionPoint | undefined => {
    const isUsable = (point: CompactionPoint | undefined): point is CompactionPoint =>
      point !== undefined && point.index >= firstIndex && point.index <= durableIndex
    if (isUsable(released)) return released
    const maxBytes = budgetBytes()
    spacingBytes = Math.min(maxHeldLogBytes, maxBytes) * SPACING_FRACTION
    if (logBytes <= maxBytes) return undefined
    const limit = logBytes <= maxBytes * FOLLOWER_BUDGET_FACTOR ? neededFrom : Number.POSITIVE_INFINITY
    return [...points, newest].findLast((point) => isUsable(point) && point.index <= limit)
  }
  const compactAt = (point: CompactionPoint): LogBase => {
    points = points.filter(({ index }) => index > point.index)
    return { index: point.index, term: point.term, config: encodeConfig(point.config) }
  }

  return {
    onApplied(point, sizeBytes) {
      bytesSinceLast += sizeBytes
      newest = point
      const last = points.at(-1)
      const isFar = last === undefined || point.index - last.index >= Math.max(1, keepEntries * SPACING_FRACTION)
      if (!isFar && bytesSinceLast <= spacingBytes) return
      bytesSinceLast = 0
      points.push(point)
    },
    releaseApplied() {
      released = newest
    },
    clear() {
      points = []
      newest = released = undefined
    },
    close() {
      allowances.delete(group)
    },
    take(limits) {
      const { durableIndex, neededFrom, snapshotBytes, firstIndex, logBytes } = limits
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
      const forced = forcedPoint(limits)
      if (forced !== undefined && forced.index >= (point?.index ?? 0)) return compactAt(forced)
      if (point === undefined || (forced === undefined && point.index - firstIndex < minGain)) return undefined
      return compactAt(point)
    },
  }
}
