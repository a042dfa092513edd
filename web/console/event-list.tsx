/** The totals and incidents of a time range, newest first. Outages are numbered as in the charts. */
import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import {
  formatList,
  type ClusterHistory,
  series,
  type IncidentReport,
  type Incident,
} from '../../src/ops/health/index.ts'
import type { HistoryMetric } from '../../src/protocol/wire/index.ts'
import { Badge } from './controls.tsx'
import { usePage } from './page.tsx'
import { Paginated } from './paginated.tsx'
import { escapeText } from './escape.ts'
import type { HistoryRecord } from './history-reader.ts'
import { formatTimeOn } from './strip/axis.ts'
import { isNumbered } from './timeline-data.ts'
import { count, formatLatency } from './units.ts'

/** The number of incidents shown initially. */
const FIRST = 4

type Props = { readonly eventHistory: ClusterHistory; readonly incidents: IncidentReport }

export function EventList({ eventHistory, incidents: { incidents: report } }: Props): JSX.Element {
  const [isWhole, setWhole] = useState(false)
  const outages = report.filter(isNumbered)
  const shown = isWhole ? report : mostImportant(report)
  if (report.length === 0 && eventHistory.silent.length > 0) return <p class="dim">No incident is recorded.</p>
  if (report.length === 0) return <p class="dim">No server was down, and every space accepted writes throughout.</p>
  return (
    <>
      <Paginated items={shown}>
        {(some) => (
          <ol class="told">
            {some.map((one) => (
              <li key={`${one.atMs} ${one.text}`}>
                <time>{formatTimeOn(eventHistory, one.atMs)}</time>
                {isNumbered(one) && <Badge tone="bad">Outage {outages.length - outages.indexOf(one)}</Badge>}
                {one.stalls !== undefined && <Badge tone="warn">{count(one.stalls, 'stall')}</Badge>}
                {one.toMs === undefined && <Badge tone="neutral">ongoing</Badge>}
                <p>{escapeText(one.text)}</p>
              </li>
            ))}
          </ol>
        )}
      </Paginated>
      {shown.length < report.length && (
        <button type="button" class="more" onClick={() => setWhole(true)}>
          Show all {count(report.length, 'incident')}
        </button>
      )}
    </>
  )
}

/** Picks the newest `FIRST` incidents, preferring ongoing ones and then outages, and keeps their order. */
function mostImportant(report: readonly Incident[]): readonly Incident[] {
  const rank = ({ toMs, isOutage }: Incident): number => (toMs === undefined ? 2 : 0) + Number(isOutage)
  const chosen = new Set(report.toSorted((one, other) => rank(other) - rank(one)).slice(0, FIRST))
  return report.filter((one) => chosen.has(one))
}

type NotesProps = {
  readonly record: HistoryRecord
  /** The start of the recorded history, if it is within the range. */
  readonly beginMs: number | undefined
}

/** Notes on the history: where it starts, and which servers did not contribute. */
export function Notes({ record, beginMs }: NotesProps): JSX.Element {
  const { eventHistory, responses } = record
  const { silent, servers } = eventHistory
  const witnesses = servers.filter((name) => !silent.includes(name))
  const { large } = usePage().cluster
  const notes = [
    large !== undefined && `The metrics cover ${responses.length} of ${large.servers} servers.`,
    beginMs !== undefined && `The history begins at ${formatTimeOn(eventHistory, beginMs)}.`,
    silent.length > 0 &&
      `${who(silent, 'has', 'have')} sent no history, so this is what ${who(witnesses, 'knows', 'know')}.`,
  ].filter((note) => note !== false)
  return <small class="notes">{escapeText(notes.join(' '))}</small>
}

/** The requests of the whole range. */
export function Totals({
  record: { eventHistory, responses, range },
}: {
  readonly record: HistoryRecord
}): JSX.Element {
  const whole = { fromMs: eventHistory.fromMs, toMs: eventHistory.toMs + range.stepMs, stepMs: range.stepMs }
  const all = (metric: HistoryMetric): number => series(responses, whole, metric, 1)[0] ?? 0
  const totals = {
    Writes: all('writes').toLocaleString('en-US'),
    Reads: all('reads').toLocaleString('en-US'),
    'Failed requests': all('failed').toLocaleString('en-US'),
    'Maximum latency': formatLatency(Math.max(all('writeLongestMs'), all('readLongestMs'))),
  }
  return (
    <>
      <h2>In this range</h2>
      <dl class="totals">
        {Object.entries(totals).map(([name, value]) => (
          <div key={name}>
            <dt>{name}</dt>
            <dd>{value}</dd>
          </div>
        ))}
      </dl>
    </>
  )
}

const who = (names: readonly string[], one: string, many: string): string =>
  `${formatList(names)} ${names.length === 1 ? one : many}`
