/** Reads the state of one queue, and describes its workers. */
import { formatDuration } from '../../src/ops/health/index.ts'
import {
  type AdminClient,
  type CallOptions,
  codecs,
  type FlowStatus,
  flowStatus,
  type IdleWorker,
  type JobClaim,
  type JobCounts,
  type JobQueue,
  listClaims,
  type QueueSettings,
  type WaitReason,
  waitReason,
} from '../../src/client/index.ts'
import { escapeText } from './escape.ts'
import { READ_MS } from './stale-reads.ts'

/** Workers are listed only up to this many active jobs. */
const MAX_ACTIVE_JOBS = 1_000
const MAX_LISTED_WORKERS = 5

/** The text of a queue's badge. */
export const REASON_TITLES: Readonly<Record<WaitReason, string>> = {
  paused: 'Paused',
  'no-worker': 'No worker',
  concurrency: 'Limited',
  rate: 'Limited',
  'group-limit': 'Limited',
  'group-retry': 'Waiting for a retry',
}

export const toneOf = (reason: WaitReason): 'info' | 'warn' => (REASON_TITLES[reason] === 'Limited' ? 'info' : 'warn')

export type QueueFacts = {
  readonly name: string
  readonly counts: JobCounts
  readonly isPaused: boolean
  readonly keepsCompleted: boolean
  readonly settings: QueueSettings
  readonly flow: FlowStatus
  /** Why the waiting jobs do not start, unless the workers are merely busy. */
  readonly reason: WaitReason | undefined
  readonly oldestMs: number | undefined
  /** Jobs being processed. Empty if there are more than `MAX_ACTIVE_JOBS`. */
  readonly active: readonly JobClaim[]
  /** Idle workers. Empty if there are more than `MAX_ACTIVE_JOBS` active jobs. */
  readonly idle: readonly IdleWorker[]
}

export async function readQueue(client: AdminClient, name: string, signal: AbortSignal): Promise<QueueFacts> {
  const options = { timeoutMs: READ_MS, signal }
  const queue = client.queue(name, codecs.bytes)
  const [counts, settings] = await Promise.all([queue.counts(options), queue.settings(options)])
  const { paused, keepDone } = settings
  const [oldestMs, active, idle, flow, dueMs] = await Promise.all([
    counts.waiting > 0 ? queue.waitingSince(options) : undefined,
    counts.active > 0 && counts.active <= MAX_ACTIVE_JOBS ? listClaims(client, name, options) : [],
    counts.active <= MAX_ACTIVE_JOBS ? queue.idle(options) : [],
    flowStatus(client, name, Date.now(), options),
    counts.delayed > 0 && counts.waiting + counts.active === 0 ? firstDueMs(queue, options) : undefined,
  ])
  // A due job counts as delayed until a worker asks for jobs.
  const isOverdue = idle.length === 0 && dueMs !== undefined && dueMs < Date.now()
  const reason = waitReason(counts, settings, flow, idle.length) ?? (isOverdue ? 'no-worker' : undefined)
  return {
    name,
    counts,
    isPaused: paused,
    keepsCompleted: keepDone !== undefined,
    settings,
    flow,
    reason,
    oldestMs,
    active,
    idle,
  }
}

async function firstDueMs(
  queue: Pick<JobQueue<Uint8Array>, 'list'>,
  options: CallOptions,
): Promise<number | undefined> {
  for await (const { atMs } of queue.list({ ...options, state: 'delayed', limit: 1 })) return atMs
  return undefined
}

export function ageOf(sinceMs: number | undefined): string {
  return sinceMs === undefined ? '' : formatDuration(Math.max(0, Date.now() - sinceMs))
}

export function nameOf({ worker, lease }: IdleWorker): string {
  return worker === undefined ? `lease ${lease.toString(16)}` : escapeText(worker)
}

export function workersOf({ active, idle }: QueueFacts): string {
  const jobs = new Map<string, number>()
  for (const job of active) jobs.set(nameOf(job), (jobs.get(nameOf(job)) ?? 0) + 1)
  for (const worker of idle) jobs.set(nameOf(worker), jobs.get(nameOf(worker)) ?? 0)
  const namedOf = (name: string, many: number): string =>
    many === 1 ? name : many === 0 ? `${name} (idle)` : `${name} (${many} jobs)`
  const named = [...jobs].slice(0, MAX_LISTED_WORKERS).map(([name, many]) => namedOf(name, many))
  return jobs.size > MAX_LISTED_WORKERS
    ? `${named.join(', ')} and ${jobs.size - MAX_LISTED_WORKERS} more`
    : named.join(', ')
}
