/**
 * Checks recorded locks. `acquire` returns a fencing token, or nil if the lock has none. A failed `release` leaves the
 * lock held. `write` sends a token to the guarded resource, and fails if it is fenced off.
 */
import { type Hold, type Holding, checkHoldings, checkTaken, checkTokens, type Taken } from '../guarantees/lock.ts'
import { printEdn } from './edn.ts'
import { byObject, type CoordinationResult, parseInteger } from './coordination.ts'
import { argumentsOf, type CallLines, type Recorded } from './operations.ts'
import { HistoryParseError } from './parse-error.ts'

type Lock = {
  readonly given: (CallLines & Hold & Taken)[]
  readonly written: (CallLines & Taken)[]
  readonly had: (CallLines & Holding & { to: number })[]
}

/**
 * Checks fencing token order for locks that have tokens, and mutual exclusion for others. Throws `HistoryParseError`.
 */
export function checkRecordedLocks(recorded: Iterable<Recorded>): CoordinationResult {
  const locks = byObject((): Lock => ({ given: [], written: [], had: [] }))
  /** The locks without fencing tokens that each process holds. An unreleased lock is held until the history ends. */
  const having = new Map<string, Map<string, Lock['had'][number]>>()
  for (const one of recorded) {
    const { process, f, key, end, invoked, completed, line, endLine } = one
    const name = key === undefined ? '' : printEdn(key)
    const has = having.get(process) ?? new Map<string, Lock['had'][number]>()
    having.set(process, has)
    const leave = (): void => {
      const holding = has.get(name)
      if (holding !== undefined) holding.to = invoked
      has.delete(name)
    }
    if (f === 'release') {
      // An indeterminate release may have taken effect at once; a failed one did not.
      if (end !== 'fail') leave()
    } else if (f !== 'acquire' && f !== 'write')
      throw new HistoryParseError(line, `:${f} is not one of :acquire, :release, :write`)
    else if (end === 'ok') {
      const lock = locks.of(name)
      const place = { line, endLine, invoked, completed }
      if (f === 'write') lock.written.push({ ...place, token: parseInteger(argumentsOf(one), 'a fencing token', line) })
      else if (one.response.kind === 'nil') {
        // Reacquiring a held lock does not make a second holder.
        leave()
        const holding = { ...place, holder: process, from: completed, to: Number.POSITIVE_INFINITY }
        lock.had.push(holding)
        has.set(name, holding)
      } else
        lock.given.push({ ...place, holder: process, token: parseInteger(one.response, 'a fencing token', endLine) })
    }
  }
  const found = [...locks.all].flatMap(([name, { given, written, had }]) => {
    const lock = name === '' ? 'the lock' : `lock ${name}`
    const order = (what: string) => (token: number, newest: number) =>
      `lock-order: ${what} token ${token} after ${newest}`
    // Reacquiring a held lock returns the same fencing token, which is not a duplicate.
    const once = new Map(given.map((one) => [`${one.token} ${one.holder}`, one]))
    return [
      checkTokens([...once.values()]),
      checkTaken(order(`${lock} gave`), given),
      checkTaken(order(`what ${lock} guards took`), written),
      checkHoldings(had),
    ].flat()
  })
  const isHeld = [...locks.all.values()].some(({ given, had }) => given.length + had.length > 0)
  return { objects: locks.all.size, found, undecided: isHeld ? undefined : 'no process ever held a lock' }
}
