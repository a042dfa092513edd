/**
 * Guards application callbacks such as error handlers and subscribers. Their exceptions must not affect Skein, which
 * may be in the middle of an operation and has no caller to rethrow to.
 */
import { handleRejection } from './thenables.ts'
import { messageOf } from './thrown.ts'
import { throttleWarnings, type Warn } from './warnings.ts'

/** Returns a function that reports exceptions of the application callback named `what` as warnings. */
export function exceptionReporter(warn: Warn | undefined, name: string): (thrown: unknown) => void {
  const emit = throttleWarnings(warn)
  return (thrown) => emit('callback-failed', `${name} has thrown: ${messageOf(thrown)}`)
}

/** Wraps an application callback so that exceptions and promise rejections become warnings. */
export function callback<Args extends readonly unknown[]>(
  warn: Warn | undefined,
  name: string,
  userCallback: (...args: Args) => unknown,
): (...args: Args) => void {
  const report = exceptionReporter(warn, name)
  return (...args) => {
    try {
      handleRejection(userCallback(...args), report)
    } catch (thrown) {
      report(thrown)
    }
  }
}
