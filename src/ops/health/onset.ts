/** Finds when each problem that `skein doctor` reports began, from the servers' event history and past metrics. */
import type { EventHistoryResponse, HistoryMetric } from '../../protocol/wire/index.ts'
import type { Finding } from './findings.ts'
import type { ClusterHistory } from './event-history.ts'
import type { IncidentReport } from './incidents.ts'

export type KnownHistory = {
  readonly eventHistory: ClusterHistory
  readonly incidents: IncidentReport
  /** Each server's event history response, which includes its metrics at one-minute resolution. */
  readonly answers: readonly EventHistoryResponse[]
  /** Returns the size of a server's disk in bytes. */
  readonly diskBytesOf: (server: string) => number | undefined
}

type SinceOf = (finding: Finding, known: KnownHistory) => number | undefined

/** When dating a problem's start, recurrences less than this far apart count as one continuous problem. */
const PAUSE_MS = 3_600_000
const SLOW_MS = 100
const LOW_DISK = 0.1

/** When the server went down. */
const absence: SinceOf = ({ server }, { incidents }) =>
  incidents.away.findLast((one) => one.server === server && one.toMs === undefined)?.fromMs

/** When the ongoing write outage began: of the space that the finding names, or else of any space. */
const outage: SinceOf = ({ what }, { incidents }) =>
  incidents.outages.find(
    ({ spaces, toMs }) =>
      toMs === undefined && (!/\bspace\b/i.test(what) || spaces.some((name) => what.split(/[^\w-]+/).includes(name))),
  )?.fromMs

/**
 * Returns when the finding's server lost its connection to the finding's `peer`, or to its last peer if none is named.
 */
const disconnection: SinceOf = ({ server, peer }, { eventHistory }) => {
  const about = eventHistory.events.filter(
    (event) => event.by === server && (event.type === 'away' || event.type === 'back'),
  )
  const last = new Map(about.flatMap((event) => ('server' in event ? [[event.server, event] as const] : [])))
  const lost = Array.from(last.values()).flatMap((event) =>
    event.type === 'away' && (peer === undefined || event.server === peer) ? [event.sinceMs] : [],
  )
  return lost.length === 0 ? undefined : Math.max(...lost)
}

/** Returns a function that finds since when a server's metric `name` has kept meeting the condition `isBad`. */
function metricOnset(name: HistoryMetric, isBad: (value: number, diskBytes: number) => boolean): SinceOf {
  return ({ server }, { answers, diskBytesOf }) => {
    const answer = answers.find((one) => one.name === server)
    const { from = 0, stepMs = 1, columns, nowMs = 0 } = answer ?? {}
    const diskBytes = diskBytesOf(server ?? '') ?? 0
    let sinceMs: number | undefined
    for (const [i, value] of (columns?.[name] ?? []).toReversed().entries()) {
      const atMs = (from + (columns?.[name]?.length ?? 0) - 1 - i) * stepMs
      if ((sinceMs ?? nowMs) - atMs > PAUSE_MS + stepMs) break
      if (value !== null && isBad(value, diskBytes)) sinceMs = atMs
    }
    return sinceMs
  }
}

const SINCE: Readonly<Record<string, SinceOf>> = {
  'server-down': absence,
  'server-paused': absence,
  'server-busy': absence,
  'not-reachable-from-here': absence,
  'no-leader': outage,
  'too-few-store': outage,
  unreachable: outage,
  alarm: outage,
  'space-without-leader': outage,
  'space-not-stored': outage,
  'files-without-quorum': outage,
  'cut-off': disconnection,
  'peer-unreachable': disconnection,
  'slow-disk': metricOnset('syncMs', (value) => value > SLOW_MS),
  'slow-loop': metricOnset('lateMs', (value) => value > SLOW_MS),
  'disk-full': metricOnset('freeBytes', (value, diskBytes) => value < diskBytes * LOW_DISK),
  'disk-nearly-full': metricOnset('freeBytes', (value, diskBytes) => value < diskBytes * LOW_DISK),
}

/** Sets `sinceMs` on each finding whose start the history shows. */
export function withSince(findings: readonly Finding[], known: KnownHistory): readonly Finding[] {
  return findings.map((finding) => {
    const sinceMs = finding.sinceMs ?? SINCE[finding.code]?.(finding, known)
    return sinceMs === undefined ? finding : { ...finding, sinceMs }
  })
}
