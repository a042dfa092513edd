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
  days,
  jobs,
  remembered,
  hasPartialView,
}: Pick<Server, 'tasks' | 'days' | 'jobs' | 'remembered' | 'hasPartialView'>): void {
  /** Cursor into the event history, up to which all outages have been counted. */
  let mark: string | undefined
  tasks.begin({
    name: 'count-outages',
    everyMs: COUNT_MS,
    step(ended) {
      const { mark: newest, nowMs, ...known } = remembered()
      if (newest !== mark) jobs.keepOnly(new Set(known.spaces.keys()))
      if (newest !== mark && !hasPartialView() && days.isReady())
        mark = count({ ...known, fromMs: 0, toMs: nowMs }, days) ? newest : undefined
      return ended()
    },
  })
}

/**
 * Adds outages that ended at least `SETTLED_MS` ago to the daily downtime totals. Returns false if newer ones remain to
 * be counted.
 */
function count(eventHistory: ClusterHistory, days: Server['days']): boolean {
  const { outages, leaderships: reigns } = incidentReportOf(eventHistory)
  days.keepOnly(new Set(eventHistory.spaces.keys()))
  const fresh = new Map(
    Array.from(eventHistory.spaces.keys()).flatMap((space) =>
      days.has(space) ? [] : [[space, eventHistory.toMs] as const],
    ),
  )
  if (fresh.size > 0)
    for (const { spaces, fromMs } of reigns)
      for (const space of spaces) if ((fresh.get(space) ?? 0) > fromMs) fresh.set(space, fromMs)
  for (const [space, sinceMs] of fresh) days.begin(space, sinceMs)
  const settledMs = eventHistory.toMs - SETTLED_MS
  const gaps = outages.flatMap((outage) => outage.gaps).toSorted((one, other) => (one.toMs ?? 0) - (other.toMs ?? 0))
  for (const { spaces, fromMs, toMs = Infinity } of gaps)
    if (toMs <= settledMs) for (const space of spaces) days.add(space, fromMs, toMs)
  return gaps.every(({ toMs = 0 }) => toMs <= settledMs)
}
