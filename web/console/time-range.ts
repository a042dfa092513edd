/** The overview's time ranges, and the axis that shows one. */
import type { StepRange } from '../../src/ops/health/index.ts'
import type { HistoryRecord, Range } from './history-reader.ts'
import { MAX_POINTS } from './metric-charts.ts'

const MINUTE_MS = 60_000
const HOUR_MS = 60 * MINUTE_MS
const DAY_MS = 24 * HOUR_MS

/** The last hour, or the lifetime of a younger cluster. */
export const AUTO: Range = { name: 'Auto', lengthMs: HOUR_MS, stepMs: 5_000 }
export const RANGES: readonly Range[] = [
  AUTO,
  { name: '10 min', lengthMs: 10 * MINUTE_MS, stepMs: 5_000 },
  { name: '1 h', lengthMs: HOUR_MS, stepMs: 5_000 },
  { name: '1 d', lengthMs: DAY_MS, stepMs: MINUTE_MS },
  { name: '7 d', lengthMs: 7 * DAY_MS, stepMs: HOUR_MS },
  { name: '90 d', lengthMs: 90 * DAY_MS, stepMs: HOUR_MS },
]

/** Both ends are multiples of a point's width, so that past points keep their values as time passes. */
export function axisOf({ eventHistory, range, responses }: HistoryRecord): StepRange {
  const { stepMs } = range
  // Servers drop old events sooner than old metrics.
  const beginsMs = responses.map(({ from = 0, columns }) => {
    const first = columns?.ranMs?.findIndex((value) => value !== null) ?? -1
    return first < 0 ? Infinity : (from + first) * stepMs
  })
  const ageMs = eventHistory.toMs - Math.min(eventHistory.events[0]?.atMs ?? eventHistory.toMs, ...beginsMs)
  const lengthMs = range === AUTO ? Math.min(range.lengthMs, Math.max(MINUTE_MS, ageMs + stepMs)) : range.lengthMs
  const pointMs = Math.ceil(lengthMs / stepMs / MAX_POINTS) * stepMs
  const toMs = (Math.floor(eventHistory.toMs / pointMs) + 1) * pointMs
  return { fromMs: toMs - Math.ceil(lengthMs / pointMs) * pointMs, toMs, stepMs }
}
