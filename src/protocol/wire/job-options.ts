/** The ranges of the job and queue options that both clients and servers read. */

export const MAX_PRIORITY = 4_194_304
/** The largest priority that fits a generated id, and that servers below the feature level `jobOrder` know. */
export const MAX_NARROW_PRIORITY = 9

const UNIT_SECONDS: Readonly<Record<string, number>> = { s: 1, m: 60, h: 3_600, d: 86_400 }
const MAX_KEEP_SECONDS = 315_360_000

/** Parses a retention time such as `30m` to seconds; undefined if invalid. */
export function keepSecondsOf(time: unknown): number | undefined {
  const [, count, unit] = (typeof time === 'string' && /^(\d{1,9})([smhd])$/.exec(time)) || []
  const seconds = Number(count) * (UNIT_SECONDS[unit ?? ''] ?? Number.NaN)
  return seconds > 0 && seconds <= MAX_KEEP_SECONDS ? seconds : undefined
}
