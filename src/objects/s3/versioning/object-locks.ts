/**
 * Serializes writes to the same object on this server. Each version builds on the previous one, so concurrent writes
 * would conflict and retry.
 */
export type ObjectLocks = {
  /** Calls `run` once the lock for the object `name` is acquired. `run` must call `leave` to release it. */
  readonly enter: (name: string, run: (leave: () => void) => void) => void
}

export function createObjectLocks(): ObjectLocks {
  /** The queue of waiting writes for each locked object. */
  const queues = new Map<string, (() => void)[]>()
  const next = (name: string, waiting: (() => void)[]): void => {
    const run = waiting.shift()
    if (run === undefined) queues.delete(name)
    else run()
  }
  return {
    enter(name, run) {
      const waiting = queues.get(name)
      const queue = waiting ?? []
      const begin = (): void => run(() => next(name, queue))
      if (waiting !== undefined) return void waiting.push(begin)
      queues.set(name, queue)
      return begin()
    },
  }
}
