/**
 * Judges what clients of a wide space are told, while they are told it. Each key has one writer, which writes one value
 * after the other, and may delete the key at the end. So the version of a key says which write it shows, and an answer
 * is wrong if that write has another value, or if a later one was known before the question.
 */
export type Outcome = 'done' | 'refused' | 'unknown'

/** An entry as a client sees it. Undefined if the key is missing. */
export type Shown = { readonly version: number; readonly value: string } | undefined

export interface WideJudge {
  /** One line for each thing that is wrong. */
  readonly problems: readonly string[]
  /** Adds a line to the problems. */
  report(problem: string): void
  /** How many writes were acknowledged. */
  readonly acknowledged: number
  /** The keys that the judge knows. */
  keys(): readonly string[]
  /**
   * Call it before a write, and the returned function with its outcome. Without a value the key is deleted. After an
   * unknown outcome, or a deletion, the key must not be written again.
   */
  write(key: string, value: string | undefined): (outcome: Outcome) => void
  /** Call it before a read, and the returned function with the answer. */
  read(by: string, key: string): (shown: Shown) => void
  /** Tells of an event of the watch. */
  watched(key: string, shown: Shown): void
  /** The watch begins anew, and its next event of a key may be any. */
  watchesAnew(): void
  /** The keys of which the watch has not told the last acknowledged write. */
  untold(): readonly string[]
}

/** Writes are counted from 1, and 0 means that the key was never written. */
type Life = {
  /** The last one may not have been answered yet. */
  readonly writes: (string | undefined)[]
  acknowledged: number
  /** The latest write that a read has shown. */
  seen: number
  /** The last write that the watch has told. Undefined if it may go on anywhere. */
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

  /** Returns which write this is, or undefined if there was none like it. */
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
