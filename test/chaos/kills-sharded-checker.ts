/**
 * An online checker for a sharded space. Each key has one sequential writer, which may finally delete it, so a key's
 * version identifies a write. A read is wrong if its value differs from that write's, or if a later write was known
 * before the read started.
 */
export type Outcome = 'done' | 'refused' | 'unknown'

/** An entry as a client sees it. Undefined if the key is missing. */
export type Observed = { readonly version: number; readonly value: string } | undefined

export interface ShardedChecker {
  /** One line per violation. */
  readonly problems: readonly string[]
  report(problem: string): void
  /** The number of acknowledged writes. */
  readonly acknowledged: number
  /** The keys that the checker has seen. */
  keys(): readonly string[]
  /**
   * Call before a write (a delete if `value` is undefined), then call the result with the outcome. A key must not be
   * written again after an unknown outcome or a delete.
   */
  write(key: string, value: string | undefined): (outcome: Outcome) => void
  /** Call before a read, then call the result with the response. */
  read(by: string, key: string): (shown: Observed) => void
  /** Records a watch event. */
  watched(key: string, shown: Observed): void
  /** The watch has restarted, so its next event for a key may be any write. */
  watchesAnew(): void
  /** The keys whose last acknowledged write the watch has not delivered yet. */
  untold(): readonly string[]
}

/** One key's history. Writes are numbered from 1; 0 means never written. */
type KeyHistory = {
  /** The last write may still be in flight. */
  readonly writes: (string | undefined)[]
  acknowledged: number
  /** The latest write that a read has returned. */
  seen: number
  /** The last write that the watch delivered. Undefined after a watch restart. */
  told: number | undefined
}

export function createShardedChecker(): ShardedChecker {
  const histories = new Map<string, KeyHistory>()
  const problems: string[] = []
  let acknowledged = 0

  const historyOf = (key: string): KeyHistory => {
    const history = histories.get(key) ?? { writes: [], acknowledged: 0, seen: 0, told: 0 }
    histories.set(key, history)
    return history
  }

  /** The number of the write that produced this entry, or undefined if none did. */
  const writeOf = ({ writes }: KeyHistory, shown: Observed): number | undefined => {
    if (shown !== undefined) return writes[shown.version - 1] === shown.value ? shown.version : undefined
    return writes.length > 0 && writes.at(-1) === undefined ? writes.length : 0
  }
  const named = (shown: Observed): string =>
    shown === undefined ? 'nothing' : `${JSON.stringify(shown.value)} as version ${shown.version}`

  return {
    problems,
    report: (problem) => void problems.push(problem),
    get acknowledged() {
      return acknowledged
    },
    keys: () => Array.from(histories.keys()),
    write(key, value) {
      const history = historyOf(key)
      const number = history.writes.push(value)
      return (outcome) => {
        if (outcome === 'done') {
          history.acknowledged = number
          acknowledged++
        } else if (outcome === 'refused') {
          history.writes.pop()
          if (Math.max(history.seen, history.told ?? 0) >= number)
            problems.push(`refused: write ${number} of ${key} was refused for certain, and was seen`)
        }
      }
    },
    read(by, key) {
      const history = historyOf(key)
      const least = Math.max(history.acknowledged, history.seen)
      return (shown) => {
        const found = writeOf(history, shown)
        if (found === undefined) problems.push(`repeated: ${by} saw ${named(shown)} in ${key}, which nobody wrote`)
        else if (found < least)
          problems.push(
            `${shown === undefined ? 'lost' : 'stale'}: ${by} saw ${named(shown)} in ${key} after write ${least}`,
          )
        else history.seen = Math.max(history.seen, found)
      }
    },
    watched(key, shown) {
      const history = historyOf(key)
      const found = writeOf(history, shown)
      const next = history.told === undefined ? found : history.told + 1
      if (found === undefined || found !== next)
        problems.push(`watch: it told ${named(shown)} of ${key} after write ${history.told}`)
      history.told = found
    },
    watchesAnew() {
      for (const history of histories.values()) history.told = undefined
    },
    untold: () =>
      Array.from(histories).flatMap(([key, { writes, told, acknowledged: last }]) => {
        // If every put was refused, the delete finds no key, and causes no event.
        const wasCreated = writes[0] !== undefined
        return wasCreated && told !== undefined && told < last ? [key] : []
      }),
  }
}
