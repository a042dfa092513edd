/**
 * Decides how far a space's history is compacted, and why. `compactor.ts` gathers the facts and acts on the decision.
 *
 * - `retention`: it is older than the user's retention. A space that has one is subject to none of the limits below.
 * - `quota`: from half the quota on, each step removes the older half, so a store that was full at upgrade is cleared too.
 * - `changes`: a space whose history has no use has too many old changes.
 * - `disk`: the histories exceed their share of a disk (`disk-budget.ts`). Each step halves the largest.
 * - `snapshot`: a follower has no room for a Raft snapshot, and cannot compact while it lags.
 * - `garbage`: a shard holds mostly deleted data. Shards split at half the quota and never merge, so a sliding window of
 *   keys would leave each old shard's history for ever.
 *
 * No compaction passes a pin, except that of a snapshot of a shard that is three quarters full.
 */
import type { CompactionReason } from '../../../protocol/wire/index.ts'
import type { HistorySizes } from '../../../replication/replica/index.ts'

/** Fractions of the quota at which compaction starts, and at which it may also remove the last minute of history. */
const START_FRACTION = 1 / 2
const URGENT_FRACTION = 3 / 4
/** Once all eligible history is compacted, the next compaction waits until this fraction of the quota has been written. */
const MIN_WRITTEN_FRACTION = 1 / 32
/** A history of at most this many revisions is compacted entirely, instead of only its older half. */
const FEW_REVISIONS = 64
/** How long a follower waits for the leader before it compacts for the quota itself. */
const LEADER_FIRST_MS = 15_000
/** The next scan waits until the histories may have grown by this fraction of their budget. */
const RESCAN_FRACTION = 1 / 8
/** The history's share of a follower's room beside the live data. The rest is for the writes until the next snapshot. */
const HISTORY_FRACTION = 3 / 4
/** A ratio, because one surviving key would defeat a test for an empty shard. */
const MAX_LIVE_FRACTION = 1 / 4
/** Less garbage than this fraction of the quota is not worth the history that watches resume from. */
const MIN_GARBAGE_FRACTION = 1 / 32

/** Where a retention ends. */
export type AgeFacts = {
  readonly expiredRevision: number
  /** A leader that compacts on time leaves nothing up to this revision. */
  readonly overdueRevision: number
  /** Whether the interval between two such compactions has passed. */
  readonly isIntervalOver: boolean
}

export type QuotaFacts = {
  readonly limitBytes: number
  /** 0 if unknown. */
  readonly usedBytes: number
  /** Whether writes wait for room, and whether they would otherwise be rejected. */
  readonly demand: 'none' | 'waiting' | 'full'
  /** The newest revision that is over a minute old, or 0. Interrupted watches and reads resume after it. */
  readonly minuteOldRevision: number
  readonly hasTooManyChanges: boolean
  /** For how long `isPressed` has held. */
  readonly pressedForMs: number
  /** Infinity unless the last compaction has left nothing that could go. */
  readonly writtenSinceExhaustedBytes: number
}

/** What scans have found in the spaces of one disk. A compaction cannot be undone, so it never follows an estimate. */
export type DiskFacts = {
  readonly budgetBytes: number
  readonly measuredBytes: number
  /** An upper bound on what has been added since the scans. */
  readonly unmeasuredBytes: number
  /** Whether this space has the largest share of the one, and of the other. */
  readonly isLargest: boolean
  readonly isLeastKnown: boolean
  /** The revision at which a compaction removes half of this space's measured history. */
  readonly halfwayRevision: number
}

export type SnapshotFacts = {
  readonly roomBytes: number
  /** A learner's deploy may yet be undone, and a compaction cannot. */
  readonly isForVoter: boolean
  readonly scan: { readonly storedBytes: number; readonly sizes: Pick<HistorySizes, 'between'> } | undefined
}

export type HistoryFacts = {
  readonly revision: number
  readonly compactedRevision: number
  readonly pinnedRevision: number | undefined
  readonly leads: boolean
  /** A shard's pins are those of snapshots, and a long backup must not fill it. */
  readonly isShard: boolean
  /** Whether the user's retention is all that may compact this space. */
  readonly isRetentionBinding: boolean
  readonly retention?: AgeFacts | undefined
  readonly quota?: QuotaFacts | undefined
  readonly disk?: DiskFacts | undefined
  readonly snapshot?: SnapshotFacts | undefined
  /** `foundAtRevision` is the last revision at which `isMostlyGarbage` held. All up to it follows, however little. */
  readonly garbage?: (AgeFacts & { readonly foundAtRevision: number }) | undefined
}

export type Compaction = {
  readonly revision: number
  readonly reason: CompactionReason
  /** Whether it leaves nothing that the quota could take. */
  readonly isExhaustive?: boolean
}

export type HistoryDecision = {
  readonly compaction: Compaction | undefined
  /** Whether the history must be measured before more can be decided. */
  readonly needsScan: boolean
  /** Whether no compaction that is allowed would make the snapshot fit. */
  readonly isSnapshotTooLarge: boolean
}

export function decideCompaction(facts: HistoryFacts): HistoryDecision {
  const { disk, snapshot, quota, garbage, retention } = facts
  const byRetention = retention && forAge(facts, retention, 'retention')
  if (facts.isRetentionBinding)
    return { compaction: byRetention, needsScan: false, isSnapshotTooLarge: snapshot !== undefined }
  const bySnapshot = snapshot && forSnapshot(facts, snapshot)
  const hasGarbage = garbage !== undefined && Math.max(0, facts.compactedRevision) < garbage.foundAtRevision
  const wanted = [
    byRetention,
    quota && forQuota(facts, quota),
    disk && forDisk(facts, disk),
    typeof bySnapshot === 'object' ? bySnapshot : undefined,
    hasGarbage ? forAge(facts, garbage, 'garbage') : undefined,
  ]
  let compaction: Compaction | undefined
  for (const one of wanted) if (one !== undefined && one.revision > (compaction?.revision ?? 0)) compaction = one
  const needsScan = bySnapshot === 'unmeasured' || (disk !== undefined && isScanDue(disk))
  return { compaction, needsScan, isSnapshotTooLarge: bySnapshot === 'too-large' }
}

/** An empty space is at revision 1. */
const oldestKept = ({ compactedRevision }: HistoryFacts): number => Math.max(1, compactedRevision)
const newestUnpinned = ({ pinnedRevision, revision }: HistoryFacts): number => pinnedRevision ?? revision

function forAge(facts: HistoryFacts, age: AgeFacts, reason: CompactionReason): Compaction | undefined {
  const { expiredRevision, overdueRevision, isIntervalOver } = age
  if (!isIntervalOver || expiredRevision <= oldestKept(facts)) return undefined
  // A follower steps in, so that a leader that fails to compact cannot let the history grow for ever.
  const isOverdue = overdueRevision > oldestKept(facts)
  if (!(facts.leads || isOverdue)) return undefined
  // The compaction stays due, and so follows soon after the pin's release.
  return expiredRevision > newestUnpinned(facts) ? undefined : { revision: expiredRevision, reason }
}

type QuotaUse = Pick<QuotaFacts, 'limitBytes' | 'usedBytes' | 'demand' | 'hasTooManyChanges'>

/** A write that waits has just measured the space, whereas `usedBytes` may be stale. */
const isUrgent = ({ limitBytes, usedBytes, demand }: QuotaUse): boolean =>
  demand !== 'none' || usedBytes >= limitBytes * URGENT_FRACTION

/** Whether the quota or the cap on changes calls for a compaction. */
export const isPressed = (quota: QuotaUse): boolean =>
  isUrgent(quota) || quota.usedBytes >= quota.limitBytes * START_FRACTION || quota.hasTooManyChanges

function forQuota(facts: HistoryFacts, quota: QuotaFacts): Compaction | undefined {
  const { demand, minuteOldRevision } = quota
  if (!isPressed(quota)) return undefined
  if (!facts.leads && demand === 'none' && quota.pressedForMs < LEADER_FIRST_MS) return undefined
  const unpinned = facts.isShard && isUrgent(quota) ? facts.revision : newestUnpinned(facts)
  const from = oldestKept(facts)
  const to = Math.min(isUrgent(quota) ? facts.revision : minuteOldRevision, unpinned)
  if (to <= from) return undefined
  const oldChangesEnd = Math.min(minuteOldRevision, unpinned)
  if (quota.hasTooManyChanges && oldChangesEnd > from) return { revision: oldChangesEnd, reason: 'changes' }
  // Before a write is rejected, even a small compaction is tried, since a recent delete may free enough.
  if (demand !== 'full' && quota.writtenSinceExhaustedBytes < quota.limitBytes * MIN_WRITTEN_FRACTION) return undefined
  const revision = to - from <= FEW_REVISIONS ? to : from + Math.ceil((to - from) / 2)
  return { revision, reason: 'quota', isExhaustive: revision === to && (to < unpinned || to === facts.revision) }
}

function forDisk(
  facts: HistoryFacts,
  { measuredBytes, budgetBytes, isLargest, halfwayRevision }: DiskFacts,
): Compaction | undefined {
  const revision = Math.min(halfwayRevision, newestUnpinned(facts))
  const isDue = isLargest && measuredBytes >= budgetBytes && revision > facts.compactedRevision
  return isDue ? { revision, reason: 'disk' } : undefined
}

function isScanDue({ budgetBytes, measuredBytes, unmeasuredBytes, isLeastKnown }: DiskFacts): boolean {
  const mayExceed = measuredBytes < budgetBytes && measuredBytes + unmeasuredBytes >= budgetBytes
  return isLeastKnown && mayExceed && unmeasuredBytes >= budgetBytes * RESCAN_FRACTION
}

/** The least compaction that leaves the snapshot within the follower's room. */
function forSnapshot(
  facts: HistoryFacts,
  { roomBytes, isForVoter, scan }: SnapshotFacts,
): Compaction | 'unmeasured' | 'fits' | 'too-large' {
  if (!isForVoter) return 'too-large'
  if (scan === undefined) return 'unmeasured'
  if (scan.storedBytes <= roomBytes) return 'fits'
  const through = newestUnpinned(facts)
  let revision = facts.compactedRevision
  let history = scan.sizes.between(revision, through)
  const spareBytes = roomBytes - (scan.storedBytes - history.sizeBytes)
  if (spareBytes <= 0) return 'too-large'
  while (history.sizeBytes > spareBytes * HISTORY_FRACTION) {
    revision = history.halfway
    history = scan.sizes.between(revision, through)
  }
  return { revision, reason: 'snapshot' }
}

/** `storedBytes` includes the history. `liveBytes` takes a sample, and is asked only if it can matter. */
export function isMostlyGarbage(quotaBytes: number, storedBytes: number, liveBytes: () => number): boolean {
  const minGarbageBytes = quotaBytes * MIN_GARBAGE_FRACTION
  if (storedBytes < minGarbageBytes) return false
  const sampledBytes = liveBytes()
  return sampledBytes < storedBytes * MAX_LIVE_FRACTION && storedBytes - sampledBytes >= minGarbageBytes
}
