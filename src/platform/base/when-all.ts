/** Joins concurrent callback-style operations. */
import type { AnyFailure } from './failure.ts'
import { ok, type Result } from './result.ts'

/** Returns a callback to be called `count` times. After the last call, `done` gets the first error, if any. */
export function whenAll(
  count: number,
  done: (result: Result<void, AnyFailure>) => void,
): (one?: Result<unknown, AnyFailure>) => void {
  let left = count
  let result: Result<void, AnyFailure> = ok()
  if (count === 0) done(result)
  return (one) => {
    if (one?.ok === false && result.ok) result = one
    if (--left === 0) done(result)
  }
}
