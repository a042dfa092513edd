/** The cluster's recent metrics and incidents, on one time axis with its servers. */
import type { JSX } from 'preact'
import { useMemo, useRef, useState } from 'preact/hooks'
import {
  SLOW_WRITE_METRICS,
  type IncidentReport,
  incidentReportOf,
  incidentsWithSlowWrites,
  type Uptime,
} from '../../src/ops/health/index.ts'
import { HOME } from './cluster.ts'
import { usePage } from './page.tsx'
import { type ShardSplits, describeSplits } from './shard-splits.ts'
import { Segmented } from './controls.tsx'
import { MAIN_METRICS, mainCharts, MORE_METRICS, moreCharts } from './metric-charts.ts'
import { AUTO, axisOf, RANGES } from './time-range.ts'
import { buildTimeline } from './timeline-data.ts'
import { usePolledRequest } from './poll.ts'
import { uptimesWith } from './recent-outages.ts'
import { createHistoryReader, type HistoryRecord, type Range } from './history-reader.ts'
import { Timeline, type TimelineLabels } from './strip/timeline.tsx'
import { Notes, EventList, Totals } from './event-list.tsx'
import { TIME_ZONE } from './units.ts'

const WORDS: TimelineLabels = { leads: `leader of ${HOME}`, outage: 'outage', outages: 'outage' }
const EVERY_MS = 5_000
const DAYS_MS = 60_000

export type LoadedHistory = { readonly record: HistoryRecord; readonly incidents: IncidentReport }
type EventHistoryState = {
  readonly range: Range
  readonly setRange: (range: Range) => void
  /** Whether all metrics are plotted. */
  readonly isAll: boolean
  readonly setAll: (isAll: boolean) => void
  /** Undefined until a server has responded. */
  readonly known: LoadedHistory | undefined
  /** Write availability of each space over the last 90 days. */
  readonly uptimes: ReadonlyMap<string, Uptime> | undefined
  readonly splits: ShardSplits
  readonly refresh: () => void
}

export function useEventHistory(): EventHistoryState {
  const { cluster, logins, spaces } = usePage()
  const last = useRef<HistoryRecord | undefined>(undefined)
  const [range, setRange] = useState(AUTO)
  const [isAll, setAll] = useState(false)
  const reader = useMemo(() => createHistoryReader(cluster), [cluster])
  const { value, refresh } = usePolledRequest(
    async () =>
      reader.read(range, [...new Set([...SLOW_WRITE_METRICS, ...MAIN_METRICS, ...(isAll ? MORE_METRICS : [])])]),
    [logins, range, isAll],
    {
      everyMs: EVERY_MS,
      // Responses are slow during an outage, when the history matters most.
      times: 3,
    },
  )
  const { value: days } = usePolledRequest(async () => reader.readSection('days'), [logins], { everyMs: DAYS_MS })
  // Keep showing the previous data while the next range loads.
  last.current = value ?? last.current
  const record = last.current
  const known = useMemo(() => record && { record, incidents: buildIncidents(record) }, [record])
  const hasParts = spaces.some(({ shard }) => shard !== undefined)
  const { value: report } = usePolledRequest(
    async () => (hasParts ? reader.readSection('parts') : []),
    [logins, hasParts],
    {
      everyMs: DAYS_MS,
    },
  )
  const splits = useMemo(() => describeSplits(report ?? []), [report])
  // Memoised on the outages, because computing uptimes is slow with a thousand spaces.
  const outages = known?.incidents.outages.map(({ fromMs, toMs }) => `${fromMs}-${toMs}`).join()
  const uptimes = useMemo(() => days && uptimesWith(days, known?.incidents), [days, outages])
  return { range, setRange, isAll, setAll, known, uptimes, splits, refresh }
}

function buildIncidents({ eventHistory, responses, range }: HistoryRecord): IncidentReport {
  const incidents = incidentReportOf(eventHistory)
  return { ...incidents, incidents: incidentsWithSlowWrites(incidents, eventHistory, responses, range.stepMs) }
}

export function EventHistory(props: EventHistoryState): JSX.Element {
  const { range, setRange, known } = props
  const loading = <p class="empty">Loading…</p>
  return (
    <div class="dashboard">
      <section class="card">
        <div class="head">
          <h2>Metrics</h2>
          <small class="grow">Times in {TIME_ZONE}</small>
          <Segmented label="Time range" options={RANGES} chosen={range} onChoose={setRange} />
        </div>
        {known === undefined ? loading : <Metrics {...props} {...known} />}
      </section>
      <section class="card">
        {known !== undefined && <Totals record={known.record} />}
        <h2>Incidents</h2>
        {known === undefined ? (
          loading
        ) : (
          <EventList eventHistory={known.record.eventHistory} incidents={known.incidents} />
        )}
      </section>
    </div>
  )
}

function Metrics({ record, incidents, isAll, setAll }: EventHistoryState & LoadedHistory): JSX.Element {
  const { eventHistory, responses } = record
  /** If set, only this server's metrics are plotted. */
  const [server, setServer] = useState<string>()
  const axis = axisOf(record)
  const timeline = buildTimeline(eventHistory, incidents, HOME)
  const [first] = timeline.unknown
  // Memoised, because the survey re-renders the overview more often than the metrics change.
  const charts = useMemo(() => {
    const own = server === undefined ? responses : responses.filter(({ name }) => name === server)
    const runs = incidents.incarnations.filter((run) => server === undefined || run.server === server)
    return [...mainCharts(own, axis, runs), ...(isAll ? moreCharts(own, axis) : [])]
  }, [record, server, isAll])
  return (
    <>
      <Timeline
        {...timeline}
        unknown={timeline.unknown.filter(({ toMs }) => toMs > axis.fromMs)}
        axis={axis}
        nowMs={eventHistory.toMs}
        charts={charts}
        words={WORDS}
        server={server}
        onServer={(name) => setServer(name === server ? undefined : name)}
      >
        <button type="button" class="quiet" aria-expanded={isAll} onClick={() => setAll(!isAll)}>
          {isAll ? 'Fewer metrics' : 'More metrics'}
        </button>
      </Timeline>
      <Notes record={record} beginMs={first?.fromMs === eventHistory.fromMs ? first.toMs : undefined} />
    </>
  )
}
