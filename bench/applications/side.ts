/** The operations that the benchmark runs on both Skein and Redis. */
export type Side = {
  /**
   * Starts workers, each on its own connection. `onJob` gets each job's value. The returned function stops the workers
   * and waits for their running jobs.
   */
  readonly work: (queue: string, workers: number, onJob: (value: number) => void) => Promise<() => Promise<void>>
  readonly push: (queue: string, value: number) => Promise<unknown>
  /** A typical web request: reads the session, checks the rate limit, pushes a job and writes the session. */
  readonly request: (queue: string, user: string, value: number) => Promise<unknown>
  /** Like `request`, but only extends the session's TTL, in as few calls as each system's libraries allow. */
  readonly shortRequest: Side['request']
  readonly put: () => Promise<unknown>
  readonly lockAndRelease: () => Promise<unknown>
  /** Takes a lock, writes a key if the lock is still held, and releases it. */
  readonly lockAndWrite: () => Promise<unknown>
  readonly addToCounter: () => Promise<unknown>
  readonly close: () => void
}

/** A rate limit high enough that no request is rejected. */
export const LIMIT = { calls: 1_000_000, seconds: 60 } as const
export const SESSION_SECONDS = 86_400
export const LOCK_SECONDS = 15
