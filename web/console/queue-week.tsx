/** Charts a queue's completed and failed jobs per hour over the last week. */
import type { JSX } from 'preact'
import { useMemo } from 'preact/hooks'
import type { EventHistoryResponse } from '../../src/protocol/wire/index.ts'
import { usePage } from './page.tsx'
import { usePolledRequest } from './poll.ts'
import { createHistoryReader } from './history-reader.ts'
import { Timeline } from './strip/timeline.tsx'
import { count } from './units.ts'

const HOUR_MS = 3_600_000
const HOURS = 168
const EVERY_MS = 60_000
const [BAR, HIGH, LOW] = [2, 14, 7]

/** One value for each hour of the last week. Null if it is not recorded. */
type Hours = readonly (number | null)[]
export type WeekOfQueue = { readonly done: Hours; readonly failed: Hours; readonly fromMs: number }

/** Returns last week's job counts by queue name for the current space. Undefined until a server responds. */
export function useWeeks(): ReadonlyMap<string, WeekOfQueue> | undefined {
  const { cluster, logins, route } = usePage()
  const reader = useMemo(() => createHistoryReader(cluster), [cluster])
  const { value } = usePolledRequest(async () => reader.readSection('queues'), [logins], { everyMs: EVERY_MS })
  return useMemo(() => value && weeksOf(value, route.space), [value, route.space])
}

/** Each server counts jobs only while it leads the space, so the servers' counts are summed. */
function weeksOf(answers: readonly EventHistoryResponse[], space: string): ReadonlyMap<string, WeekOfQueue> {
  const first = Math.floor(Math.max(0, ...answers.map(({ nowMs }) => nowMs)) / HOUR_MS) - HOURS + 1
  const weeks = new Map<
    string,
    { readonly done: (number | null)[]; readonly failed: (number | null)[]; readonly fromMs: number }
  >()
  const nothing = (): (number | null)[] => Array.from({ length: HOURS }, () => null)
  for (const { queue, from, ...told } of answers.flatMap(({ queues = [] }) =>
    queues.filter((one) => one.space === space),
  )) {
    const week = weeks.get(queue) ?? { done: nothing(), failed: nothing(), fromMs: first * HOUR_MS }
    weeks.set(queue, week)
    for (const kind of ['done', 'failed'] as const)
      for (const [i, value] of told[kind].entries()) {
        const at = from + i - first
        if (value !== null && at >= 0 && at < HOURS) week[kind][at] = (week[kind][at] ?? 0) + value
      }
  }
  return weeks
}

const sumOf = (hours: Hours): number => hours.reduce<number>((sum, value) => sum + (value ?? 0), 0)

/** Draws completed jobs upwards and failed jobs downwards, so the chart does not rely on colour. */
export function Week({ week: { done, failed } }: { readonly week: WeekOfQueue }): JSX.Element {
  const most = Math.max(1, ...done.map((value) => value ?? 0), ...failed.map((value) => value ?? 0))
  const [all, bad] = [sumOf(done), sumOf(failed)]
  return (
    <span class="week">
      <small>
        {count(all, 'job')} done{bad > 0 && `, ${bad.toLocaleString('en-US')} failed`}
      </small>
      <svg viewBox={`0 0 ${HOURS * BAR} ${HIGH + LOW}`} preserveAspectRatio="none" aria-hidden="true">
        {done.map((value, i) => {
          const down = failed[i] ?? 0
          // A non-zero count is at least one unit high, to stay visible.
          const [up, under] = [
            value === 0 ? 0 : Math.max(1, ((value ?? 0) / most) * HIGH),
            down === 0 ? 0 : Math.max(1, (down / most) * LOW),
          ]
          return value === null ? null : (
            <g key={i}>
              <rect class="well" x={i * BAR} y={HIGH - up} width={BAR} height={up} />
              {under > 0 && <rect class="outage" x={i * BAR} y={HIGH} width={BAR} height={under} />}
            </g>
          )
        })}
      </svg>
    </span>
  )
}

/** The full-size chart of a queue's week, with a time axis. */
export function WholeWeek({ week: { done, failed, fromMs } }: { readonly week: WeekOfQueue }): JSX.Element {
  const axis = { fromMs, toMs: fromMs + HOURS * HOUR_MS }
  const write = (value: number): string => value.toLocaleString('en-US')
  return (
    <section class="lately">
      <h2>Jobs in each hour</h2>
      <Timeline
        axis={axis}
        nowMs={axis.toMs}
        unknown={done.flatMap((value, i) =>
          value === null ? [{ fromMs: fromMs + i * HOUR_MS, toMs: fromMs + (i + 1) * HOUR_MS }] : [],
        )}
        plots={[
          { title: 'Done', values: done, write },
          { title: 'Failed for good', values: failed, write },
        ]}
      />
    </section>
  )
}
