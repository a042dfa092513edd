/** Adds recent outages to the servers' daily downtime totals. */
import { type IncidentReport, type Uptime, uptimes } from '../../src/ops/health/index.ts'
import type { DaysOfSpace, EventHistoryResponse } from '../../src/protocol/wire/index.ts'

const DAY_MS = 86_400_000

/**
 * Returns uptime by space name. Servers count an outage only minutes after it ends. Until then it is taken from the
 * incident list, so that no space shows 100 % next to its own outage.
 */
export function uptimesWith(
  responses: readonly EventHistoryResponse[],
  incidents: IncidentReport | undefined,
): ReadonlyMap<string, Uptime> {
  return uptimes(
    responses.map((response) => {
      const { days, nowMs } = response
      if (days === undefined || incidents === undefined) return response
      const today = Math.floor(nowMs / DAY_MS)
      const lost = new Map<number, number>()
      for (const { spaces, fromMs, toMs = nowMs } of incidents.outages.flatMap(({ gaps }) => gaps))
        for (const space of spaces)
          lost.set(space, (lost.get(space) ?? 0) + Math.max(0, toMs - Math.max(fromMs, today * DAY_MS)))
      const whole = Object.entries(days).map(([number, report]): [string, DaysOfSpace] => {
        const downMs = Math.max(report.downMs[today] ?? 0, lost.get(Number(number)) ?? 0)
        return [number, downMs === 0 ? report : { ...report, downMs: { ...report.downMs, [today]: downMs } }]
      })
      return { ...response, days: Object.fromEntries(whole) }
    }),
  )
}
