/**
 * Guards application callbacks such as error handlers and subscribers. Their exceptions must not affect Skein, which
 * may be in the middle of an operation and has no caller to rethrow to.
 */
import { handleRejection } from './promises.ts'
import { messageOf } from './thrown.ts'
import type { Warn } from './warnings.ts'
import { sparing } from './warnings.ts'

/** Returns a function that reports exceptions of the application callback named `what` as warnings. */
export function exceptionsOf(warn: Warn | undefined, what: string): (thrown: unknown) => void {
  const tell = sparing(warn)
  return (thrown) => tell('callback-failed', `${what} has thrown: ${messageOf(thrown)}`)
}

/** Wraps an application callback so that exceptions and promise rejections become warnings. */
export function callback<Told extends readonly unknown[]>(
  warn: Warn | undefined,
  what: string,
  given: (...told: Told) => unknown,
): (...told: Told) => void {
  const report = exceptionsOf(warn, what)
  return (...told) => {
    try {
      handleRejection(given(...told), report)
    } catch (thrown) {
      report(thrown)
    }
  }
}
