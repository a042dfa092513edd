/** Builds a simulated run's incident timeline, as the web console shows it, from the servers' own event histories. */
import { mergeHistories, incidentReportOf, type Incident } from '../ops/health/index.ts'
import type { EventHistoryResponse } from '../protocol/wire/index.ts'
import type { SimServer } from './sim-server.ts'
import { EPOCH_MS } from './sim/clock.ts'

/**
 * Returns the run's incidents newest first, in simulated time. Sends no requests, so the simulation's trace is
 * unaffected.
 */
export function eventHistoryOf(servers: readonly SimServer[], nowMs: number): readonly Incident[] {
  const answers = servers.flatMap(
    ({ name, running, removed }): readonly [string, EventHistoryResponse | undefined][] => {
      if (removed) return []
      const known = running?.historyView()
      return [[name, known && { ...known, name, spaces: Object.fromEntries(known.spaces) }]]
    },
  )
  const { incidents } = incidentReportOf(mergeHistories(new Map(answers), nowMs))
  return incidents.map(({ atMs, toMs, text, isOutage }) => ({
    atMs: atMs - EPOCH_MS,
    toMs: toMs && toMs - EPOCH_MS,
    text,
    isOutage,
  }))
}
