/** Warnings about application code, which may run thousands of times a second. */
import type { FailureCode } from './failure.ts'
import type { WarningCode } from './warning-meanings.ts'

/** Reports to the application a problem that cannot be returned as the error of any call. */
export type Warn = (code: WarningCode | FailureCode, message: string) => void

/** Maximum number of distinct warning messages counted for throttling. Further ones share a counter. */
const MAX_TRACKED_MESSAGES = 100

/** Emits a warning only on its 1st, 2nd, 4th, 8th, … occurrence. */
export function throttleWarnings(warn: Warn | undefined): Warn {
  const counts = new Map<string, number>()
  return (code, message) => {
    const known = counts.has(message) || counts.size < MAX_TRACKED_MESSAGES ? message : ''
    const count = (counts.get(known) ?? 0) + 1
    counts.set(known, count)
    if (Number.isInteger(Math.log2(count))) warn?.(code, count === 1 ? message : `${message} (${count} times)`)
  }
}
