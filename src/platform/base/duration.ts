/** Parses durations in etcd's syntax, extended by days and by `min`. */
import { refuse } from './failure.ts'

export const UNITS_MS: Readonly<Record<string, number>> = { ms: 1, s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000 }

/** Parses a duration such as `30s`, `1h30m` or `14d` into milliseconds. Undefined if it is malformed or has no unit. */
export function durationMs(text: string): number | undefined {
  if (!/^(\d+(\.\d+)?(ms|d|h|m(in)?|s))+$/.test(text)) return undefined
  let sum = 0
  for (const [, count, unit] of text.matchAll(/(\d+(?:\.\d+)?)(ms|d|h|m|s)/g)) {
    sum += Number(count) * (UNITS_MS[unit as string] as number)
  }
  return sum
}

/**
 * For a retention, where `6m` is six months in restic and others, and a wrong guess deletes data. Throws
 * `invalid-request` for an `m` that has neither hours before it nor seconds after it.
 */
export function refuseIfMonths(what: string, text: unknown): void {
  const [, count] = (typeof text === 'string' && /(?:^|d)([\d.]+)m(?:$|[\d.]+[dh])/.exec(text)) || []
  if (count !== undefined)
    refuse(
      'invalid-request',
      `${what} ${String(text)} could mean minutes or months`,
      `For minutes, write ${count}min. For months, write days, such as ${Math.ceil(Number(count) * 31)}d.`,
    )
}
