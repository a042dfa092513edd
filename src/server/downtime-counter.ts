/**
 * Computes each space's daily write downtime from the replicated event history. It uses the same analysis as the
 * incident list, so the two agree, and any server can report on any space.
 */
import { type ClusterHistory, incidentReportOf } from '../ops/health/index.ts'
import type { Server } from '../cluster/spaces/index.ts'

const COUNT_MS = 60_000
/** Delay before an outage is counted, because restarted servers report their events late. */
const SETTLED_MS = 60_000

export function startDowntimeCounter({
  tasks,
  dailyDowntime,
  jobCounts,
  historyView,
  hasPartialView,
}: Pick<Server, 'tasks' | 'dailyDowntime' | 'jobCounts' | 'historyView' | 'hasPartialView'>): void {
  /** Cursor into the event history, up to which all outages have been counted. */
  let countedCursor: string | undefined
  tasks.begin({
    name: 'count-outages',
    everyMs: COUNT_MS,
    step(ended) {
      const { mark: newestCursor, nowMs, ...view } = historyView()
      if (newestCursor !== countedCursor) jobCounts.keepOnly(new Set(view.spaces.keys()))
      if (newestCursor !== countedCursor && !hasPartialView() && dailyDowntime.isReady())
        countedCursor = countOutages({ ...view, fromMs: 0, toMs: nowMs }, dailyDowntime) ? newestCursor : undefined
      return ended()
    },
  })
}

/**
 * Adds outages that ended at least `SETTLED_MS` ago to the daily downtime totals. Returns false if newer ones remain to
 * be counted.
 */
function countOutages(eventHistory: ClusterHistory, dailyDowntime: Server['dailyDowntime']): boolean {
  const { outages, leaderships } = incidentReportOf(eventHistory)
  dailyDowntime.keepOnly(new Set(eventHistory.spaces.keys()))
  const untrackedSinceMs = new Map(
    Array.from(eventHistory.spaces.keys()).flatMap((space) =>
      dailyDowntime.has(space) ? [] : [[space, eventHistory.toMs] as const],
    ),
  )
  if (untrackedSinceMs.size > 0)
    for (const { spaces, fromMs } of leaderships)
      for (const space of spaces) if ((untrackedSinceMs.get(space) ?? 0) > fromMs) untrackedSinceMs.set(space, fromMs)
  for (const [space, sinceMs] of untrackedSinceMs) dailyDowntime.begin(space, sinceMs)
  const settledMs = eventHistory.toMs - SETTLED_MS
  const gaps = outages.flatMap((outage) => outage.gaps).toSorted((a, b) => (a.toMs ?? 0) - (b.toMs ?? 0))
  for (const { spaces, fromMs, toMs = Infinity } of gaps)
    if (toMs <= settledMs) for (const space of spaces) dailyDowntime.add(space, fromMs, toMs)
  return gaps.every(({ toMs = 0 }) => toMs <= settledMs)
}
