/** Charts a queue's finished jobs and failed attempts: the last hour by the minute, or the last week by the hour. */
import type { JSX } from 'preact'
import { useMemo, useState } from 'preact/hooks'
import type { EventHistoryResponse, JobSeries, QueueHistory } from '../../src/protocol/wire/index.ts'
import { Segmented } from './controls.tsx'
import { usePage } from './page.tsx'
import { usePolledRequest } from './poll.ts'
import { createHistoryReader } from './history-reader.ts'
import { Timeline } from './strip/timeline.tsx'
import { compact, count } from './units.ts'

type Period = {
  readonly name: string
  readonly unit: string
  readonly stepMs: number
  readonly steps: number
  readonly of: (queue: QueueHistory) => JobSeries | undefined
}
const HOUR: Period = { name: 'Last hour', unit: 'minute', stepMs: 60_000, steps: 60, of: ({ minutes }) => minutes }
const WEEK: Period = { name: 'Last week', unit: 'hour', stepMs: 3_600_000, steps: 168, of: (queue) => queue }
const EVERY_MS = 15_000

/** The servers' job counts for the queues of the current space. */
export type Activity = { readonly nowMs: number; readonly queues: readonly QueueHistory[] }

/** Undefined until a server responds. */
export function useActivity(): Activity | undefined {
  const { cluster, logins, route } = usePage()
  const reader = useMemo(() => createHistoryReader(cluster), [cluster])
  const { value } = usePolledRequest(async () => reader.readSection('queues'), [logins], { everyMs: EVERY_MS })
  return useMemo(() => (value?.length ? activityIn(value, route.space) : undefined), [value, route.space])
}

const activityIn = (responses: readonly EventHistoryResponse[], space: string): Activity => ({
  nowMs: Math.max(...responses.map(({ nowMs }) => nowMs)),
  queues: responses.flatMap(({ queues = [] }) => queues.filter((one) => one.space === space)),
})

/** Each server counts jobs only while it leads the space, so the servers' counts are summed. */
function seriesOf({ nowMs, queues }: Activity, name: string, { stepMs, steps, of }: Period): Required<JobSeries> {
  const from = Math.floor(nowMs / stepMs) - steps + 1
  const counted = queues.flatMap((one) => (one.queue === name ? (of(one) ?? []) : []))
  const column = (kind: Exclude<keyof JobSeries, 'from'>): JobSeries['done'] =>
    Array.from({ length: steps }, (_, i) => {
      const counts = counted.flatMap((one) => one[kind]?.[from + i - one.from] ?? [])
      return counts.length === 0 ? null : sumOf(counts)
    })
  return { from, done: column('done'), failed: column('failed'), failedAttempts: column('failedAttempts') }
}

const sumOf = (counts: JobSeries['done']): number => counts.reduce<number>((sum, value) => sum + (value ?? 0), 0)
const write = (value: number): string => value.toLocaleString('en-US')

function totalsOf({ done, failed, failedAttempts = [] }: JobSeries): string {
  if (done.every((value) => value === null)) return 'no jobs recorded'
  const [attempts, dead] = [sumOf(failedAttempts), sumOf(failed)]
  return [
    `${write(sumOf(done))} completed`,
    attempts > 0 && count(attempts, 'failed attempt'),
    dead > 0 && `${write(dead)} dead-lettered`,
  ]
    .filter(Boolean)
    .join(', ')
}

type Props = { readonly activity: Activity; readonly name: string }

const [UP, DOWN] = [14, 7]

/** The last hour in a table cell. Dead-lettered jobs point downwards, so the chart does not rely on colour. */
export function Sparkline({ activity, name }: Props): JSX.Element {
  const series = seriesOf(activity, name, HOUR)
  const most = Math.max(1, ...[...series.done, ...series.failed].map((value) => value ?? 0))
  // A count above zero is at least one unit high, to stay visible.
  const bars = (counts: JobSeries['done'], height: number): string =>
    counts
      .map((value, i) =>
        value ? `M${i} ${UP}v${Math.sign(height) * Math.max(1, (value / most) * Math.abs(height))}h.7V${UP}Z` : '',
      )
      .join('')
  return (
    <span class="sparkline">
      <svg viewBox={`0 0 ${HOUR.steps} ${UP + DOWN}`} preserveAspectRatio="none" aria-hidden="true">
        <path
          class="unknown"
          d={series.done.map((value, i) => (value === null ? '' : `M${i} ${UP}h1v.6h-1Z`)).join('')}
        />
        <path class="well" d={bars(series.done, -UP)} />
        <path class="outage" d={bars(series.failed, DOWN)} />
      </svg>
      <small>{totalsOf(series)}</small>
    </span>
  )
}

/** A bar chart draws nothing for zero, so the steps without a count are shaded. */
function unrecorded({ from, done }: JobSeries, { stepMs }: Period): readonly { fromMs: number; toMs: number }[] {
  const gaps: { fromMs: number; toMs: number }[] = []
  for (const [i, value] of done.entries()) {
    if (value !== null) continue
    const fromMs = done[i - 1] === null ? (gaps.pop()?.fromMs ?? 0) : (from + i) * stepMs
    gaps.push({ fromMs, toMs: (from + i + 1) * stepMs })
  }
  return gaps
}

export function ActivityChart({ activity, name }: Props): JSX.Element {
  const [period, setPeriod] = useState(HOUR)
  const series = seriesOf(activity, name, period)
  const axis = { fromMs: series.from * period.stepMs, toMs: (series.from + period.steps) * period.stepMs }
  return (
    <section class="card">
      <div class="head">
        <h2>Activity</h2>
        <Segmented label="Time range" options={[HOUR, WEEK]} chosen={period} onChoose={setPeriod} />
      </div>
      <Timeline
        axis={axis}
        unknown={unrecorded(series, period)}
        nowMs={activity.nowMs}
        charts={[
          {
            title: `Jobs per ${period.unit}`,
            unit: totalsOf(series),
            scale: 'count',
            writeTick: compact,
            isBars: true,
            series: [
              { title: 'Completed', values: series.done, write, colour: 'blue' },
              { title: 'Failed attempts', values: series.failedAttempts, write, colour: 'amber' },
              { title: 'Dead-lettered', values: series.failed, write, colour: 'red' },
            ],
          },
        ]}
      />
    </section>
  )
}
