/** The World's clock interface: monotonic time, wall time and timers. */

export interface Timer {
  /** Cancels the timer: its callback never runs afterwards. Idempotent. */
  cancel(): void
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
}
