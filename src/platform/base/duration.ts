/** Parses durations in etcd's syntax, extended by days. */
export const UNITS_MS: Readonly<Record<string, number>> = { ms: 1, s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000 }

/** Parses a duration such as `30s`, `1h30m` or `14d` into milliseconds. Undefined if it is malformed or has no unit. */
export function durationMs(text: string): number | undefined {
  if (!/^(\d+(\.\d+)?(ms|d|h|m|s))+$/.test(text)) return undefined
  let sum = 0
  for (const [, count, unit] of text.matchAll(/(\d+(?:\.\d+)?)(ms|d|h|m|s)/g)) {
    sum += Number(count) * (UNITS_MS[unit as string] as number)
  }
  return sum
}
