/** The World's clock interface: monotonic time, wall time and timers. */

export interface Timer {
  /** Cancels the timer: its callback never runs afterwards. Idempotent. */
  cancel(): void
  /** Lets the process exit while the timer is pending, as in Node.js. Absent where no timer keeps one alive. */
  readonly unref?: () => void
  /** Undoes `unref`. */
  readonly ref?: () => void
}

export interface Clock {
  /**
   * Fractional milliseconds since an arbitrary point in this process. Never goes back, but may drift. Elections, leases
   * and deadlines use only this clock.
   */
  monotonicMs(): number
  /**
   * Milliseconds since 1970-01-01 UTC as this machine believes. This clock may jump either way, so it is for display
   * only.
   */
  wallMs(): number
  /**
   * Runs `callback` once, in a turn of its own, and never earlier than after `delayMs` (0 or more; a fraction is
   * allowed).
   */
  setTimer(delayMs: number, callback: () => void): Timer
  /** Undefined outside `lab.simulate`. */
  readonly skips?: TimeSkips | undefined
}

/**
 * How a simulation skips idle time. Every wall clock jumps, and so does a client's monotonic clock. A server's does not,
 * so that it holds no election. Components with a deadline or an offset between these clocks take part.
 */
export interface TimeSkips {
  /** Returns the function that leaves. A process that exits leaves by itself. */
  join(participant: SkipParticipant): () => void
  /** Announces work after this time, until the returned function is called. */
  expect(afterMs: number): () => void
  /** Whether a running client renews this lease, as it would have during the skipped time. */
  isKeptAlive(lease: bigint): boolean
}

export type SkipParticipant = {
  /** The time until its next work, before which a skip ends. */
  readonly dueInMs?: () => number
  readonly onSkip?: (skippedMs: number) => void
  readonly keepsAlive?: (lease: bigint) => boolean
}
