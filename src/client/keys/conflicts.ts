/**
 * The client's one retry loop for optimistic concurrency control, as in FoundationDB's bindings. An attempt reads, and
 * commits if what it has read is unchanged. After a conflict the loop backs off and runs the whole attempt again, until
 * the call's deadline. So an attempt must not compare anything that was read before it began.
 */
import { failure, SkeinError } from '../../platform/base/index.ts'
import type { Deadline } from './deadline.ts'

/** Another client was faster, and the attempt has had no effect. */
export const CONFLICT: unique symbol = Symbol.for('skein.conflict')
/** The attempt has had no effect, but has not lost a race: its cache was outdated, for instance. It is not counted. */
export const RETRY_NOW: unique symbol = Symbol.for('skein.retryNow')
export type Attempted<T> = T | typeof CONFLICT | typeof RETRY_NOW

export type ConflictPolicy = {
  readonly deadline: Deadline
  /** Completes "cannot …" in the error. */
  readonly action: () => string
  /** Default: only the deadline limits them. */
  readonly maxAttempts?: number | undefined
}

const MIN_SLOT_MS = 4
/** The backoff soon stops growing, or the call that has waited longest would be the least likely to win. */
const MAX_SLOTS = 5
/**
 * Aging: a call that has lost this often backs off for one slot only, or it would miss most rests of a busy key. Slow
 * attempts suggest overload, which more of them would worsen.
 */
const AGING = { conflicts: 32, maxAttemptMs: 50 } as const
const MAX_BACKOFF_MS = 400

/** Repeats `attempt` until it has a result or throws. Rejects with `contended` if the time or the attempts run out. */
export async function retryConflicts<T>(policy: ConflictPolicy, attempt: () => Promise<Attempted<T>>): Promise<T> {
  const { deadline, maxAttempts = Infinity } = policy
  let fastestMs = Infinity
  for (let conflicts = 0; ;) {
    const startMs = deadline.nowMs()
    const outcome = await attempt()
    if (outcome === RETRY_NOW) continue
    if (outcome !== CONFLICT) return outcome

    conflicts++
    if (conflicts >= maxAttempts) throw contended(policy, conflicts)
    const attemptMs = deadline.nowMs() - startMs
    await deadline.backOff(backoffWindowMs(conflicts, attemptMs))
    fastestMs = Math.min(fastestMs, attemptMs)
    // One slow attempt may have waited for a failover, which says nothing about the next.
    const expectedMs = conflicts > 1 ? fastestMs : 0
    if (deadline.isNear(expectedMs)) throw contended(policy, conflicts)
  }
}

/** A slot is as long as the lost attempt, so clients spread out further on a slow network or a busy server. */
function backoffWindowMs(conflicts: number, attemptMs: number): number {
  const slotMs = Math.max(MIN_SLOT_MS, attemptMs)
  const isAged = conflicts >= AGING.conflicts && attemptMs <= AGING.maxAttemptMs
  const slots = isAged ? 1 : Math.min(conflicts, MAX_SLOTS)
  return Math.min(MAX_BACKOFF_MS, slotMs * slots)
}

export function contended({ action }: Pick<ConflictPolicy, 'action'>, conflicts: number): SkeinError {
  const attempts = conflicts === 1 ? 'its only attempt' : `each of ${conflicts} attempts`
  return new SkeinError(failure('contended', `cannot ${action()}: it conflicted with another client in ${attempts}`))
}
