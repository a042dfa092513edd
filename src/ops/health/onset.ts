/** Finds when each problem that `skein doctor` reports began, from the servers' event history and past metrics. */
import type { EventHistoryResponse, HistoryMetric } from '../../protocol/wire/index.ts'
import type { Finding } from './findings.ts'
import type { ClusterHistory } from './event-history.ts'
import type { IncidentReport } from './incidents.ts'

export type OnsetSources = {
  readonly eventHistory: ClusterHistory
  readonly incidents: IncidentReport
  /** Each server's event history response, which includes its metrics at one-minute resolution. */
  readonly responses: readonly EventHistoryResponse[]
  /** Returns the size of a server's disk in bytes. */
  readonly diskBytesOf: (server: string) => number | undefined
}

type OnsetFinder = (finding: Finding, sources: OnsetSources) => number | undefined

/** When dating a problem's start, recurrences less than this far apart count as one continuous problem. */
const PAUSE_MS = 3_600_000
const SLOW_MS = 100
const LOW_DISK = 0.1

/** When the server went down. */
const absence: OnsetFinder = ({ server }, { incidents }) =>
  incidents.downtimes.findLast((candidate) => candidate.server === server && candidate.toMs === undefined)?.fromMs

/** When the ongoing write outage began: of the space that the finding names, or else of any space. */
const outage: OnsetFinder = ({ what }, { incidents }) =>
  incidents.outages.find(
    ({ spaces, toMs }) =>
      toMs === undefined && (!/\bspace\b/i.test(what) || spaces.some((name) => what.split(/[^\w-]+/).includes(name))),
  )?.fromMs

/**
 * Returns when the finding's server lost its connection to the finding's `peer`, or to its last peer if none is named.
 */
const disconnection: OnsetFinder = ({ server, peer }, { eventHistory }) => {
  const peerEvents = eventHistory.events.filter(
    (event) => event.by === server && (event.type === 'away' || event.type === 'back'),
  )
  const last = new Map(peerEvents.flatMap((event) => ('server' in event ? [[event.server, event] as const] : [])))
  const disconnectTimes = Array.from(last.values()).flatMap((event) =>
    event.type === 'away' && (peer === undefined || event.server === peer) ? [event.sinceMs] : [],
  )
  return disconnectTimes.length === 0 ? undefined : Math.max(...disconnectTimes)
}

/** Returns a function that finds since when a server's metric `name` has kept meeting the condition `isBad`. */
function metricOnset(name: HistoryMetric, isBad: (value: number, diskBytes: number) => boolean): OnsetFinder {
  return ({ server }, { responses, diskBytesOf }) => {
    const response = responses.find((candidate) => candidate.name === server)
    const { from = 0, stepMs = 1, columns, nowMs = 0 } = response ?? {}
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

const SINCE: Readonly<Record<string, OnsetFinder>> = {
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
export function withSince(findings: readonly Finding[], sources: OnsetSources): readonly Finding[] {
  return findings.map((finding) => {
    const sinceMs = finding.sinceMs ?? SINCE[finding.code]?.(finding, sources)
    return sinceMs === undefined ? finding : { ...finding, sinceMs }
  })
}
