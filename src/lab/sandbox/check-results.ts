/** Interprets the return value of a user's check. Anything that is not clearly a pass is a failure. */
import { inspect } from 'node:util'
import { isError } from '../../platform/base/index.ts'
import { type Problem, messageWithCause } from './failure.ts'

/** A three-valued checker result, as from `checkLinearizable` and `checkHistory`. */
type Verdict = { readonly verdict: unknown; readonly explanation?: readonly string[] }

/** Runs and awaits a user's check. Returns the problem if it fails or throws. */
export async function runCheck(check: string, checker: () => unknown): Promise<Problem | undefined> {
  try {
    const why = problemIn(await checker())
    return why === undefined ? undefined : { check, why }
  } catch (thrown) {
    return { check, why: messageWithCause(thrown), cause: thrown }
  }
}

/** The values that a user's check may return synchronously. */
export type CheckResult =
  | (boolean | string | undefined | readonly unknown[])
  | { readonly verdict: unknown }
  | { readonly ok: boolean }
  | Error

/** A synchronous `runCheck`, for invariants evaluated between simulation events. */
export function runCheckSync(check: string, checker: () => unknown, atMs: number): Problem | undefined {
  try {
    const returned = checker()
    if (isObjectWith('then', returned)) {
      // Prevents an unhandled rejection from the discarded promise.
      Promise.resolve(returned).catch(() => {})
      const why = 'it returned a promise, but is called between two events, where nothing can be awaited'
      return { check, why: `${why}: let the scenario await, and keep what it learns in a variable` }
    }
    const why = problemIn(returned)
    return why === undefined ? undefined : { check, why: `${why} at ${Math.round(atMs)} ms` }
  } catch (thrown) {
    return { check, why: `${messageWithCause(thrown)} at ${Math.round(atMs)} ms`, cause: thrown }
  }
}

function problemIn(returned: unknown): string | undefined {
  if (returned === undefined || returned === true || returned === '') return undefined
  if (returned === false) return 'does not hold'
  // The lab's checkers return a list of violations.
  if (Array.isArray(returned)) return returned.length === 0 ? undefined : returned.map(wordsOf).join('\n    ')
  if (isObjectWith('verdict', returned)) return problemOfVerdict(returned)
  // The lab's own functions return a `Result`. If a history cannot be parsed, the result has an error and no verdict.
  if (isObjectWith('ok', returned))
    return returned.ok === true && 'value' in returned ? problemIn(returned.value) : wordsOf(returned)
  return wordsOf(returned)
}

function problemOfVerdict({ verdict, ...found }: Verdict): string | undefined {
  if (verdict === 'yes') return undefined
  const { explanation = [] } = found
  return `the verdict is ${String(verdict)}: ${explanation.length > 0 ? explanation.join('\n    ') : shown(found)}`
}

function wordsOf(found: unknown): string {
  if (isObjectWith('problem', found)) return String(found.problem)
  if (isObjectWith('error', found)) return wordsOf(found.error)
  if (isObjectWith('message', found)) return isError(found) ? messageWithCause(found) : String(found.message)
  return typeof found === 'string' && found !== '' ? found : shown(found)
}

/** Prints an object deeply enough to show the operations that explain a verdict. */
const shown = (found: unknown): string => inspect(found, { depth: 6, breakLength: 120 })

function isObjectWith<Key extends string>(key: Key, value: unknown): value is Readonly<Record<Key, unknown>> {
  return typeof value === 'object' && value !== null && key in value
}
