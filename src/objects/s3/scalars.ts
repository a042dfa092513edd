/** Parses the numbers and booleans of S3 requests, in the forms that clients send. */

/**
 * Parses a count or position, or returns undefined. An absent or empty one is `fallback`. Clients write "no limit" as
 * their largest integer, so a number of any length is valid, and saturates.
 */
export function parseCount(text: string | undefined, fallback?: number): number | undefined {
  if (text === undefined || text === '') return fallback
  return /^\+?\d+$/.test(text) ? Math.min(Number(text), Number.MAX_SAFE_INTEGER) : undefined
}

/** Python and .NET write `True`, and XML Schema allows `1`. */
export const isTrue = (text: string | undefined): boolean => /^(?:true|1)$/i.test(text?.trim() ?? '')
