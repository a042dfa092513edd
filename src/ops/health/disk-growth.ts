/** Forecasts when each disk will be full, from the last week's trend. */
import type { EventHistoryResponse } from '../../protocol/wire/index.ts'
import { gibibytes, type Finding } from './findings.ts'

const HOUR_MS = 3_600_000
/** The least history of free disk space needed to forecast a full disk: one day is too little. */
const MIN_HOURS = 48
const WEEK_HOURS = 168
/** Warn only about a disk that will be full within this many days, which leaves enough time to get a larger one. */
const SOON_DAYS = 45

export type Growth = { readonly server: string; readonly bytesPerDay: number; readonly fullInDays: number }

/** Returns the servers whose free space is shrinking. The responses must have `freeBytes` in hourly steps. */
export function growthOf(responses: readonly EventHistoryResponse[]): readonly Growth[] {
  return responses.flatMap(({ name, columns, stepMs }): readonly Growth[] => {
    const points = (stepMs === HOUR_MS ? (columns?.freeBytes ?? []) : [])
      .slice(-WEEK_HOURS)
      .flatMap((free, hour) => (free === null ? [] : [{ hour, free }]))
    const [first, last] = [points[0], points.at(-1)]
    if (first === undefined || last === undefined || last.hour - first.hour < MIN_HOURS) return []
    // Fit the trend of free space by least squares, so that a short spike barely changes the forecast.
    const mean = (valueOf: (point: (typeof points)[number]) => number): number =>
      points.reduce((sum, point) => sum + valueOf(point), 0) / points.length
    const [hour, free] = [mean((point) => point.hour), mean((point) => point.free)]
    const slope = mean((point) => (point.hour - hour) * (point.free - free)) / mean((point) => (point.hour - hour) ** 2)
    const bytesPerDay = -slope * 24
    return bytesPerDay <= 0 ? [] : [{ server: name, bytesPerDay, fullInDays: last.free / bytesPerDay }]
  })
}

export function examineGrowth(responses: readonly EventHistoryResponse[]): readonly Finding[] {
  return growthOf(responses)
    .filter(({ fullInDays }) => fullInDays < SOON_DAYS)
    .map(({ server, bytesPerDay, fullInDays }) => {
      const days = Math.floor(fullInDays)
      return {
        code: 'disk-grows',
        severity: 'warning',
        server,
        what: `At this week’s growth rate, the disk of ${server} is full in ${days} ${days === 1 ? 'day' : 'days'}.`,
        evidence: [`usage grows by ${gibibytes(bytesPerDay)} a day`],
        fix: 'Enlarge the disk, or find what is growing: skein space list, skein bucket list.',
      }
    })
}
