/** `skein queue list` and `show`: the state of all queues, and of one. */
import { describeSuspension } from '../../client/index.ts'
import type { Client, IdleWorker, JobClaim, JobGroup, JobStatus, RepeatedJob } from '../../client/index.ts'
import { codecs, describeFlow, flowStatus, listClaims, WAIT_REASONS, waitReason } from '../../client/index.ts'
import { EXIT } from '../exit.ts'
import type { Output } from '../output.ts'
import { inOneLine } from '../printable.ts'
import { table, type Column } from '../table.ts'
import { jobJson, printLatestFailure } from './queue-failure.ts'
import { scheduleCells, scheduleJson, SCHEDULES, timeOf } from './queue-listings.ts'

const LISTED = 20
const ACTIVE: readonly Column[] = [
  { title: 'ACTIVE', leaveOut: 0 },
  { title: 'WORKER', leaveOut: 2 },
  { title: 'SINCE', leaveOut: 1 },
  { title: 'PROGRESS', leaveOut: 1 },
]
const IDLE: readonly Column[] = [{ title: 'IDLE WORKER', leaveOut: 0 }]
const DELAYED: readonly Column[] = [
  { title: 'DELAYED', leaveOut: 0 },
  { title: 'AT', leaveOut: 0 },
]
const SUSPENDED: readonly Column[] = [
  { title: 'SUSPENDED', leaveOut: 0 },
  { title: 'UNTIL', leaveOut: 1 },
  { title: 'STEPS', leaveOut: 0 },
]
const RETRYING: readonly Column[] = [
  { title: 'RETRYING', leaveOut: 0 },
  { title: 'ATTEMPTS', leaveOut: 2, right: true },
  { title: 'AT', leaveOut: 1 },
  { title: 'ERROR', leaveOut: 0 },
]
const DEAD: readonly Column[] = [
  { title: 'DEAD', leaveOut: 0 },
  { title: 'ATTEMPTS', leaveOut: 2, right: true },
  { title: 'LAST', leaveOut: 1 },
  { title: 'ERROR', leaveOut: 0 },
]

const GROUPS: readonly Column[] = [
  { title: 'GROUP', leaveOut: 0 },
  { title: 'WAITING', leaveOut: 0, right: true },
  { title: 'ACTIVE', leaveOut: 1, right: true },
  { title: 'DELAYED', leaveOut: 2, right: true },
  { title: 'BLOCKED BY', leaveOut: 0 },
]
const REPEATED: readonly Column[] = [
  { title: 'REPEATED', leaveOut: 0 },
  { title: 'LAST', leaveOut: 0 },
  { title: 'NEXT', leaveOut: 1 },
]
const QUEUES: readonly Column[] = [
  { title: 'QUEUE', leaveOut: 0 },
  { title: 'WAITING', leaveOut: 0, right: true },
  { title: 'ACTIVE', leaveOut: 3, right: true },
  { title: 'DELAYED', leaveOut: 3, right: true },
  { title: 'DEAD', leaveOut: 2, right: true },
  { title: 'OLDEST', leaveOut: 1 },
  { title: 'PAUSED', leaveOut: 0 },
]

export async function listQueues(client: Client, output: Output): Promise<number> {
  const rows: { cells: { text: string }[] }[] = []
  for (const name of await client.queues()) {
    const jobs = client.queue(name, codecs.bytes)
    const [counts, { paused }, sinceMs] = [await jobs.counts(), await jobs.settings(), await jobs.waitingSince()]
    if (output.json) output.object({ queue: name, ...counts, paused, waitingSinceMs: sinceMs })
    const numbers = [counts.waiting, counts.active, counts.delayed, counts.dead].map(String)
    const cells = [name, ...numbers, sinceMs === undefined ? '' : ageOf(sinceMs), paused ? 'yes' : '']
    rows.push({ cells: cells.map((cell) => ({ text: inOneLine(cell) })) })
  }
  if (output.json) return EXIT.ok
  if (rows.length === 0) output.progress('there is no queue with jobs or workers')
  else for (const line of table(output, QUEUES, rows)) output.print(line)
  return EXIT.ok
}

/** Formats the time since `sinceMs` in the largest unit (s, min, h, days) in which it is at least 2. */
function ageOf(sinceMs: number): string {
  const seconds = Math.max(0, Math.round((Date.now() - sinceMs) / 1_000))
  if (seconds < 120) return `${seconds} s`
  if (seconds < 7_200) return `${Math.floor(seconds / 60)} min`
  return seconds < 172_800 ? `${Math.floor(seconds / 3_600)} h` : `${Math.floor(seconds / 86_400)} days`
}

export async function showQueue(client: Client, name: string, output: Output): Promise<void> {
  const jobs = client.queue(name, codecs.bytes)
  const counts = await jobs.counts()
  const settings = await jobs.settings()
  const { paused, batched, defaults, concurrency, rate, groups, keepDead, keepDone } = settings
  const status = await flowStatus(client, name, Date.now())
  const sinceMs = await jobs.waitingSince()
  const repeated = await jobs.repeated()
  const active = await listClaims(client, name)
  const schedules = await firstOf(jobs.schedules.list(), LISTED)
  const idle = await jobs.idle()
  const delayed = await firstOf(jobs.list({ state: 'delayed', limit: LISTED }), LISTED)
  const dead = await firstOf(jobs.list({ state: 'dead', limit: LISTED }), LISTED)
  const reason = waitReason(counts, settings, status, idle.length)
  const largest = status.groups.slice(0, LISTED)
  if (output.json) {
    const shown = active.map((job) => ({ ...job, lease: job.lease.toString(16) }))
    const idlers = idle.map((one) => ({ ...one, lease: one.lease.toString(16) }))
    const times = { waitingSinceMs: sinceMs, repeated }
    return output.object({
      ...counts,
      paused,
      batched,
      defaults,
      concurrency,
      rate,
      groups,
      keepDead,
      keepDone,
      ...(largest.length > 0 && { groupCount: status.groupCount, largestGroups: largest }),
      ...times,
      ...(schedules.length > 0 && { schedules: schedules.map(scheduleJson) }),
      atWork: shown,
      idle: idlers,
      later: delayed.map(jobJson),
      failed: dead.map((job) => ({ ...jobJson(job), failedMs: job.failure?.failedMs })),
    })
  }
  const { waiting } = counts
  const oldest = sinceMs === undefined ? '' : ` (the oldest for ${ageOf(sinceMs)})`
  output.print(
    `${waiting} waiting${oldest}, ${counts.active} active, ${counts.delayed} delayed, ${counts.dead} dead-lettered${paused ? '; the queue is paused' : ''}${batched === true ? '; the queue is batched' : ''}`,
  )
  for (const line of describeFlow(settings)) output.print(line)
  if (keepDead !== undefined) output.print(`dead jobs are deleted after ${keepDead}`)
  if (keepDone !== undefined) output.print(`completed jobs are retained for ${keepDone}`)
  if (reason !== undefined && reason !== 'paused' && reason !== 'no-worker')
    output.print(`jobs wait: ${WAIT_REASONS[reason]}`)
  const rowOf = (group: JobGroup): readonly string[] =>
    [group.name, group.waiting, group.active, group.delayed, group.blockedBy ?? ''].map(String)
  print(output, GROUPS, largest.map(rowOf))
  print(output, SCHEDULES, schedules.map(scheduleCells))
  printJobs(output, { active, idle, delayed, repeated, dead })
  printLatestFailure(output, [...delayed, ...dead])
}

type JobIn<State> = JobStatus<Uint8Array> & { readonly state: State }

type Listings = {
  readonly active: readonly JobClaim[]
  readonly idle: readonly IdleWorker[]
  readonly delayed: readonly JobIn<'delayed'>[]
  readonly repeated: readonly RepeatedJob[]
  readonly dead: readonly JobIn<'dead'>[]
}

function printJobs(output: Output, { active, idle, delayed, repeated, dead }: Listings): void {
  print(
    output,
    ACTIVE,
    active.slice(0, LISTED).map(({ id, worker, lease, sinceMs, progress }) => {
      return [
        id,
        worker ?? `lease ${lease.toString(16)}`,
        timeOrBlank(sinceMs),
        progress === undefined ? '' : JSON.stringify(progress),
      ]
    }),
  )
  print(
    output,
    IDLE,
    idle.slice(0, LISTED).map(({ worker, lease }) => [worker ?? `lease ${lease.toString(16)}`]),
  )
  print(
    output,
    DELAYED,
    delayed.flatMap(({ id, atMs, failure, run }) => ((failure ?? run) === undefined ? [[id, timeOrBlank(atMs)]] : [])),
  )
  print(
    output,
    SUSPENDED,
    delayed.flatMap(({ id, atMs, run }) =>
      run === undefined ? [] : [[id, timeOrBlank(atMs), describeSuspension(run)]],
    ),
  )
  print(
    output,
    RETRYING,
    delayed.flatMap(({ id, atMs, failure }) =>
      failure === undefined ? [] : [[id, String(failure.attempt ?? ''), timeOrBlank(atMs), failure.error]],
    ),
  )
  print(
    output,
    REPEATED,
    repeated.map(({ name, lastMs, nextMs }) => [name, lastMs === 0 ? 'never' : timeOf(lastMs), timeOrBlank(nextMs)]),
  )
  print(
    output,
    DEAD,
    dead.map(({ id, attempts, failure, error = '' }) => [id, String(attempts), timeOrBlank(failure?.failedMs), error]),
  )
}

const timeOrBlank = (atMs: number | undefined): string => (atMs === undefined ? '' : timeOf(atMs))

function print(output: Output, columns: readonly Column[], rows: readonly (readonly string[])[]): void {
  if (rows.length === 0) return
  const cells = rows.map((row) => ({ cells: row.map((cell) => ({ text: inOneLine(cell) })) }))
  for (const line of ['', ...table(output, columns, cells)]) output.print(line)
}

async function firstOf<T>(items: AsyncIterable<T>, most: number): Promise<readonly T[]> {
  const found: T[] = []
  for await (const item of items) if (found.push(item) === most) break
  return found
}
