/** The list of events, newest first. Outages are numbered as in the timeline. */
import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import {
  formatList,
  type ClusterHistory,
  series,
  formatDuration,
  type IncidentReport,
  type Incident,
} from '../../src/ops/health/index.ts'
import type { HistoryMetric } from '../../src/protocol/wire/index.ts'
import { Paginated } from './paginated.tsx'
import { escapeText } from './escape.ts'
import type { HistoryRecord } from './history-reader.ts'
import { formatTimeOn } from './strip/axis.ts'
import { count } from './units.ts'

/** The number of events shown initially. */
const FIRST = 6

type Props = { readonly past: ClusterHistory; readonly story: IncidentReport }

export function EventList({ past, story: { told } }: Props): JSX.Element {
  const [isWhole, setWhole] = useState(false)
  const outages = told.filter(({ isOutage }) => isOutage)
  const shown = isWhole ? told : mostImportant(told)
  return (
    <>
      <Paginated items={shown}>
        {(some) => (
          <ol class="told">
            {some.map((one) => (
              <li key={`${one.atMs} ${one.text}`}>
                <time>{formatTimeOn(past, one.atMs)}</time>
                {one.isOutage && <b>{outages.length - outages.indexOf(one)}</b>}
                <span>{escapeText(one.text)}</span>
              </li>
            ))}
          </ol>
        )}
      </Paginated>
      {shown.length < told.length && (
        <button type="button" class="more" onClick={() => setWhole(true)}>
          Show all {count(told.length, 'event')}
        </button>
      )}
    </>
  )
}

/** Picks the newest `FIRST` events, preferring outages, and keeps their order. */
function mostImportant(told: readonly Incident[]): readonly Incident[] {
  const rest = told.filter(({ isOutage }) => !isOutage)
  const chosen = new Set([...told.filter(({ isOutage }) => isOutage), ...rest].slice(0, FIRST))
  return told.filter((one) => chosen.has(one))
}

type NotesProps = {
  readonly record: HistoryRecord
  readonly story: IncidentReport
  /** Servers too old to record event history. */
  readonly tooOld: readonly string[]
  /** The start of the recorded history, if it is within the range. */
  readonly beginMs: number | undefined
}

/** Notes on the history: request totals, where it starts, and which servers did not contribute. */
export function Notes({ record, story, tooOld, beginMs }: NotesProps): JSX.Element {
  const { past } = record
  const { silent, servers } = past
  const [older, away] = [
    silent.filter((name) => tooOld.includes(name)),
    silent.filter((name) => !tooOld.includes(name)),
  ]
  const witnesses = servers.filter((name) => !silent.includes(name))
  const notes = [
    story.told.length === 0 && 'No server was down, and every space accepted writes throughout.',
    summariseRequests(record),
    beginMs !== undefined && `The history begins at ${formatTimeOn(past, beginMs)}.`,
    away.length > 0 &&
      `${who(away, 'has', 'have')} sent no history, so this is what ${who(witnesses, 'knows', 'know')}.`,
    older.length > 0 && `${who(older, 'keeps', 'keep')} no history, because of an older version.`,
  ].filter((note) => note !== false)
  return <>{notes.length > 0 && <p class="dim">{escapeText(notes.join(' '))}</p>}</>
}

/** Summarises the range's reads, writes, failures and maximum latency. */
function summariseRequests({ past, answers, range }: HistoryRecord): string | false {
  const whole = { fromMs: past.fromMs, toMs: past.toMs + range.stepMs, stepMs: range.stepMs }
  const all = (figure: HistoryMetric): number => Math.round(series(answers, whole, figure, 1)[0] ?? 0)
  const [writes, reads, failed] = [all('writes'), all('reads'), all('failed')]
  if (all('ranMs') === 0) return false
  if (writes + reads + failed === 0) return 'There were no reads or writes.'
  const longestMs = Math.max(all('writeLongestMs'), all('readLongestMs'))
  return [
    `${count(writes, 'write')} and ${count(reads, 'read')} were answered.`,
    failed === 0 ? 'None failed.' : `${count(failed, 'call')} failed.`,
    `No request took longer than ${formatDuration(longestMs)}.`,
  ].join(' ')
}

const who = (names: readonly string[], one: string, many: string): string =>
  `${formatList(names)} ${names.length === 1 ? one : many}`
