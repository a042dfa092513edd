/**
 * The default compaction policy, used when no retention is configured. Once a space uses half its quota, each step
 * compacts the older half of its history, so a store that was already full at upgrade is cleared too.
 *
 * A space whose history has no use may also cap its number of old changes.
 *
 * The last minute is kept until three quarters of the quota are used, so that interrupted watches and reads can resume.
 * Backups read an immutable snapshot and are unaffected. Pinned history is kept at any size, unless `pinsYield`.
 *
 * The leader proposes an ordinary compaction. A follower does so if the leader does not (an older version, say), or if
 * local writes wait for space.
 */
import type { Failure } from '../../../platform/base/index.ts'
import type { Timer, World } from '../../../platform/world/index.ts'
import { createChangeCounter } from './change-counter.ts'

/** Fractions of the quota at which compaction starts, and at which it may also remove the last minute of history. */
const START_FRACTION = 1 / 2
const URGENT_FRACTION = 3 / 4
const RECENT_MS = 60_000
const POLL_MS = 5_000
/** Minimum interval between write-triggered checks of whether compaction is due. */
const MIN_INTERVAL_MS = 100
/**
 * Once all eligible history is compacted, the next compaction waits until this fraction of the quota has been written.
 */
const MIN_WRITTEN_FRACTION = 1 / 32
/** A history of at most this many revisions is compacted entirely, instead of only its older half. */
const FEW_REVISIONS = 64
/** How long a follower waits for the leader to compact before proposing a compaction itself. */
const LEADER_FIRST_MS = 15_000

/** The MVCC store's revisions and bytes written. Fetched on each use, because a Raft snapshot replaces the store. */
type Versions = {
  readonly revision: number
  readonly compactedRevision: number
  readonly addedBytes: number
  readonly changeCount: number
}

export type QuotaCompactorHost = {
  readonly limitBytes: number
  /** Compact regardless of size once this many puts and deletes are older than a minute. */
  readonly maxChanges?: number
  readonly leads: () => boolean
  readonly store: () => Versions
  /** The oldest revision that a history pin protects, if any. */
  readonly pinned?: () => number | undefined
  /** Whether a nearly full space compacts pinned history too. */
  readonly pinsYield?: boolean
  /** The space's size in bytes, or 0 if unknown. */
  readonly usedBytes: () => number
  readonly compact: (revision: number, done: (problem: Failure | undefined) => void) => void
  /** Calls back once the versions compacted at this revision are physically removed. */
  readonly whenRemoved: (revision: number, callback: () => void) => void
}

export interface QuotaCompactor {
  /** Checks whether compaction is due. Call it when the space has grown. */
  compactIfDue(): void
  /**
   * Starts a compaction for writes waiting on quota, and returns whether one is running. If `isFull` (the writes would
   * be rejected), even a small compaction is tried, since a recent delete may free enough.
   */
  makeRoom(isFull?: boolean): boolean
  close(): void
}

export function createQuotaCompactor(
  world: Pick<World, 'clock' | 'diagnostics'>,
  host: QuotaCompactorHost,
): QuotaCompactor {
  const { clock, diagnostics } = world
  const { limitBytes, maxChanges = Number.POSITIVE_INFINITY } = host
  const changes = Number.isFinite(maxChanges) ? createChangeCounter() : undefined
  /** Revision samples, oldest first, reaching back to the newest one older than `RECENT_MS`. */
  const samples: { readonly revision: number; readonly atMs: number }[] = []
  /** The store's revision and bytes written when all eligible history was last compacted. */
  let lastFullCompaction: { readonly addedBytes: number; readonly revision: number } | undefined
  let isBusy = false
  let isClosed = false
  let timer: Timer | undefined
  let aboveSinceMs: number | undefined
  let checkedMs = Number.NEGATIVE_INFINITY

  const takeSample = (): void => {
    const atMs = clock.monotonicMs()
    changes?.sample(host.store())
    samples.push({ revision: host.store().revision, atMs })
    while (samples.length > 1 && atMs - (samples[1]?.atMs ?? atMs) >= RECENT_MS) samples.shift()
  }

  /** Returns the newest revision that is older than a minute, or 0. */
  const newestExpired = (): number => {
    const [first] = samples
    return first !== undefined && clock.monotonicMs() - first.atMs >= RECENT_MS ? first.revision : 0
  }
  const hasTooManyChanges = (): boolean =>
    (changes?.between(host.store().compactedRevision, newestExpired()) ?? 0) >= maxChanges

  /** Returns the newest revision that may be compacted now. */
  const newestCompactable = (usedBytes: number): number => {
    return usedBytes >= limitBytes * URGENT_FRACTION ? host.store().revision : newestExpired()
  }

  /** The target revision of the next compaction, or undefined if none is worthwhile. */
  const nextTarget = (usedBytes: number, isFull: boolean): number | undefined => {
    const { revision, compactedRevision, addedBytes } = host.store()
    const ignoresPins = host.pinsYield === true && usedBytes >= limitBytes * URGENT_FRACTION
    const pinned = (ignoresPins ? undefined : host.pinned?.()) ?? revision
    const to = Math.min(newestCompactable(usedBytes), pinned)
    const from = Math.max(1, compactedRevision)
    if (to <= from) return undefined
    if (hasTooManyChanges()) return Math.min(newestExpired(), pinned)
    // Ignore `clearedAt` if the store's revision or bytes written are now lower: a Raft snapshot has replaced the
    // store.
    const isSameStore =
      lastFullCompaction !== undefined &&
      lastFullCompaction.revision <= revision &&
      lastFullCompaction.addedBytes <= addedBytes
    if (
      !isFull &&
      isSameStore &&
      addedBytes - (lastFullCompaction?.addedBytes ?? 0) < limitBytes * MIN_WRITTEN_FRACTION
    )
      return undefined
    const target = to - from <= FEW_REVISIONS ? to : from + Math.ceil((to - from) / 2)
    lastFullCompaction = target === to && (to < pinned || to === revision) ? { addedBytes, revision } : undefined
    return target
  }

  /** Starts a compaction if one is due. Returns whether one is running. */
  const startIfDue = (hasWaitingWrites: boolean, isFull: boolean = false): boolean => {
    if (isBusy || isClosed) return isBusy
    // If a write is waiting for quota, treat the space as nearly full: the write has just measured it, whereas
    // `usedBytes` may be stale.
    const usedBytes = Math.max(host.usedBytes(), hasWaitingWrites ? limitBytes * URGENT_FRACTION : 0)
    if (usedBytes < limitBytes * START_FRACTION && !hasTooManyChanges()) {
      aboveSinceMs = undefined
      return false
    }
    const nowMs = clock.monotonicMs()
    aboveSinceMs ??= nowMs
    if (!host.leads() && !hasWaitingWrites && nowMs - aboveSinceMs < LEADER_FIRST_MS) return false
    const target = nextTarget(usedBytes, isFull)
    if (target === undefined) return false
    isBusy = true
    const from = host.store().compactedRevision
    host.compact(target, (problem) => {
      if (problem !== undefined) {
        lastFullCompaction = undefined
        isBusy = false
        return diagnostics.log('warn', 'history-not-cleared', {
          to: target,
          code: problem.code,
          message: problem.message,
        })
      }
      return host.whenRemoved(target, () => {
        isBusy = false
        if (isClosed) return
        aboveSinceMs = undefined
        const fields = { from: Math.max(1, from), to: target, usedBytes, usedAfterBytes: host.usedBytes(), limitBytes }
        diagnostics.log('info', 'history-cleared', fields)
        startIfDue(false)
      })
    })
    return true
  }

  const scheduleNext = (): void => {
    timer = clock.setTimer(POLL_MS, () => {
      takeSample()
      startIfDue(false)
      scheduleNext()
    })
  }
  takeSample()
  scheduleNext()
  return {
    compactIfDue() {
      const nowMs = clock.monotonicMs()
      if (isBusy || nowMs - checkedMs < MIN_INTERVAL_MS) return
      checkedMs = nowMs
      startIfDue(false)
    },
    makeRoom: (isFull) => startIfDue(true, isFull),
    close() {
      isClosed = true
      timer?.cancel()
    },
  }
}
