/**
 * Reports errors of background work (workers and repeated jobs) to the application's `onError`, or else as rate-limited
 * process warnings, so that they do not go unnoticed.
 */
import { callback, messageOf, SkeinError } from '../../platform/base/index.ts'
import { type ClientEnvironment, isTransient } from './wait-scope.ts'

export interface ErrorReporter {
  report(error: unknown): void
  /** Call after a success: restarts the grace period for transient errors and the rate limit on warnings. */
  recovered(): void
}

/** Transient errors cause a warning only after this long, which outlasts elections and restarts. */
const TRANSIENT_GRACE_MS = 60_000
/** The minimum interval between warnings with the same error code. */
const QUIET_MS = 600_000

/** Creates an error reporter. `what` prefixes each warning and names the background work that failed. */
export function createErrorReporter(
  { clock, warn }: Pick<ClientEnvironment, 'clock' | 'warn'>,
  what: string,
  onError: ((error: unknown) => void) | undefined,
): ErrorReporter {
  let sinceMs: number | undefined
  const reportedMs = new Map<string, number>()
  const report = onError && callback(warn, 'the function onError', onError)
  return {
    report(error) {
      if (report !== undefined) return report(error)
      const nowMs = clock.monotonicMs()
      sinceMs ??= nowMs
      if (isTransient(error) && nowMs - sinceMs < TRANSIENT_GRACE_MS) return
      const code = error instanceof SkeinError ? error.code : 'error'
      if (nowMs - (reportedMs.get(code) ?? Number.NEGATIVE_INFINITY) < QUIET_MS) return
      reportedMs.set(code, nowMs)
      warn?.(code, `${what}: ${messageOf(error)}`)
    },
    recovered() {
      sinceMs = undefined
      reportedMs.clear()
    },
  }
}
