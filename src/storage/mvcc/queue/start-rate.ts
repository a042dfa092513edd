/** The sliding window of a queue's or a group's rate limit, in cluster time. */
import type { GroupRecord, StartRate, Starts } from '../../../protocol/wire/index.ts'

/** Starts within one such part of a window share the latest one's time, which bounds the record and errs on the safe side. */
const SUB_WINDOWS = 32

function within({ windowMs }: StartRate, starts: Starts, timeMs: number): Starts {
  return starts.filter(([atMs]) => atMs + windowMs > timeMs)
}

/** How many more jobs may start at `timeMs`. */
export function startsLeft(rate: StartRate | undefined, starts: Starts, timeMs: number): number {
  if (rate === undefined) return Infinity
  const used = within(rate, starts, timeMs).reduce((sum, [, count]) => sum + count, 0)
  return Math.max(0, rate.limit - used)
}

/** The time from which another job may start, or 0 if the starts are below the limit. */
export function nextStartMs(rate: StartRate | undefined, starts: Starts): number {
  if (rate === undefined) return 0
  let used = 0
  for (const [atMs, count] of starts.toReversed()) {
    used += count
    if (used >= rate.limit) return atMs + rate.windowMs
  }
  return 0
}

/** Adds `count` starts at `timeMs`, and drops those that have left the window. */
export function withStarts(rate: StartRate | undefined, starts: Starts, timeMs: number, count: number): Starts {
  if (rate === undefined) return []
  const recent = within(rate, starts, timeMs)
  if (count === 0) return recent
  const last = recent.at(-1)
  const partOf = (atMs: number): number => Math.floor((atMs * SUB_WINDOWS) / rate.windowMs)
  if (last === undefined || partOf(last[0]) < partOf(timeMs)) return [...recent, [timeMs, count]]
  return [...recent.slice(0, -1), [Math.max(last[0], timeMs), last[1] + count]]
}

/** The time from which a record's starts no longer count. */
export function expiryMs({ rate, starts }: GroupRecord): number {
  const last = starts.at(-1)
  return rate === undefined || last === undefined ? 0 : last[0] + rate.windowMs
}
