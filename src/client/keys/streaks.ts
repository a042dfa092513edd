/**
 * Keeps one client from starving the others on a hot key. It commits from its cache, back to back, whereas they need a
 * gap for a read and a commit. So after a streak of commits, it rests the key for a few commit latencies.
 */

export type Streak = {
  length: number
  /** Short after a conflict, which shows that others want the key. It doubles with each streak that they leave alone. */
  limit: number
}

/** With fewer, rests would delay the calls on a key that is shared, but not saturated. */
const LIMIT_AFTER_CONFLICT = 16
const REST_LATENCIES = 4
/** Pipelined commits share a round trip. If each counted in full, their key would rest for half of the time. */
const MAX_COUNTED_AS_ONE = 4
/** From this latency on each commit counts in full, or a longer streak would outlast the other clients' timeouts. */
const SLOW_COMMIT_MS = 50
const MAX_REST_MS = 500

export const newStreak = (): Streak => ({ length: 0, limit: Infinity })

export function breakStreak(streak: Streak): void {
  streak.length = 0
  streak.limit = LIMIT_AFTER_CONFLICT
}

/** Counts one of `inFlight` commits, and returns how long the key rests after it: usually 0. */
export function extendStreak(streak: Streak, latencyMs: number, maxLength: number, inFlight = 1): number {
  const share = 1 / Math.min(inFlight, MAX_COUNTED_AS_ONE)
  streak.length += Math.max(share, Math.min(1, latencyMs / SLOW_COMMIT_MS))
  if (streak.length < Math.min(streak.limit, maxLength)) return 0
  streak.length = 0
  streak.limit *= 2
  return Math.min(MAX_REST_MS, REST_LATENCIES * latencyMs)
}
