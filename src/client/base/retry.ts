/** Retries a whole call. Within its deadline, the RPC layer has already retried it (`rpc/retry-policy.ts`). */
import { SkeinError } from '../../platform/base/index.ts'

/**
 * `not-applied` retries a call only if it has certainly had no effect, and so suits any call. `idempotent` also retries
 * one whose outcome is unknown.
 */
export type RetryPolicy = 'not-applied' | 'idempotent'

export type RetryOptions = {
  readonly policy: RetryPolicy
  /** Asked after each error that the policy would retry. `failures` counts from 1. Default: never. */
  readonly givesUp?: (failures: number, error: SkeinError) => boolean
  /** The backoff before the next attempt. If it rejects, so does the call. */
  readonly pause: (failures: number, error: SkeinError) => Promise<unknown>
}

/** An S3 server that has stayed `unreachable` through its own retries may have applied any of them. */
const UNKNOWN_OUTCOME: ReadonlySet<string> = new Set(['outcome-unknown', 'timed-out', 'unreachable'])

export function mayRetry(policy: RetryPolicy, error: unknown): boolean {
  if (!(error instanceof SkeinError)) return false
  return error.retryable || (policy === 'idempotent' && UNKNOWN_OUTCOME.has(error.code))
}

/** Repeats `call` until it succeeds, or rejects with its last error. `attempt` counts from 1. */
export async function retry<T>(
  call: (attempt: number) => Promise<T>,
  { policy, givesUp, pause }: RetryOptions,
): Promise<T> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await call(attempt)
    } catch (error) {
      const isRetried = error instanceof SkeinError && mayRetry(policy, error) && givesUp?.(attempt, error) !== true
      if (!isRetried) throw error
      await pause(attempt, error)
    }
  }
}
