/** Finds the write outages of available spaces: times when no replica was running with a writable disk. */
import type { SpaceRanges } from '../../protocol/wire/index.ts'
import { type SpaceGroup, groupSpaces } from './space-groups.ts'
import { type WriteGap, type ClusterHistory, type Incarnation } from './event-history.ts'

/** An interval in which a replica accepted writes. From `toMs` to `ranMs` it was still up, but could not write. */
type Service = { readonly run: string; readonly fromMs: number; toMs: number; ranMs: number }

export function gapsOfAvailableSpaces(
  eventHistory: ClusterHistory,
  runs: ReadonlyMap<string, Incarnation>,
): readonly WriteGap[] {
  const spaceGroups = groupSpaces(eventHistory.events, eventHistory.spaces)
  const served = new Map<SpaceGroup, Service[]>()
  const servicesOf = (spaces: SpaceRanges): readonly Service[][] =>
    (spaceGroups.get(spaces) ?? []).map((group) => {
      const services = served.get(group) ?? []
      served.set(group, services)
      return services
    })
  // Sort events by sequence number rather than time, because a server's clock may have been set back.
  for (const event of eventHistory.events.toSorted((a, b) => a.number - b.number)) {
    if (event.type !== 'serves' && event.type !== 'leaves' && event.type !== 'stuck') continue
    const { run, atMs } = event
    const endMs = runs.get(run)?.toMs ?? Infinity
    for (const services of servicesOf(event.spaces)) {
      // Only a serving replica logs `leaves` or `stuck` (cannot persist writes), so assume that it served since its
      // process's first known event.
      if (event.type !== 'serves' && !services.some((service) => service.run === run))
        services.push({
          run,
          fromMs: Math.min(runs.get(run)?.fromMs ?? atMs, event.type === 'stuck' ? event.sinceMs : atMs),
          toMs: endMs,
          ranMs: endMs,
        })
      const last = services.findLast((service) => service.run === run)
      if (last !== undefined) {
        last.toMs = Math.min(last.toMs, event.type === 'stuck' ? Math.max(last.fromMs, event.sinceMs) : atMs)
        if (event.type !== 'stuck') last.ranMs = Math.min(last.ranMs, atMs)
      }
      if (event.type === 'serves') services.push({ run, fromMs: atMs, toMs: endMs, ranMs: endMs })
    }
  }
  const firstStarts = firstStartsOf(eventHistory)
  return Array.from(served).flatMap(([spaces, services]) => {
    const gaps = gapsBetween(spaces, services)
    if (gaps.length === 0) return gaps
    const servers = eventHistory.spaces.get(spaces[0])?.servers ?? []
    // A replica may have accepted writes without a record of it, but not before its server existed.
    const unrecorded = servers
      .map((server) => ({
        fromMs: firstStarts.get(server) ?? -Infinity,
        toMs: recordedSinceMs(server, services, runs),
      }))
      .filter(({ fromMs, toMs }) => fromMs < toMs)
    return gaps.filter((gap) =>
      unrecorded.every(({ fromMs, toMs }) => gap.fromMs >= toMs || (gap.toMs ?? Infinity) <= fromMs),
    )
  })
}

/** When the newest member of each name first started, if the event history reaches back to that. */
function firstStartsOf({ events }: ClusterHistory): ReadonlyMap<string, number> {
  const starts = new Map<string, number>()
  for (const { by, run, number, atMs } of events) if (run.endsWith('.1') && number === 1) starts.set(by, atMs)
  return starts
}

/**
 * Returns the time from which the event history shows whether a server served a space. Earlier events are lost or
 * unrecorded.
 */
function recordedSinceMs(server: string, services: readonly Service[], runs: ReadonlyMap<string, Incarnation>): number {
  const serverRuns = [...runs].filter(([, run]) => run.server === server)
  const first = serverRuns.findIndex(([name]) => services.some(({ run }) => run === name))
  // Known time starts when the server's previous process exited: while it was down, it certainly accepted no writes.
  return serverRuns[first - 1]?.[1].toMs ?? serverRuns[first]?.[1].fromMs ?? Infinity
}

function gapsBetween(spaces: SpaceGroup, services: readonly Service[]): readonly WriteGap[] {
  const gaps: WriteGap[] = []
  const gap = (fromMs: number, toMs: number | undefined): WriteGap => {
    const hasRun = services.some((service) => service.toMs <= fromMs && service.ranMs > fromMs)
    return { spaces, fromMs, toMs, ...(hasRun && { why: 'disks' }) }
  }
  const [first, ...more] = services.toSorted((a, b) => a.fromMs - b.fromMs)
  let untilMs = first?.toMs ?? Infinity
  for (const { fromMs, toMs } of more) {
    if (fromMs > untilMs) gaps.push(gap(untilMs, fromMs))
    untilMs = Math.max(untilMs, toMs)
  }
  return untilMs === Infinity ? gaps : [...gaps, gap(untilMs, undefined)]
}
