/** The overview's row of key figures: servers, failure margin, and recent throughput, latency and errors. */
import type { JSX } from 'preact'
import {
  describeGroup,
  formatSize,
  type Health,
  countServers,
  latencyQuantiles,
  rate,
  series,
} from '../../src/ops/health/index.ts'
import { Age } from './age.tsx'
import { escapeText } from './escape.ts'
import type { HistoryRecord } from './history-reader.ts'
import { backupFigure, type Figure, jobsFigure, type RecentJobs } from './work-figures.ts'
import type { Survey } from './survey.ts'
import { clockTime, count, formatLatency, perSecond } from './units.ts'

const RECENT_MS = 60_000

type Props = {
  readonly survey: Survey
  /** When the survey was made. */
  readonly atMs: number
  readonly record: HistoryRecord | undefined
  readonly jobs: RecentJobs | undefined
}

export function KeyMetrics({ survey, atMs, record, jobs }: Props): JSX.Element {
  const { health, spaces, objects, large, isWhole } = survey
  const { probes } = health.cluster
  const { total, up } = countServers(health.cluster, large)
  const down = total - up
  const dataBytes = spaces.reduce((sum, { sizeBytes = 0 }) => sum + sizeBytes, 0)
  // An empty available space has no size.
  const isMeasured =
    isWhole &&
    objects?.isMeasured !== false &&
    spaces.every(({ kind, sizeBytes }) => kind === 'available' || sizeBytes !== undefined)
  const names = new Set(spaces.map(({ name, shard }) => shard?.of ?? name))
  const ofCluster = (): readonly Figure[] => [
    {
      name: 'Servers',
      value: `${up} of ${total}`,
      note: down === 0 ? 'all up' : `${down} not responding`,
      tone: down > 0 && 'bad',
    },
    isWhole ? marginFigure(health) : { name: 'Failure margin', value: '–', note: '' },
  ]
  const metrics: readonly Figure[] = [
    ...(total === 1 && down === 0 ? [jobsFigure(jobs)] : ofCluster()),
    backupFigure(survey),
    ...trafficMetrics(record).map(({ name, value, note, tone = false }) => ({
      name,
      value,
      tone,
      note: large ? `on ${probes.length} examined servers` : note,
    })),
    {
      name: 'Data',
      value: `${isMeasured ? '' : '≥ '}${formatSize(dataBytes + (objects?.sizeBytes ?? 0))}`,
      note: objects ? `objects: ${formatSize(objects.sizeBytes)}` : `in ${count(names.size, 'space')}`,
    },
  ]
  return (
    <dl class="figures">
      {metrics.map(({ name, value, note, tone }) => (
        <div key={name} class={`card ${tone || ''}`}>
          <dt>{name}</dt>
          <dd>
            <b>{value}</b>
            <small>
              {note}
              {name === 'Servers' && <Age atMs={atMs} />}
            </small>
          </dd>
        </div>
      ))}
    </dl>
  )
}

function marginFigure({ margin: { servers, group, isComplete }, cluster }: Health): Figure {
  const name = 'Failure margin'
  const weakest = escapeText(describeGroup(group).replace(/^the /, ''))
  if (servers < 0 || cluster.leader === undefined)
    return { name, value: 'None', note: `${weakest} is down`, tone: 'bad' }
  if (!isComplete) return { name, value: '–', note: 'not known' }
  return { name, value: count(servers, 'server'), note: weakest, tone: servers === 0 && 'warn' }
}

/** Covers the last minute, rounded to the range's steps. */
function trafficMetrics(record: HistoryRecord | undefined): readonly Figure[] {
  if (record === undefined) return ['Throughput', 'Write p99', 'Errors'].map((name) => ({ name, value: '–', note: '' }))
  const {
    responses,
    eventHistory,
    range: { stepMs },
  } = record
  const lengthMs = Math.max(RECENT_MS, stepMs)
  const nowMs = eventHistory.toMs
  const recent = { fromMs: nowMs - lengthMs, toMs: nowMs + stepMs, stepMs }
  const [writes, reads] = (['writes', 'reads'] as const).map((metric) => rate(responses, recent, metric, 1)[0])
  const [failed] = series(responses, recent, 'failed', 1)
  const latency = latencyQuantiles(responses, recent, 'write', 1)
  const [[p50], [p99]] = [latency(0.5), latency(0.99)]
  const lately =
    stepMs < RECENT_MS ? 'in the last minute' : `since ${clockTime(Math.floor(recent.fromMs / stepMs) * stepMs)}`
  return [
    {
      name: 'Throughput',
      value: writes == null ? '–' : perSecond(writes + (reads ?? 0)),
      note: writes == null ? '' : `${perSecond(writes)} are writes`,
    },
    {
      name: 'Write p99',
      value: p99 == null ? '–' : formatLatency(p99),
      note: p50 == null ? 'no recent writes' : `p50 ${formatLatency(p50)}`,
    },
    { name: 'Errors', value: failed?.toLocaleString('en-US') ?? '–', note: lately, tone: (failed ?? 0) > 0 && 'bad' },
  ]
}
