/**
 * An online checker for a sharded space. Each key has one sequential writer, which may finally delete it, so a key's
 * version identifies a write. A read is wrong if its value differs from that write's, or if a later write was known
 * before the read started.
 */
export type Outcome = 'done' | 'refused' | 'unknown'

/** An entry as a client sees it. Undefined if the key is missing. */
export type Shown = { readonly version: number; readonly value: string } | undefined

export interface WideJudge {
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
  read(by: string, key: string): (shown: Shown) => void
  /** Records a watch event. */
  watched(key: string, shown: Shown): void
  /** The watch has restarted, so its next event for a key may be any write. */
  watchesAnew(): void
  /** The keys whose last acknowledged write the watch has not delivered yet. */
  untold(): readonly string[]
}

/** One key's history. Writes are numbered from 1; 0 means never written. */
type Life = {
  /** The last write may still be in flight. */
  readonly writes: (string | undefined)[]
  acknowledged: number
  /** The latest write that a read has returned. */
  seen: number
  /** The last write that the watch delivered. Undefined after a watch restart. */
  told: number | undefined
}

export function createWideJudge(): WideJudge {
  const lives = new Map<string, Life>()
  const problems: string[] = []
  let acknowledged = 0

  const lifeOf = (key: string): Life => {
    const life = lives.get(key) ?? { writes: [], acknowledged: 0, seen: 0, told: 0 }
    lives.set(key, life)
    return life
  }

  /** The number of the write that produced this entry, or undefined if none did. */
  const writeOf = ({ writes }: Life, shown: Shown): number | undefined => {
    if (shown !== undefined) return writes[shown.version - 1] === shown.value ? shown.version : undefined
    return writes.length > 0 && writes.at(-1) === undefined ? writes.length : 0
  }
  const named = (shown: Shown): string =>
    shown === undefined ? 'nothing' : `${JSON.stringify(shown.value)} as version ${shown.version}`

  return {
    problems,
    report: (problem) => void problems.push(problem),
    get acknowledged() {
      return acknowledged
    },
    keys: () => Array.from(lives.keys()),
    write(key, value) {
      const life = lifeOf(key)
      const number = life.writes.push(value)
      return (outcome) => {
        if (outcome === 'done') {
          life.acknowledged = number
          acknowledged++
        } else if (outcome === 'refused') {
          life.writes.pop()
          if (Math.max(life.seen, life.told ?? 0) >= number)
            problems.push(`refused: write ${number} of ${key} was refused for certain, and was seen`)
        }
      }
    },
    read(by, key) {
      const life = lifeOf(key)
      const least = Math.max(life.acknowledged, life.seen)
      return (shown) => {
        const found = writeOf(life, shown)
        if (found === undefined) problems.push(`repeated: ${by} saw ${named(shown)} in ${key}, which nobody wrote`)
        else if (found < least)
          problems.push(
            `${shown === undefined ? 'lost' : 'stale'}: ${by} saw ${named(shown)} in ${key} after write ${least}`,
          )
        else life.seen = Math.max(life.seen, found)
      }
    },
    watched(key, shown) {
      const life = lifeOf(key)
      const found = writeOf(life, shown)
      const next = life.told === undefined ? found : life.told + 1
      if (found === undefined || found !== next)
        problems.push(`watch: it told ${named(shown)} of ${key} after write ${life.told}`)
      life.told = found
    },
    watchesAnew() {
      for (const life of lives.values()) life.told = undefined
    },
    untold: () =>
      Array.from(lives).flatMap(([key, { told, acknowledged: last }]) =>
        told !== undefined && told < last ? [key] : [],
      ),
  }
}
