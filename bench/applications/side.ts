/** The operations that are measured on both Skein and Redis, so that the same code measures them. */
export type Side = {
  /**
   * Starts this number of workers, each with a connection of its own. `onJob` gets the value of each job that begins.
   * The returned function ends the workers, and resolves when they have no job in hand.
   */
  readonly work: (queue: string, workers: number, onJob: (value: number) => void) => Promise<() => Promise<void>>
  readonly push: (queue: string, value: number) => Promise<unknown>
  /**
   * Does what a web application does for the request of a logged-in user: it reads the session, checks the user's rate
   * limit, pushes a job, and writes the session.
   */
  readonly request: (queue: string, user: string, value: number) => Promise<unknown>
  /**
   * Does the same for a request that changes nothing in its session, and only lets it last longer. Each side does that
   * in as few calls as its libraries allow.
   */
  readonly shortRequest: Side['request']
  /** Writes one key. */
  readonly put: () => Promise<unknown>
  readonly lockAndRelease: () => Promise<unknown>
  /** Takes a lock, writes a key if the lock is still held, and releases it. */
  readonly lockAndWrite: () => Promise<unknown>
  readonly addToCounter: () => Promise<unknown>
  readonly close: () => void
}

/** The limit is so high that no request is refused. */
export const LIMIT = { calls: 1_000_000, seconds: 60 } as const
export const SESSION_SECONDS = 86_400
export const LOCK_SECONDS = 15
