/** Exponential backoff with jitter. */

export type BackoffLimits = { readonly firstMs: number; readonly longestMs: number }

/**
 * Returns the backoff after `failures` consecutive failures, counted from 0. Jitter (`fraction`, 0 to 1) removes up to
 * half of it, to avoid a thundering herd.
 */
export function jitteredBackoffMs({ firstMs, longestMs }: BackoffLimits, failures: number, fraction: number): number {
  return Math.min(longestMs, firstMs * 2 ** Math.min(failures, 30)) * (0.5 + fraction / 2)
}
