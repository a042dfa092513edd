/** Parses durations in etcd's syntax, and formats them. */
const UNITS_MS: Readonly<Record<string, number>> = { ms: 1, s: 1_000, m: 60_000, h: 3_600_000 }
const HOUR_MS = 3_600_000

/** Parses a duration such as `1h30m`, or a bare number of hours, into milliseconds. Undefined if it is malformed. */
export function durationMs(text: string): number | undefined {
  if (/^\d+$/.test(text)) return Number(text) * HOUR_MS
  if (!/^(\d+(\.\d+)?(ms|h|m|s))+$/.test(text)) return undefined
  let sum = 0
  for (const [, count, unit] of text.matchAll(/(\d+(?:\.\d+)?)(ms|h|m|s)/g)) {
    sum += Number(count) * (UNITS_MS[unit as string] as number)
  }
  return sum
}

/** Formats a duration in a single unit, such as `3 min`. */
export function spanText(ms: number): string {
  if (ms < 1_000) return `${Math.round(ms)} ms`
  if (ms < 120_000) return `${Math.round(ms / 1_000)} s`
  return ms < 2 * HOUR_MS ? `${Math.round(ms / 60_000)} min` : `${Math.round(ms / HOUR_MS)} h`
}
