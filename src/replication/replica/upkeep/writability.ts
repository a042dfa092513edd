/**
 * Tells since when the writes of a group work, and until when, as its leader sees it. An election alone proves nothing:
 * a leader whose followers have stopped disks stays in office, and acknowledges no write.
 */
import type { Term } from '../../../platform/base/index.ts'
import type { Clock } from '../../../platform/world/index.ts'

/** What an alarm says: the quota is reached, or a copy is damaged. */
export type WriteRefusal = 'quota' | 'damage'

/** Times are those of the monotonic clock. */
export type WritesTold =
  /** The first entry of this leadership is committed and applied. */
  | { readonly type: 'leads'; readonly term: Term }
  /** Since `sinceMs` no write went through, although one waits, or an alarm refuses all that need room. */
  | { readonly type: 'stalled'; readonly term: Term; readonly sinceMs: number; readonly why?: WriteRefusal }
  | { readonly type: 'goes-on'; readonly term: Term }
  /** The leadership has ended. Until `sinceMs` writes could be committed. */
  | { readonly type: 'ends'; readonly term: Term; readonly sinceMs: number }

/** What a replica that leads, and has applied the first entry of its term, knows at the end of a turn. */
export type Leading = {
  readonly term: Term
  readonly lastIndex: number
  readonly appliedIndex: number
  /** Writes are refused, because this server cannot store them. */
  readonly isFull: boolean
  /** Why an alarm refuses writes. */
  readonly refusal: WriteRefusal | undefined
}

export interface Writability {
  /** Call it at the end of each turn in which the replica leads and has applied an entry of its term. */
  turn(leading: Leading): void
  /** The replica does not lead in this term any more. `ledUntilMs` is when a majority last answered it. */
  ended(ledUntilMs: number): void
}

/** Writes that wait for less time are usual, and nobody calls that an outage. */
const STALL_MS = 1_000
/** A leader has a turn for each heartbeat. If so many were left out, its process stood still. */
const MISSED_BEATS = 3

export function createWritability(clock: Clock, beatMs: number, tell: (told: WritesTold) => void): Writability {
  let term: Term | undefined
  let applied = 0
  /** When a write last went through, or none waited. */
  let movedMs = 0
  let isWaiting = false
  let isStalled = false

  const stall = (since: Term, why: WriteRefusal | undefined): void => {
    isStalled = true
    tell({ type: 'stalled', term: since, sinceMs: movedMs, ...(why && { why }) })
  }

  return {
    turn(leading) {
      const nowMs = clock.monotonicMs()
      const { lastIndex, appliedIndex, isFull, refusal } = leading
      if (term !== leading.term) {
        term = leading.term
        isStalled = false
        tell({ type: 'leads', term })
      } else {
        const limitMs = isWaiting ? STALL_MS : Math.max(STALL_MS, MISSED_BEATS * beatMs)
        if (!isStalled && nowMs - movedMs >= limitMs) stall(term, refusal)
        isWaiting = appliedIndex < lastIndex || isFull || refusal !== undefined
        // An alarm lets deletions through, and they do not end it.
        if (isWaiting && (refusal !== undefined || appliedIndex === applied)) return
        if (isStalled) tell({ type: 'goes-on', term })
        isStalled = false
      }
      applied = appliedIndex
      movedMs = nowMs
    },
    ended(ledUntilMs) {
      if (term === undefined) return
      tell({ type: 'ends', term, sinceMs: Math.min(ledUntilMs, movedMs) })
      term = undefined
    },
  }
}
