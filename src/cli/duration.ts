/** Parses durations in etcd's syntax, extended by days, and formats them. */
import { durationMs, UNITS_MS } from '../platform/base/index.ts'

export { durationMs }
export const HOUR_MS = 3_600_000

/** Like `durationMs`, but a bare number counts in `unitMs`, as in etcd's flags. */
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
