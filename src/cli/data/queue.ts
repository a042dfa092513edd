/** `skein queue`: shows a queue's waiting, active and dead jobs, and retries, deletes, cancels, pauses or limits. */
import { SkeinError, text, utf8 } from '../../platform/base/index.ts'
import type {
  ActiveJob,
  Client,
  DeadJob,
  DelayedJob,
  IdleWorker,
  JobGroup,
  JobQueue,
  RepeatedJob,
} from '../../client/index.ts'
import { codecs, describeFlow, flowStatus, WAIT_REASONS, waitReason } from '../../client/index.ts'
import { EXIT, refuse, usage } from '../exit.ts'
import { commandName } from '../command-name.ts'
import { flag, option, type OptionSpecs, type Parsed } from '../options.ts'
import type { Output } from '../output.ts'
import { inOneLine } from '../printable.ts'
import { table, type Column } from '../table.ts'
import { printLatestFailure, showJob } from './queue-failure.ts'
import { FLOW_OPTIONS, flowChangeOf } from './queue-flow.ts'

export const QUEUE_OPTIONS: OptionSpecs = {
  retry: option('ID', 'requeue a job from the dead-letter queue, or every job with --retry all (default: none)'),
  value: option('TEXT', 'with --retry ID: replace the job’s value (default: unchanged)'),
  forget: option('ID', 'delete a job from the dead-letter queue, or every job with --forget all (default: none)'),
  job: option('ID', 'show a job’s state and last failure, with its stack and cause (default: none)'),
  cancel: option('ID', 'cancel a waiting or delayed job (default: none)'),
  pause: flag('stop delivering jobs; active jobs continue'),
  resume: flag('resume delivering jobs'),
  batched: flag('let jobs without options share keys, for several times the throughput'),
  unbatched: flag('give every job its own keys again'),
  ...FLOW_OPTIONS,
}

const LISTED = 20
/** How long to search the key history for past jobs, to tell an empty queue from a mistyped name. */
const HISTORY_MS = 1_000
/** Errors after which `all` continues with the next job. */
const OF_ONE_JOB: ReadonlySet<string> = new Set(['not-found', 'already-exists', 'request-too-large', 'invalid-request'])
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

const timeOf = (ms: number): string => new Date(ms).toISOString()

export async function queue(client: Client, parsed: Parsed, output: Output): Promise<number> {
  const [name, ...extra] = parsed.positionals
  const retried = parsed.text('retry')
  const forgotten = parsed.text('forget')
  const cancelled = parsed.text('cancel')
  const shown = parsed.text('job')
  const [pauses, resumes] = [parsed.flag('pause'), parsed.flag('resume')]
  const [batches, unbatches] = [parsed.flag('batched'), parsed.flag('unbatched')]
  const flow = flowChangeOf(parsed)
  const actions = [shown, retried, forgotten, cancelled, pauses, resumes, batches, unbatches, flow].filter(
    (given) => given !== undefined && given !== false,
  ).length
  const value = parsed.text('value')
  const isMisplaced = value !== undefined && (retried === undefined || retried === 'all')
  if (extra.length > 0 || isMisplaced || actions > (name === undefined ? 0 : 1))
    usage(
      `usage: ${commandName()} queue [NAME] [--job ID | --retry ID [--value TEXT] | --forget ID | --cancel ID | --pause | --resume | --batched | --unbatched | LIMITS AND DEFAULTS]`,
    )
  if (name === undefined) return list(client, output)
  // It is probably an unset shell variable, unless a program has made such a queue.
  if (name === '' && !(await hasUnnamedQueue(client))) usage('the name of a queue cannot be empty')
  const jobs = client.queue(name, codecs.bytes)
  if (shown !== undefined) return showJob(jobs, shown, output)
  const isOne = cancelled !== undefined || [retried, forgotten].some((id) => id !== undefined && id !== 'all')
  // A queue may be configured before its first job.
  if (!isOne && !batches && flow === undefined) await checkName(client, name, output)
  const changed = value === undefined ? {} : { value: utf8(value) }
  if (retried !== undefined)
    return forEach(jobs, retried, output, 'retried', async (id) => jobs.dead.retry(id, changed))
  if (forgotten !== undefined) return forEach(jobs, forgotten, output, 'forgotten', async (id) => jobs.dead.delete(id))
  if (cancelled !== undefined) return cancel(jobs, cancelled, output)
  if (pauses) await jobs.pause()
  if (resumes) await jobs.resume()
  if (batches || unbatches) await jobs.configure({ batched: batches })
  if (flow !== undefined) await jobs.configure(flow)
  await show(client, name, output)
  return EXIT.ok
}

async function hasUnnamedQueue(client: Client): Promise<boolean> {
  const { waiting, active, delayed, dead } = await client.queue('', codecs.bytes).counts()
  return waiting + active + delayed + dead > 0
}

/**
 * Rejects an unknown queue name. An empty queue may have no keys, so the key history is searched too. If the history is
 * compacted, only warns.
 */
async function checkName(client: Client, name: string, output: Output): Promise<void> {
  const prefix = `${name}/`
  if ((await client.range({ prefix, countOnly: true })).count > 0) return
  const nothing = `no key begins with ${name}/jobs/ or another prefix of the queue`
  const watch = client.watch({ prefix, startRevision: 1, signal: AbortSignal.timeout(HISTORY_MS) })
  try {
    for await (const { events } of watch) if (events.length > 0) return
  } catch (error) {
    if (!(error instanceof SkeinError)) throw error
    if (error.code === 'compacted')
      return output.progress(`${nothing}: either all jobs of the queue ${name} are done, or there is no such queue`)
    if (error.code !== 'cancelled') throw error
  } finally {
    watch.close()
  }
  refuse('not-found', `there is no queue ${name}: ${nothing}`, 'Check the name.')
}

async function cancel(jobs: JobQueue<Uint8Array>, id: string, output: Output): Promise<number> {
  if (!(await jobs.cancel(id)))
    refuse(
      'not-found',
      `cannot cancel: the job ${id} is neither waiting nor delayed`,
      'It is active, completed or dead-lettered.',
    )
  if (output.json) output.object({ cancelled: [id] })
  else output.print('1 job cancelled')
  return EXIT.ok
}

async function list(client: Client, output: Output): Promise<number> {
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

async function forEach(
  jobs: JobQueue<Uint8Array>,
  which: string,
  output: Output,
  done: string,
  act: (id: string) => Promise<unknown>,
): Promise<number> {
  const ids: string[] = []
  const left: { readonly id: string; readonly reason: string }[] = []
  const report = (): void => {
    if (output.json) return output.object({ [done]: ids, ...(left.length > 0 && { left }) })
    output.print(`${ids.length} ${ids.length === 1 ? 'job' : 'jobs'} ${done}`)
    for (const { id, reason } of left) output.print(inOneLine(`left ${id}: ${reason}`))
  }
  if (which !== 'all') {
    if ((await act(which)) === false) return EXIT.notFound
    ids.push(which)
    report()
    return EXIT.ok
  }
  // List all ids first, or a job that dies again meanwhile could be retried twice.
  const listed: string[] = []
  for await (const { id } of jobs.dead.list()) listed.push(id)
  for (const id of listed) {
    try {
      if ((await act(id)) !== false) ids.push(id)
    } catch (error) {
      if (!(error instanceof SkeinError && OF_ONE_JOB.has(error.code))) {
        if (ids.length + left.length > 0) report()
        throw error
      }
      // Another operator has already dealt with a job that is not found.
      if (error.code !== 'not-found') left.push({ id, reason: error.message })
    }
  }
  report()
  return left.length > 0 ? EXIT.refused : EXIT.ok
}

async function show(client: Client, name: string, output: Output): Promise<void> {
  const jobs = client.queue(name, codecs.bytes)
  const counts = await jobs.counts()
  const settings = await jobs.settings()
  const { paused, batched, defaults, concurrency, rate, groups } = settings
  const status = await flowStatus(client, name, Date.now())
  const sinceMs = await jobs.waitingSince()
  const repeated = await jobs.repeated()
  const active = await jobs.active()
  const idle = await jobs.idle()
  const delayed = await jobs.delayed({ limit: LISTED })
  const dead = await deadJobs(jobs, LISTED)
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
      ...(largest.length > 0 && { groupCount: status.groupCount, largestGroups: largest }),
      ...times,
      atWork: shown,
      idle: idlers,
      later: delayed,
      failed: dead,
    })
  }
  const { waiting } = counts
  const oldest = sinceMs === undefined ? '' : ` (the oldest for ${ageOf(sinceMs)})`
  output.print(
    `${waiting} waiting${oldest}, ${counts.active} active, ${counts.delayed} delayed, ${counts.dead} dead-lettered${paused ? '; the queue is paused' : ''}${batched === true ? '; the queue is batched' : ''}`,
  )
  for (const line of describeFlow(settings)) output.print(line)
  if (reason !== undefined && reason !== 'paused' && reason !== 'no-worker')
    output.print(`jobs wait: ${WAIT_REASONS[reason]}`)
  const rowOf = (group: JobGroup): readonly string[] =>
    [group.name, group.waiting, group.active, group.delayed, group.blockedBy ?? ''].map(String)
  print(output, GROUPS, largest.map(rowOf))
  printJobs(output, { active, idle, delayed, repeated, dead })
  printLatestFailure(output, [...delayed, ...dead])
}

type Listings = {
  readonly active: readonly ActiveJob[]
  readonly idle: readonly IdleWorker[]
  readonly delayed: readonly DelayedJob[]
  readonly repeated: readonly RepeatedJob[]
  readonly dead: readonly DeadJob<string>[]
}

function printJobs(output: Output, { active, idle, delayed, repeated, dead }: Listings): void {
  print(
    output,
    ACTIVE,
    active.slice(0, LISTED).map(({ id, worker, lease, sinceMs, progress }) => {
      const since = sinceMs === undefined ? '' : timeOf(sinceMs)
      return [
        id,
        worker ?? `lease ${lease.toString(16)}`,
        since,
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
    delayed.flatMap(({ id, atMs, failure }) => (failure === undefined ? [[id, timeOf(atMs)]] : [])),
  )
  print(
    output,
    RETRYING,
    delayed.flatMap(({ id, atMs, failure }) =>
      failure === undefined ? [] : [[id, String(failure.attempt ?? ''), timeOf(atMs), failure.error]],
    ),
  )
  print(
    output,
    REPEATED,
    repeated.map(({ name, lastMs, nextMs }) => [
      name,
      lastMs === 0 ? 'never' : timeOf(lastMs),
      nextMs === undefined ? '' : timeOf(nextMs),
    ]),
  )
  print(
    output,
    DEAD,
    dead.map(({ id, attempts, failedMs, error }) => [id, String(attempts), timeOf(failedMs), error]),
  )
}

function print(output: Output, columns: readonly Column[], rows: readonly (readonly string[])[]): void {
  if (rows.length === 0) return
  const cells = rows.map((row) => ({ cells: row.map((cell) => ({ text: inOneLine(cell) })) }))
  for (const line of ['', ...table(output, columns, cells)]) output.print(line)
}

async function deadJobs(jobs: JobQueue<Uint8Array>, most: number): Promise<readonly DeadJob<string>[]> {
  const found: DeadJob<string>[] = []
  for await (const job of jobs.dead.list()) if (found.push({ ...job, value: text(job.value) }) === most) break
  return found
}
