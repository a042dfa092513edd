/**
 * Tracks a group's write availability as its leader sees it. Having a leader is not enough: if the followers' disks
 * stall, it stays leader but commits nothing.
 */
import type { Term } from '../../../platform/base/index.ts'
import type { Clock } from '../../../platform/world/index.ts'

/** Why an alarm blocks writes: the quota is exceeded, or a replica is corrupt. */
export type WriteBlockReason = 'quota' | 'damage'

/** A change in whether a Raft group can commit writes. Times are on the monotonic clock. */
export type WriteAvailabilityEvent =
  /** The leader's first entry of this term is committed and applied. */
  | { readonly type: 'leads'; readonly term: Term }
  /** No write has committed since `sinceMs` although one is pending, or an alarm blocks writes. */
  | { readonly type: 'stalled'; readonly term: Term; readonly sinceMs: number; readonly why?: WriteBlockReason }
  | { readonly type: 'goes-on'; readonly term: Term }
  /** Leadership ended. Writes could commit until `sinceMs`. */
  | { readonly type: 'ends'; readonly term: Term; readonly sinceMs: number }

/** End-of-turn state of a leader that has applied an entry of its own term. */
export type LeaderProgress = {
  readonly term: Term
  readonly lastIndex: number
  /** The last index that a replica can acknowledge to its clients. */
  readonly appliedIndex: number
  /** Whether writes are rejected because this server's disk is full. */
  readonly isFull: boolean
  /** Why an alarm rejects writes, if one does. */
  readonly refusal: WriteBlockReason | undefined
}

export interface Writability {
  /**
   * Updates write availability. Call at the end of each turn in which the replica leads and has applied an entry of its
   * term.
   */
  turn(leading: LeaderProgress): void
  /** Call when leadership ends. `ledUntilMs` is when a quorum last responded. */
  onLeadershipEnd(ledUntilMs: number): void
}

/** A write pending for less than this does not count as an outage. */
const STALL_MS = 1_000
/** A leader runs a turn per heartbeat; missing this many means that its process was paused. */
const MISSED_HEARTBEATS = 3

export function createWritability(
  clock: Clock,
  heartbeatMs: number,
  report: (event: WriteAvailabilityEvent) => void,
): Writability {
  let term: Term | undefined
  let applied = 0
  /** When a write last committed, or none was pending. */
  let progressMs = 0
  let isWaiting = false
  let isStalled = false

  const stall = (stalledTerm: Term, why: WriteBlockReason | undefined): void => {
    isStalled = true
    report({ type: 'stalled', term: stalledTerm, sinceMs: progressMs, ...(why && { why }) })
  }

  return {
    turn(leading) {
      const nowMs = clock.monotonicMs()
      const { lastIndex, appliedIndex, isFull, refusal: rejection } = leading
      if (term !== leading.term) {
        term = leading.term
        isStalled = false
        report({ type: 'leads', term })
      } else {
        const limitMs = isWaiting ? STALL_MS : Math.max(STALL_MS, MISSED_HEARTBEATS * heartbeatMs)
        if (!isStalled && nowMs - progressMs >= limitMs) stall(term, rejection)
        isWaiting = appliedIndex < lastIndex || isFull || rejection !== undefined
        // Deletes still commit under an alarm, but that does not end the write outage.
        if (isWaiting && (rejection !== undefined || appliedIndex <= applied)) return
        if (isStalled) report({ type: 'goes-on', term })
        isStalled = false
      }
      applied = Math.max(applied, appliedIndex)
      progressMs = nowMs
    },
    onLeadershipEnd(ledUntilMs) {
      if (term === undefined) return
      report({ type: 'ends', term, sinceMs: Math.min(ledUntilMs, progressMs) })
      term = undefined
    },
  }
}
