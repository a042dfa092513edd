/**
 * Serializes writes to the same object on this server. Each version builds on the previous one, so concurrent writes
 * would conflict and retry.
 */
export type NameLines = {
  /** Runs `run` once it holds the lock for `name`. It must call `leave` to release it. */
  readonly enter: (name: string, run: (leave: () => void) => void) => void
}

export function createLines(): NameLines {
  /** The wait queue of each locked name. */
  const lines = new Map<string, (() => void)[]>()
  const next = (name: string, waiting: (() => void)[]): void => {
    const run = waiting.shift()
    if (run === undefined) lines.delete(name)
    else run()
  }
  return {
    enter(name, run) {
      const waiting = lines.get(name)
      const own = waiting ?? []
      const begin = (): void => run(() => next(name, own))
      if (waiting !== undefined) return void waiting.push(begin)
      lines.set(name, own)
      return begin()
    },
  }
}
