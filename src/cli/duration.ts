/** Parses durations in etcd's syntax, extended by days, and formats them. */
const UNITS_MS: Readonly<Record<string, number>> = { ms: 1, s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000 }
export const HOUR_MS = 3_600_000

/** Parses a duration such as `30s`, `1h30m` or `14d` into milliseconds. Undefined if it is malformed or has no unit. */
export function durationMs(text: string): number | undefined {
  if (!/^(\d+(\.\d+)?(ms|d|h|m|s))+$/.test(text)) return undefined
  let sum = 0
  for (const [, count, unit] of text.matchAll(/(\d+(?:\.\d+)?)(ms|d|h|m|s)/g)) {
    sum += Number(count) * (UNITS_MS[unit as string] as number)
  }
  return sum
}

/** Like `durationMs`, but a bare number counts in `unitMs`, as etcd's flags and earlier releases have it. */
export function durationOrCountMs(text: string, unitMs: number): number | undefined {
  return /^\d+$/.test(text) ? Number(text) * unitMs : durationMs(text)
}

/** Formats a duration as `durationMs` reads it, in the largest unit that divides it. */
export function durationText(ms: number): string {
  const [unit = 'ms', unitMs = 1] = Object.entries(UNITS_MS).findLast(([, size]) => ms >= size && ms % size === 0) ?? []
  return `${ms / unitMs}${unit}`
}

/** Formats a duration in a single unit, such as `3 min`. */
export function spanText(ms: number): string {
  if (ms < 1_000) return `${Math.round(ms)} ms`
  if (ms < 120_000) return `${Math.round(ms / 1_000)} s`
  return ms < 2 * HOUR_MS ? `${Math.round(ms / 60_000)} min` : `${Math.round(ms / HOUR_MS)} h`
}
