/** Finds the intervals that no server's event history covers. They count as neither uptime nor downtime. */
import type { ClusterHistory } from './event-history.ts'
import type { IncidentReport } from './incidents.ts'

export type Interval = { readonly fromMs: number; readonly toMs: number }

export function unrecordedIn(
  { fromMs, toMs }: ClusterHistory,
  { incarnations, outages }: IncidentReport,
): readonly Interval[] {
  // An interval is covered if any server was running, or if it belongs to a recorded outage, even one with all servers
  // down.
  const recorded = [...incarnations, ...outages].toSorted((a, b) => a.fromMs - b.fromMs)
  const gaps: Interval[] = []
  let recordedUntilMs = fromMs
  for (const interval of recorded) {
    if (interval.fromMs >= toMs) break
    if (interval.fromMs > recordedUntilMs) gaps.push({ fromMs: recordedUntilMs, toMs: interval.fromMs })
    recordedUntilMs = Math.max(recordedUntilMs, interval.toMs ?? toMs)
  }
  return recordedUntilMs < toMs ? [...gaps, { fromMs: recordedUntilMs, toMs }] : gaps
}
