/**
 * The leader logs the cluster time, so that revisions get timestamps (mvcc/revision-metadata.ts).
 *
 * A clock entry dates the writes before it. It follows them within a second, unless the leader stops first. For that
 * case every write also has a logged time at most a second before it, and the next entry after the outage is a
 * backdated one: it carries no time, so replicas apply it at the last logged time.
 *
 * Guarantees: (1) a timestamp is about a second late at most or, just before an outage, a second early; (2) no entry
 * without a write, except a space's first; (3) an idle turn costs a few comparisons.
 * Limit: if a leader fails before it has learned the cluster time, its writes get the last logged time, however early.
 */
import type { Result, Term } from '../../../platform/base/index.ts'
import type { MvccStore } from '../../../storage/mvcc/index.ts'
import { encodeClockNote } from '../../../protocol/wire/index.ts'
import type { Timer, World } from '../../../platform/world/index.ts'

export const NOTE_EVERY_MS: number = 1_000
/** A write that is still undated after this long has outlasted a stall of its leader. */
const OVERDUE_MS = 2 * NOTE_EVERY_MS

export type RevisionTimestampsContext = {
  readonly clock: World['clock']
  readonly store: () => Pick<MvccStore, 'notes' | 'revision'>
  /** Whether the space may have clock entries: the cluster has reached the floor, and it is not being restored. */
  readonly mayNote: () => boolean
  readonly knowsTime: () => boolean
  /** Whether every entry in the log has been applied. */
  readonly isApplied: () => boolean
  readonly propose: (bytes: Uint8Array, done: (result: Result<unknown>) => void) => void
  /** Appends a clock entry at once, without retries. Returns whether the log took it. */
  readonly append: (bytes: Uint8Array, time: 'now' | 'backdated') => boolean
}

export interface RevisionTimestamps {
  /**
   * Proposes a timestamp if due. `leads` is this server's term as leader, or undefined until all earlier terms are
   * applied.
   */
  turn(leaderTerm: Term | undefined): void
  /** Appends the clock entries that must precede a write or a timed command. `isTimed`: it carries the time itself. */
  beforeAppend(leaderTerm: Term, isTimed: boolean): void
  close(): void
}

export function createRevisionTimestamps(context: RevisionTimestampsContext): RevisionTimestamps {
  const { clock, store, mayNote, knowsTime, isApplied, propose, append } = context
  let term: Term | undefined
  let timer: Timer | undefined
  let isProposing = false
  let hasFailed = false
  /** When this leader last appended a command, and the time, by its monotonic clock. */
  let last: { readonly term: Term; appendedMs: number; timedMs: number } | undefined

  const hasUndatedRevisions = (): boolean => {
    const { notes, revision } = store()
    return notes.newest !== revision
  }

  const proposeTimestamp = (): void => {
    if (term === undefined || isProposing || !hasUndatedRevisions() || !mayNote() || !knowsTime()) return
    isProposing = true
    propose(encodeClockNote({ term }), (result) => {
      isProposing = false
      hasFailed = !result.ok
    })
  }

  /** Dates the writes from before an outage. Returns false if the log rejected the entry. */
  const backdate = (leaderTerm: Term): boolean => {
    const isAllDated = isApplied() && (!hasUndatedRevisions() || store().notes.newest === undefined)
    return isAllDated || append(encodeClockNote({ term: leaderTerm }), 'backdated')
  }

  return {
    turn(leaderTerm) {
      term = leaderTerm
      if (leaderTerm === undefined || timer !== undefined || isProposing || !hasUndatedRevisions()) return
      // Propose a space's first timestamp at once, since only later revisions get a time, and so the one for an earlier
      // leader's writes. After a rejection wait for the timer, or a leader with a hung disk would retry in a tight loop.
      const isUrgent = store().notes.newest === undefined || last?.term !== leaderTerm
      if (isUrgent && !hasFailed) return proposeTimestamp()
      timer = clock.setTimer(NOTE_EVERY_MS, () => {
        timer = undefined
        proposeTimestamp()
      })
    },
    beforeAppend(leaderTerm, isTimed) {
      if (!mayNote()) return
      const nowMs = clock.monotonicMs()
      if (last?.term !== leaderTerm || nowMs - last.appendedMs > OVERDUE_MS) {
        if (!backdate(leaderTerm)) return
        last = { term: leaderTerm, appendedMs: nowMs, timedMs: Number.NEGATIVE_INFINITY }
      }
      last.appendedMs = nowMs
      // Under steady writes the timer's entry is due, and logs the time.
      const isStale = nowMs - last.timedMs > NOTE_EVERY_MS + (timer === undefined ? 0 : NOTE_EVERY_MS / 2)
      if (isTimed || (isStale && knowsTime() && append(encodeClockNote({ term: leaderTerm }), 'now')))
        last.timedMs = nowMs
    },
    close: () => timer?.cancel(),
  }
}
