/** Finds the intervals that no server's event history covers. They count as neither uptime nor downtime. */
import type { ClusterHistory } from './event-history.ts'
import type { IncidentReport } from './incidents.ts'

export type Interval = { readonly fromMs: number; readonly toMs: number }

export function unrecordedIn({ fromMs, toMs }: ClusterHistory, { runs, outages }: IncidentReport): readonly Interval[] {
  // An interval is covered if any server was running, or if it belongs to a recorded outage, even one with all servers
  // down.
  const known = [...runs, ...outages].toSorted((one, other) => one.fromMs - other.fromMs)
  const found: Interval[] = []
  let knownMs = fromMs
  for (const one of known) {
    if (one.fromMs >= toMs) break
    if (one.fromMs > knownMs) found.push({ fromMs: knownMs, toMs: one.fromMs })
    knownMs = Math.max(knownMs, one.toMs ?? toMs)
  }
  return knownMs < toMs ? [...found, { fromMs: knownMs, toMs }] : found
}
