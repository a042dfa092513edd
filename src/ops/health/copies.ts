/**
 * Finds out when nobody could write to an available space. Each of its copies takes writes alone, so that is only while none of them runs
 * on a disk that takes writes.
 */
import type { SpaceRanges } from '../../protocol/wire/index.ts'
import { type Alike, spacesAlike } from './alike.ts'
import type { Gap, Past, Run } from './past.ts'

/** A time in which a copy took writes. From `toMs` to `ranMs` it still ran, but its disk took none. */
type Service = { readonly run: string; readonly fromMs: number; toMs: number; ranMs: number }

export function gapsOfCopies(past: Past, runs: ReadonlyMap<string, Run>): readonly Gap[] {
  const alike = spacesAlike(past.events, past.spaces)
  const served = new Map<Alike, Service[]>()
  const servicesOf = (spaces: SpaceRanges): readonly Service[][] =>
    (alike.get(spaces) ?? []).map((group) => {
      const services = served.get(group) ?? []
      served.set(group, services)
      return services
    })
  // A run's own count says what came after what, because its clock may have been set back.
  for (const event of past.events.toSorted((one, other) => one.number - other.number)) {
    if (event.type !== 'serves' && event.type !== 'leaves' && event.type !== 'stuck') continue
    const { run, atMs } = event
    const endMs = runs.get(run)?.toMs ?? Infinity
    for (const services of servicesOf(event.spaces)) {
      // Only a copy that serves tells that it is stuck. It has done so for as long as is remembered of its run.
      if (event.type === 'stuck' && !services.some((one) => one.run === run))
        services.push({
          run,
          fromMs: Math.min(runs.get(run)?.fromMs ?? atMs, event.sinceMs),
          toMs: endMs,
          ranMs: endMs,
        })
      const last = services.findLast((one) => one.run === run)
      if (last !== undefined) {
        last.toMs = Math.min(last.toMs, event.type === 'stuck' ? Math.max(last.fromMs, event.sinceMs) : atMs)
        if (event.type !== 'stuck') last.ranMs = Math.min(last.ranMs, atMs)
      }
      if (event.type === 'serves') services.push({ run, fromMs: atMs, toMs: endMs, ranMs: endMs })
    }
  }
  return Array.from(served).flatMap(([spaces, services]) => {
    const gaps = gapsBetween(spaces, services)
    if (gaps.length === 0) return gaps
    const servers = past.spaces.get(spaces[0])?.servers ?? []
    const knownMs = Math.max(...servers.map((server) => knownSinceMs(server, services, runs)))
    return gaps.filter(({ fromMs }) => fromMs >= knownMs)
  })
}

/**
 * Returns since when it is known whether a server took writes. Before that it may have had a version that does not tell, or its events are
 * forgotten.
 */
function knownSinceMs(server: string, services: readonly Service[], runs: ReadonlyMap<string, Run>): number {
  const own = [...runs].filter(([, run]) => run.server === server)
  const first = own.findIndex(([name]) => services.some(({ run }) => run === name))
  // It took no writes while it was down.
  return own[first - 1]?.[1].toMs ?? own[first]?.[1].fromMs ?? Infinity
}

function gapsBetween(spaces: Alike, services: readonly Service[]): readonly Gap[] {
  const gaps: Gap[] = []
  const gap = (fromMs: number, toMs: number | undefined): Gap => {
    const hasRun = services.some((one) => one.toMs <= fromMs && one.ranMs > fromMs)
    return { spaces, fromMs, toMs, ...(hasRun && { why: 'disks' }) }
  }
  const [first, ...more] = services.toSorted((one, other) => one.fromMs - other.fromMs)
  let untilMs = first?.toMs ?? Infinity
  for (const { fromMs, toMs } of more) {
    if (fromMs > untilMs) gaps.push(gap(untilMs, fromMs))
    untilMs = Math.max(untilMs, toMs)
  }
  return untilMs === Infinity ? gaps : [...gaps, gap(untilMs, undefined)]
}
