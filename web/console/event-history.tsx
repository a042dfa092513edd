/** The cluster's recent event history, as text and as a timeline. */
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
import { FIRST_LINES, MORE_LINES, namesIn, plotsOf } from './metric-plots.ts'
import { buildTimeline } from './timeline-data.ts'
import { usePolledRequest } from './poll.ts'
import { uptimesWith } from './recent-outages.ts'
import { createHistoryReader, type HistoryRecord, type Range } from './history-reader.ts'
import { Timeline, type TimelineLabels } from './strip/timeline.tsx'
import { Notes, EventList } from './event-list.tsx'

const MINUTE_MS = 60_000
const HOUR_MS = 60 * MINUTE_MS
const DAY_MS = 24 * HOUR_MS
const RANGES = [
  { name: '10 minutes', lengthMs: 10 * MINUTE_MS, stepMs: 5_000 },
  { name: 'Hour', lengthMs: HOUR_MS, stepMs: 5_000 },
  { name: 'Day', lengthMs: DAY_MS, stepMs: MINUTE_MS },
  { name: 'Week', lengthMs: 7 * DAY_MS, stepMs: HOUR_MS },
  { name: '90 days', lengthMs: 90 * DAY_MS, stepMs: HOUR_MS },
] as const satisfies readonly Range[]

const WORDS: TimelineLabels = { leads: `leads ${HOME}`, outage: 'outage', outages: 'no writes' }
const EVERY_MS = 5_000
const DAYS_MS = 60_000

export type LoadedHistory = { readonly record: HistoryRecord; readonly story: IncidentReport }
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
  readonly cuts: ShardSplits
}

export function useEventHistory(): EventHistoryState {
  const { cluster, logins, spaces } = usePage()
  const last = useRef<HistoryRecord | undefined>(undefined)
  const [chosen, setRange] = useState<Range>()
  const range = chosen ?? RANGES[isYoung(last.current) ? 0 : 1]
  const [isAll, setAll] = useState(false)
  const reader = useMemo(() => createHistoryReader(cluster), [cluster])
  const { value } = usePolledRequest(
    async () => reader.read(range, [...new Set([...SLOW_WRITE_METRICS, ...namesIn(linesOf(isAll))])]),
    [logins, range, isAll],
    {
      everyMs: EVERY_MS,
    },
  )
  const { value: days } = usePolledRequest(async () => reader.readSection('days'), [logins], { everyMs: DAYS_MS })
  // Keep showing the previous data while the next range loads.
  last.current = value ?? last.current
  const record = last.current
  const known = useMemo(() => record && { record, story: buildIncidents(record) }, [record])
  const hasParts = spaces.some(({ part }) => part !== undefined)
  const { value: told } = usePolledRequest(
    async () => (hasParts ? reader.readSection('parts') : []),
    [logins, hasParts],
    {
      everyMs: DAYS_MS,
    },
  )
  const cuts = useMemo(() => describeSplits(told ?? []), [told])
  // Memoised on the outages, because computing uptimes is slow with a thousand spaces.
  const outages = known?.story.outages.map(({ fromMs, toMs }) => `${fromMs}-${toMs}`).join()
  const uptimes = useMemo(() => days && uptimesWith(days, known?.story), [days, outages])
  return { range, setRange, isAll, setAll, known, uptimes, cuts }
}

/** True for a cluster with less than 10 minutes of history, whose one-hour chart would be nearly empty. */
function isYoung(record: HistoryRecord | undefined): boolean {
  const [first] = record?.past.events ?? []
  return first !== undefined && record !== undefined && record.past.toMs - first.atMs < RANGES[0].lengthMs
}

function buildIncidents({ past, answers, range }: HistoryRecord): IncidentReport {
  const story = incidentReportOf(past)
  return { ...story, told: incidentsWithSlowWrites(story, past, answers, range.stepMs) }
}

const linesOf = (isAll: boolean): typeof FIRST_LINES => (isAll ? [...FIRST_LINES, ...MORE_LINES] : FIRST_LINES)

type Props = EventHistoryState & {
  /** Servers too old to record event history. */
  readonly tooOld: readonly string[]
}

export function EventHistory(props: Props): JSX.Element {
  const { range, setRange, known } = props
  return (
    <section class="lately">
      <div class="head">
        <h2>What happened</h2>
        <div class="formats" role="group" aria-label="How far back">
          {RANGES.map((one) => (
            <button key={one.name} type="button" aria-pressed={one === range} onClick={() => setRange(one)}>
              {one.name}
            </button>
          ))}
        </div>
      </div>
      {known === undefined ? <p class="dim">Loading the event history…</p> : <HistoryDetails {...props} {...known} />}
    </section>
  )
}

function HistoryDetails({ record, story, tooOld, isAll, setAll }: Props & LoadedHistory): JSX.Element {
  const { past, answers, range } = record
  /** If set, only this server's metrics are plotted. */
  const [server, setServer] = useState<string>()
  const { outages, unknown, lanes, others } = buildTimeline(past, story, HOME)
  const [first] = unknown
  const { stepMs } = range
  const toMs = (Math.floor(past.toMs / stepMs) + 1) * stepMs
  const axis = { fromMs: toMs - range.lengthMs, toMs }
  const own = server === undefined ? answers : answers.filter(({ name }) => name === server)
  const plots = plotsOf(linesOf(isAll), own, { ...axis, stepMs })
  return (
    <>
      <Notes
        record={record}
        story={story}
        tooOld={tooOld}
        beginMs={first?.fromMs === past.fromMs ? first.toMs : undefined}
      />
      <EventList past={past} story={story} />
      <Timeline
        axis={axis}
        nowMs={past.toMs}
        plots={plots}
        lanes={lanes}
        others={others}
        outages={outages}
        unknown={unknown}
        words={WORDS}
        server={server}
        onServer={(name) => setServer(name === server ? undefined : name)}
      >
        <button type="button" class="quiet" aria-expanded={isAll} onClick={() => setAll(!isAll)}>
          {isAll ? 'Fewer metrics' : 'More metrics'}
        </button>
      </Timeline>
    </>
  )
}
