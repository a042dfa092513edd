/**
 * Cron in a time zone, with DST handling.
 *
 * An expression with fixed hours (`30 2 * * *`) fires once per day for each time: right after the gap if the time is
 * skipped, and only at its first occurrence if it is repeated. An hourly expression (`15 * * * *`) stays evenly spaced:
 * repeated times fire twice, and skipped times do not fire.
 */
import type { OffsetAt } from '../../../platform/world/index.ts'
import { nextTick, type Cron } from './cron.ts'

const DAY_MS = 86_400_000
/** No UTC offset has ever changed by more than a day. */
const NEAR_MS = 2 * DAY_MS
const HOURS = 24

/** Returns the first time after `afterMs` that matches the cron expression in a time zone, in Unix milliseconds. */
export function nextTickIn(cron: Cron, offsetAt: OffsetAt, afterMs: number): number | undefined {
  const isEveryHour = cron.fields[2].size === HOURS
  /** Start the search two days early, so that the loop sees any UTC offset change shortly before `afterMs`. */
  let fromMs = Math.floor(afterMs) - NEAR_MS
  let offsetMs = offsetAt(fromMs)
  /** High-water mark of local time (expressed as if UTC), used to skip times that DST repeats. */
  let shownMs = Number.NEGATIVE_INFINITY
  for (;;) {
    const firstMs = Math.max(fromMs + offsetMs, isEveryHour ? Number.NEGATIVE_INFINITY : shownMs)
    const tickMs = nextTick(cron, Math.max(afterMs + offsetMs, firstMs - 1))
    if (tickMs === undefined) return undefined
    const atMs = tickMs - offsetMs
    const untilMs = Math.min(atMs, Math.max(fromMs, afterMs) + NEAR_MS)
    const changeMs = changeIn(offsetAt, fromMs, untilMs)
    if (changeMs === undefined) {
      if (atMs === untilMs) return atMs
      // Skip ahead to just before the next cron match; UTC offset changes in between do not matter.
      fromMs = Math.max(untilMs, atMs - NEAR_MS)
      offsetMs = offsetAt(fromMs)
      continue
    }
    const endMs = changeMs + offsetMs
    shownMs = Math.max(shownMs, endMs)
    offsetMs = offsetAt(changeMs)
    fromMs = changeMs
    if (isEveryHour || changeMs <= afterMs) continue
    const skippedMs = nextTick(cron, endMs - 1)
    if (skippedMs !== undefined && skippedMs < changeMs + offsetMs) return changeMs
  }
}

/** Finds the first UTC offset change in (`fromMs`, `toMs`]. */
function changeIn(offsetAt: OffsetAt, fromMs: number, toMs: number): number | undefined {
  const offsetMs = offsetAt(fromMs)
  for (let dayMs = fromMs; dayMs < toMs; dayMs += DAY_MS) {
    let [before, after] = [dayMs, Math.min(toMs, dayMs + DAY_MS)]
    if (offsetAt(after) === offsetMs) continue
    while (after - before > 1) {
      const middle = Math.floor((before + after) / 2)
      if (offsetAt(middle) === offsetMs) before = middle
      else after = middle
    }
    return after
  }
  return undefined
}
