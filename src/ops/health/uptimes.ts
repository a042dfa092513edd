/** Computes each space's daily downtime and availability from the servers' counters. */
import type { EventHistoryResponse } from '../../protocol/wire/index.ts'
import { series } from './time-series.ts'

const HOUR_MS = 3_600_000
const DAY_MS = 24 * HOUR_MS
const DAYS = 90

export type Uptime = {
  /** Downtime in milliseconds for each of the last 90 days, today last. Undefined if not recorded. */
  readonly days: readonly (number | undefined)[]
  readonly downMs: number
  /** The time for which the space's availability is known, out of the last 90 days. */
  readonly watchedMs: number
  /** Write availability in percent of `watchedMs`, rounded down to as many digits as that many seconds justify. */
  readonly percent: number
}

/**
 * Returns each space's availability. `answers` must be event histories fetched with
 * `also=days&step=3600000&figures=ranMs`. A sharded space counts as down while any of its shards is.
 */
export function uptimes(responses: readonly EventHistoryResponse[]): ReadonlyMap<string, Uptime> {
  const nowMs = Math.max(0, ...responses.map((response) => response.nowMs))
  const today = Math.floor(nowMs / DAY_MS)
  const firstDay = today - DAYS + 1
  const range = { fromMs: firstDay * DAY_MS, toMs: (today + 1) * DAY_MS, stepMs: HOUR_MS }
  const perServer = responses.map((response) => series([response], range, 'ranMs', Infinity))
  /** For each day, how long at least one server was running. */
  const ranMs = Array.from({ length: DAYS }, (_, day) =>
    Array.from({ length: 24 }, (__, hour) =>
      Math.max(0, ...perServer.map((hours) => hours[day * 24 + hour] ?? 0)),
    ).reduce((sum, ms) => sum + Math.min(ms, HOUR_MS), 0),
  )
  const downtimeBySpace = new Map<string, { since: number; readonly downMs: number[] }>()
  for (const { days, spaces } of responses)
    for (const [number, counted] of Object.entries(days ?? {})) {
      const name = spaces[number]?.name
      if (name === undefined) continue
      const space = downtimeBySpace.get(name) ?? { since: counted.since, downMs: Array.from({ length: DAYS }, () => 0) }
      downtimeBySpace.set(name, space)
      space.since = Math.min(space.since, counted.since)
      for (const [day, downMs] of Object.entries(counted.downMs)) {
        const dayIndex = Number(day) - firstDay
        if (dayIndex in space.downMs) space.downMs[dayIndex] = Math.max(space.downMs[dayIndex] ?? 0, downMs)
      }
    }
  return new Map(Array.from(downtimeBySpace, ([name, space]) => [name, uptimeOf(space, firstDay, ranMs)]))
}

function uptimeOf(
  { since, downMs }: { readonly since: number; readonly downMs: readonly number[] },
  firstDay: number,
  ranMs: readonly number[],
): Uptime {
  // Each day's observed time is the time that any server ran plus the recorded downtime, during which all may have been
  // down.
  const watched = downMs.map((ms, day) => (firstDay + day < since ? 0 : Math.min(DAY_MS, (ranMs[day] ?? 0) + ms)))
  const days = downMs.map((ms, day) => (watched[day] === 0 ? undefined : ms))
  const totalDownMs = days.reduce<number>((sum, ms = 0) => sum + ms, 0)
  const watchedMs = watched.reduce((sum, ms) => sum + ms, 0)
  const digits = Math.max(0, Math.floor(Math.log10(Math.max(1, watchedMs / 1_000))) - 2)
  const fraction = watchedMs === 0 ? 1 : Math.max(0, 1 - totalDownMs / watchedMs)
  return { days, downMs: totalDownMs, watchedMs, percent: Math.floor(fraction * 100 * 10 ** digits) / 10 ** digits }
}
