/** `skein queue jobs` and `schedules`. */
import {
  bullmqSummaryOf,
  describeSuspension,
  type JobQueue,
  type JobState,
  type JobStatus,
  type StoredSchedule,
} from '../../client/index.ts'
import { text } from '../../platform/base/index.ts'
import { durationText } from '../duration.ts'
import { usage } from '../exit.ts'
import { option, type OptionSpecs, type Parsed } from '../options.ts'
import type { Output } from '../output.ts'
import { inOneLine } from '../printable.ts'
import { table, type Column } from '../table.ts'
import { jobJson } from './queue-failure.ts'

const STATES: readonly JobState[] = ['active', 'waiting', 'delayed', 'dead', 'done']
const DEFAULT_LIMIT = 100
const MAX_CELL_LENGTH = 60

export const LISTING_OPTIONS: OptionSpecs = {
  state: option('STATE', `only the jobs in this state: ${STATES.join(', ')} (default: all, in that order)`),
  limit: option('N', `maximum number of jobs; 0 lists all (default ${DEFAULT_LIMIT})`),
}

const JOBS: readonly Column[] = [
  { title: 'JOB', leaveOut: 0 },
  { title: 'STATE', leaveOut: 0 },
  { title: 'ATTEMPTS', leaveOut: 3, right: true },
  { title: 'TIME', leaveOut: 2 },
  { title: 'VALUE', leaveOut: 1 },
  { title: 'ERROR', leaveOut: 2 },
]
export const SCHEDULES: readonly Column[] = [
  { title: 'SCHEDULE', leaveOut: 0 },
  { title: 'WHEN', leaveOut: 0 },
  { title: 'LAST', leaveOut: 2 },
  { title: 'NEXT', leaveOut: 1 },
]

export const timeOf = (ms: number): string => new Date(ms).toISOString()

export async function listJobs(queue: JobQueue<Uint8Array>, parsed: Parsed, output: Output): Promise<void> {
  const given = parsed.text('state')
  const state = STATES.find((candidate) => candidate === given)
  if (given !== state) usage(`--state must be one of ${STATES.join(', ')}, not ${JSON.stringify(given)}`)
  const limit = (parsed.number('limit', 0, 1_000_000_000) ?? DEFAULT_LIMIT) || Infinity
  const rows: (readonly string[])[] = []
  let count = 0
  for await (const job of queue.list({ ...(state && { state }), limit: limit + 1 })) {
    if (++count > limit) break
    if (output.json) output.object(jobJson(job))
    else rows.push(jobCells(job))
  }
  if (output.json) return
  const hasRuns = rows.some((row) => row.at(-1) !== '')
  const columns = hasRuns ? [...JOBS, { title: 'STEPS', leaveOut: 1 }] : JOBS
  printRows(
    output,
    columns,
    rows.map((row) => row.slice(0, columns.length)),
    `there are no ${state === undefined ? '' : `${state} `}jobs`,
  )
  if (count > limit) output.progress(`there are more than ${limit} jobs: list all with --limit 0`)
}

function jobCells(job: JobStatus<Uint8Array>): readonly string[] {
  const value = job.value === undefined ? '' : (bullmqSummaryOf(job.value) ?? text(job.value))
  const error = job.state === 'done' ? '' : (job.error ?? '')
  const ms = stateTimeOf(job)
  const steps = job.state === 'delayed' && job.run !== undefined ? describeSuspension(job.run) : ''
  return [
    job.id,
    job.state,
    String(job.attempts),
    ms === undefined ? '' : timeOf(ms),
    cut(value),
    cut(error),
    cut(steps),
  ]
}

function stateTimeOf(job: JobStatus<Uint8Array>): number | undefined {
  if (job.state === 'delayed') return job.atMs
  if (job.state === 'done') return job.doneMs
  return job.state === 'dead' ? job.failure?.failedMs : job.pushedMs
}

/** Does not split a surrogate pair. */
export const cut = (cell: string): string =>
  cell.length <= MAX_CELL_LENGTH ? cell : `${cell.slice(0, MAX_CELL_LENGTH - 1).replace(/[\uD800-\uDBFF]$/, '')}…`

export async function listSchedules(queue: JobQueue<Uint8Array>, output: Output): Promise<void> {
  const rows: (readonly string[])[] = []
  for await (const schedule of queue.schedules.list()) {
    if (output.json) output.object(scheduleJson(schedule))
    else rows.push(scheduleCells(schedule))
  }
  if (!output.json) printRows(output, SCHEDULES, rows, 'there are no schedules')
}

export const scheduleJson = (stored: StoredSchedule<Uint8Array>): object => ({ ...stored, value: text(stored.value) })

export function scheduleCells(stored: StoredSchedule<Uint8Array>): readonly string[] {
  const { name, schedule, lastMs, nextMs, skippedTicks } = stored
  const when =
    'everyMs' in schedule ? `every ${durationText(schedule.everyMs)}` : `${schedule.cron} (${schedule.zone ?? 'UTC'})`
  const skipped = skippedTicks === undefined ? '' : ` (${skippedTicks} skipped)`
  return [name, when, lastMs === undefined ? 'never' : timeOf(lastMs), timeOf(nextMs) + skipped]
}

function printRows(
  output: Output,
  columns: readonly Column[],
  rows: readonly (readonly string[])[],
  none: string,
): void {
  if (rows.length === 0) return output.progress(none)
  const cells = rows.map((row) => ({ cells: row.map((cell) => ({ text: inOneLine(cell) })) }))
  for (const line of table(output, columns, cells)) output.print(line)
}
