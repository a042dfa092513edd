/** `skein status --since 1h`: prints the servers' recent event history. */
import type { ClusterState, Incident } from '../../ops/health/index.ts'
import { SLOW_WRITE_METRICS, isWritable, incidentReportOf, incidentsWithSlowWrites } from '../../ops/health/index.ts'
import type { CommandSession } from '../client-session.ts'
import { EXIT } from '../exit.ts'
import { paint, type Output } from '../output.ts'
import { inOneLine } from '../printable.ts'
import { sinceOf } from '../since.ts'
import { surveyCluster } from './survey.ts'
import { fetchHistory } from '../../ops/doctor/index.ts'

const MINUTE_MS = 60_000
const HOUR_MS = 60 * MINUTE_MS
/** How long servers keep their metrics at one-minute resolution. */
const MINUTE_RETENTION_MS = 48 * HOUR_MS

export async function showHistory(
  session: CommandSession,
  output: Output,
  since: string,
  queriesAll = false,
): Promise<number> {
  const from = sinceOf(since)
  const { cluster } = await surveyCluster(session, queriesAll)
  const lengthMs = 'withinMs' in from ? from.withinMs : Math.max(0, Date.now() - from.since.getTime())
  const stepMs = lengthMs > MINUTE_RETENTION_MS ? HOUR_MS : MINUTE_MS
  const metrics = { stepMs, names: SLOW_WRITE_METRICS }
  const { eventHistory, responses } = await fetchHistory(session, cluster.probes, { lengthMs, metrics })
  const incidents = incidentsWithSlowWrites(incidentReportOf(eventHistory), eventHistory, responses, stepMs)
  if (output.json) {
    const { fromMs, toMs, silent } = eventHistory
    output.object({ from: timeOf(fromMs), to: timeOf(toMs), events: incidents.toReversed().map(incidentJson), silent })
  } else {
    const [first] = eventHistory.events
    if (first !== undefined && first.atMs > eventHistory.fromMs)
      output.print(`The history begins at ${secondOf(first.atMs)}.`)
    for (const incident of incidents.toReversed()) output.print(incidentLine(incident, output))
    if (eventHistory.silent.length === eventHistory.servers.length)
      output.print('No server returned its event history.')
    else if (incidents.length === 0 && eventHistory.silent.length > 0) output.print('No incident is recorded.')
    else if (incidents.length === 0) output.print('No server was down, and every space accepted writes throughout.')
    const unreachable = eventHistory.silent
    if (unreachable.length > 0 && unreachable.length < eventHistory.servers.length)
      output.print(`This is what the others know: ${unreachable.join(', ')} did not answer.`)
  }
  return isWritable(cluster) ? EXIT.ok : EXIT.unreachable
}

/** Returns the ongoing incidents: servers that are down, and spaces that reject writes. */
export async function ongoingIncidents(
  session: CommandSession,
  { probes }: ClusterState,
): Promise<readonly Incident[]> {
  const responding = probes.filter(({ status }) => status !== undefined)
  if (responding.length === 0) return []
  const { eventHistory } = await fetchHistory(session, probes, { lengthMs: 0 })
  return incidentReportOf(eventHistory).incidents.filter(({ toMs }) => toMs === undefined)
}

export const secondOf = (ms: number): string => `${timeOf(ms).slice(0, 19)}Z`
const timeOf = (ms: number): string => new Date(ms).toISOString()

export function incidentLine({ atMs, text, isOutage }: Incident, output: Output): string {
  const description = inOneLine(text.replaceAll('\u00a0', ' '))
  return `${secondOf(atMs)}  ${isOutage ? paint(output, 'red', description) : description}`
}

export function incidentJson({ atMs, toMs, text, isOutage, stalls }: Incident): Record<string, unknown> {
  return {
    at: timeOf(atMs),
    ...(toMs !== undefined && { until: timeOf(toMs) }),
    outage: isOutage,
    ...(stalls !== undefined && { stalls }),
    text: text.replaceAll('\u00a0', ' '),
  }
}
