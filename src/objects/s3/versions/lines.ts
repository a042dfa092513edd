/**
 * Lets the writes of one name wait for each other on this server. Each new version follows from the one before, so of several writes at once only
 * one can succeed, and the others would have to begin again.
 */
export type NameLines = {
  /** Calls `run` when it is its turn. It calls back once the next one may come. */
  readonly enter: (name: string, run: (leave: () => void) => void) => void
}

export function createLines(): NameLines {
  /** Who waits behind the write that is under way. */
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
