/** Helpers shared by the lock, election, lease and watch checkers. */
import type { Evidence } from '../guarantees/evidence.ts'
import { type Edn, printEdn } from './edn.ts'
import type { Recorded } from './operations.ts'
import { HistoryParseError } from './parse-error.ts'

export type CoordinationResult = {
  /** The number of locks, elections or leases, each checked independently. */
  readonly objects: number
  readonly found: readonly Evidence<Pick<Recorded, 'line' | 'endLine'>>[]
  /** Set if the history is vacuous: it has nothing that could violate the model. */
  readonly undecided: string | undefined
}

/** Lazily creates checker state per lock, election or lease, keyed by its key in EDN, or by the empty string. */
export function byObject<Object>(make: () => Object): {
  of(name: string): Object
  readonly all: ReadonlyMap<string, Object>
} {
  const all = new Map<string, Object>()
  return {
    all,
    of(name) {
      let object = all.get(name)
      if (object === undefined) all.set(name, (object = make()))
      return object
    },
  }
}

/** Throws `HistoryParseError` unless the value is an integer. `what` names it in the message. */
export function parseInteger(value: Edn, what: string, line: number): number {
  const number = value.kind === 'number' ? Number(value.text) : Number.NaN
  if (Number.isSafeInteger(number)) return number
  throw new HistoryParseError(line, `${what} is a whole number, not ${printEdn(value)}`)
}
