/** Joins concurrent callback-style operations. */
import type { AnyFailure } from './failure.ts'
import { ok, type Result } from './result.ts'

/** Returns a callback to be called `count` times. After the last call, `done` gets the first error, if any. */
export function whenAll(
  count: number,
  done: (result: Result<void, AnyFailure>) => void,
): (outcome?: Result<unknown, AnyFailure>) => void {
  let remaining = count
  let result: Result<void, AnyFailure> = ok()
  if (count === 0) done(result)
  return (outcome) => {
    if (outcome?.ok === false && result.ok) result = outcome
    if (--remaining === 0) done(result)
  }
}
