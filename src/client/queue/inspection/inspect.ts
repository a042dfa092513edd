/** Queue inspection for operators: counts by state, the workers' claims, and the dead-letter queue. */
import { failure, refuse, SkeinError, text } from '../../../platform/base/index.ts'
import type { Bytes } from '../../base/bytes.ts'
import { type Entry } from '../../keys/entry.ts'
import { refuseIfBullmq } from '../bullmq-queues.ts'
import { commitUnconditionally } from '../../keys/unconditional-txn.ts'
import { expected, type Operation } from '../../keys/transaction.ts'
import type { StoreCalls } from '../../store-calls/store-calls.ts'
import { type CallOptions } from '../../rpc/index.ts'
import type { View } from '../../watches/view-types.ts'
import { readClaim } from '../claims.ts'
import { type JobFailure } from '../job-failure.ts'
import { pushedMs, recordsOf, SETTINGS, type Records } from '../key-layout.ts'
import { firstPackedJobs, heldJobs } from './packed-listing.ts'
import { packedOperation } from '../packed.ts'
import { revisionOf } from '../reused-ids.ts'
import { liveEntries, readSummary, type IndexReader } from './from-index.ts'
import { batchingIn } from '../settings.ts'
import { hasCode, type Session } from '../session.ts'
import { removeDead, revive } from '../state/finished.ts'
import { txnOf } from '../state/transition.ts'
import { readOwned } from '../steps/cleanup.ts'
import { runNamedBy } from '../steps/format.ts'
import { planRewind, type RetryPlan } from '../steps/rewind.ts'
import { checkBoolean } from '../producer/push-options.ts'

/** The number of a queue's jobs in each state. */
export type JobCounts = {
  /** Jobs that are ready to run and unclaimed. */
  readonly waiting: number
  /** Jobs that a worker has claimed. */
  readonly active: number
  /** Jobs scheduled for later, including retries in backoff. */
  readonly delayed: number
  /** Jobs in the dead-letter queue. */
  readonly dead: number
}

/** A worker's claim of a job. */
export type JobClaim = {
  readonly id: string
  readonly lease: bigint
  readonly worker: string | undefined
  readonly sinceMs: number | undefined
  readonly progress: unknown
}

/** Counts a queue's jobs by state, without reading their values. */
export async function countJobs(client: StoreCalls, records: Records, options?: CallOptions): Promise<JobCounts> {
  const summary = await readSummary({ client, records }, options)
  if (summary !== undefined)
    return { waiting: summary.waiting, active: summary.active, delayed: summary.delayed, dead: summary.dead }
  const { jobs, claims, later, dead } = records
  const reads = [countOf(jobs), countOf(claims), countOf(later), countOf(dead)]
  const { counts, waiting, held, delayed: packedLater } = await countWithPacked(client, records, reads, options)
  const [ready = 0, active = 0, delayed = 0, failed = 0] = counts
  return {
    waiting: Math.max(0, ready - active) + waiting,
    active: active + held,
    delayed: delayed + packedLater,
    dead: failed,
  }
}

/** Counts the waiting and the active jobs. */
export async function countReadyJobs(client: StoreCalls, records: Records, options?: CallOptions): Promise<number> {
  const summary = await readSummary({ client, records }, options)
  if (summary !== undefined) return summary.waiting + summary.active
  const count = countOf(records.jobs)
  try {
    const { counts, waiting, held } = await countWithPacked(client, records, [count], options)
    return (counts[0] ?? 0) + waiting + held
  } catch (error) {
    // A producer's role may cover only `jobs/`.
    if (!(error instanceof SkeinError && error.code === 'permission-denied')) throw error
    return (await commitUnconditionally(client, [count], options)).results[0]
  }
}

/** Runs `reads` and, in a queue that was ever packed, counts the packed jobs at the same revision. */
async function countWithPacked(
  client: StoreCalls,
  records: Records,
  reads: readonly Operation<number>[],
  options?: CallOptions,
): Promise<{ readonly counts: readonly number[] } & Readonly<Record<'waiting' | 'held' | 'delayed', number>>> {
  const [set, ...counts] = (await commitUnconditionally(client, [records.all.op.get(SETTINGS), ...reads], options))
    .results
  if (batchingIn(set?.bytes).stored === undefined) return { counts, waiting: 0, held: 0, delayed: 0 }
  const count = packedOperation(records, 'count')
  const [{ waiting, held, delayed = 0 }, ...own] = (await commitUnconditionally(client, [count, ...reads], options))
    .results
  return { counts: own, waiting, held, delayed }
}

function countOf<T>(view: View<T>): Operation<number> {
  const { request, space } = view.op.list()
  return {
    space,
    request: request.type === 'range' ? { type: 'range', range: { ...request.range, countOnly: true } } : request,
    read: (response) => expected(response, 'range').range.count,
  }
}

/** Reads no job, so that a view can poll who works on a queue with large values. */
export async function listClaims(
  client: StoreCalls,
  queue: Bytes,
  options: CallOptions = {},
): Promise<readonly JobClaim[]> {
  const host = { client, records: recordsOf(client, queue) }
  // By id, because a job may be unpacked between the two reads.
  const all = new Map<string, JobClaim>()
  for (const { id, lease, worker, sinceMs } of await heldJobs(host, options))
    all.set(id, { id, lease, worker, sinceMs, progress: undefined })
  for (const { key, bytes, lease } of await liveEntries(host, 'claims', options)) {
    const { worker, sinceMs, progress } = readClaim(text(bytes))
    all.set(key, { id: key, lease, worker, sinceMs, progress })
  }
  return [...all.values()]
}

/**
 * The push time of the oldest waiting job. Without an index, it ignores jobs with a custom id or a priority, whose ids
 * have no timestamp. `nowMs` is the cluster time.
 */
export async function oldestWaiting(
  host: IndexReader,
  nowMs: () => number,
  options: CallOptions = {},
): Promise<number | undefined> {
  const { records } = host
  const summary = await readSummary(host, options)
  if (summary?.waiting === 0) return undefined
  // The servers date a revision within a second.
  if (summary !== undefined) return summary.oldestMs > 0 ? summary.oldestMs : Math.round(nowMs())
  const [ownMs, [packed]] = await Promise.all([oldestUnpacked(records, options), firstPackedJobs(records, 1, options)])
  const times = [ownMs, packed && pushedMs(packed.id)].filter((atMs) => atMs !== undefined)
  return times.length === 0 ? undefined : Math.min(...times)
}

async function oldestUnpacked({ jobs, claims }: Records, options: CallOptions): Promise<number | undefined> {
  const taken = new Set((await claims.scan({ ...options, keysOnly: true }).all()).map(({ key }) => key))
  const range = { from: '0', to: '1', keysOnly: true, limit: taken.size + 1 }
  for (const { key } of await jobs.scan({ ...options, ...range }).all()) {
    const atMs = taken.has(key) ? undefined : pushedMs(key)
    if (atMs !== undefined) return atMs
  }
  return undefined
}

type RetryHost = Pick<Session, 'client' | 'records' | 'warnSparingly'>

/** Requeues a dead job with a fresh attempt count and optionally a new value. Rejects with `not-found` if missing. */
export async function retryDeadJob(
  { client, records, warnSparingly }: RetryHost,
  {
    id,
    value,
    from,
    dryRun,
  }: {
    readonly id: string
    readonly value?: Uint8Array | undefined
    readonly from?: string | undefined
    readonly dryRun?: boolean | undefined
  },
  options?: CallOptions,
): Promise<RetryPlan | undefined> {
  checkBoolean('dryRun', dryRun)
  if (from !== undefined && typeof from !== 'string') refuse('invalid-request', 'from is the name of a step')
  await refuseIfBullmq(records, 'job.retry() or queue.retryJobs()', options)
  const { jobs, later, dead, why } = records
  const { results } = await commitUnconditionally(client, [dead.op.get(id), why.op.get(id)], options)
  const [job, reason] = results
  if (job === undefined) throw missing(id)
  const run = runNamedBy(reason?.bytes)
  const repair = { from, hasNewValue: value !== undefined, isDryRun: dryRun === true }
  const { plan, transactions: rewind } = await planRewind(records, run, repair, options)
  if (repair.isDryRun) return plan
  const { guards, writes: revival } = revive(records, job, metadataIn(reason), value ?? job.bytes)
  for (const writes of [...rewind.slice(0, -1), [...(rewind.at(-1) ?? []), ...revival]]) {
    const outcome = await txnOf(client, { guards, writes })
      .else(revisionOf(jobs, id), revisionOf(later, id))
      .commit(options)
    if (!outcome.succeeded) throw notRequeued(id, ...outcome.results)
  }
  if (run !== undefined && value !== undefined && from === undefined)
    warnSparingly(
      'replay-diverged',
      `a retried job of the queue ${records.name} has a new value, but keeps the steps of its old one: name the first to repeat in from`,
    )
  return undefined
}

function notRequeued(id: string, readyAt: number, delayedAt: number): SkeinError {
  const state = readyAt > 0 ? 'waiting or active' : 'delayed'
  const [cause, hint] =
    readyAt + delayedAt > 0
      ? [`another job with that id is ${state}`, 'Retry it once that job is done, or cancel that job.']
      : ['another client changed it at the same time', 'List the dead jobs again.']
  return new SkeinError({ ...failure('already-exists', `the dead job ${id} was not requeued: ${cause}`), hint })
}

/** Errors after which a bulk action continues with the next dead job. */
export const isErrorOfOneJob = (error: unknown): error is SkeinError =>
  hasCode(error, 'not-found', 'already-exists', 'request-too-large', 'invalid-request')

type Death = { readonly id: string; readonly failure?: Pick<JobFailure, 'failedMs'> }

/** Lists all before the first is retried, or a job that dies again meanwhile could be retried twice. */
export async function idsInOrderOfDeath(jobs: AsyncIterable<Death> | Iterable<Death>): Promise<readonly string[]> {
  const deaths: { readonly id: string; readonly failedMs: number }[] = []
  for await (const job of jobs) deaths.push({ id: job.id, failedMs: job.failure?.failedMs ?? 0 })
  return deaths.toSorted((a, b) => a.failedMs - b.failedMs || (a.id < b.id ? -1 : 1)).map(({ id }) => id)
}

export async function retryDeadJobs(
  host: RetryHost,
  dead: AsyncIterable<Death>,
  options?: CallOptions,
): Promise<Readonly<Record<'retried' | 'left', readonly string[]>>> {
  const [retried, left]: [string[], string[]] = [[], []]
  for (const id of await idsInOrderOfDeath(dead))
    try {
      await retryDeadJob(host, { id }, options)
      retried.push(id)
    } catch (error) {
      if (!isErrorOfOneJob(error)) throw error
      if (error.code !== 'not-found') left.push(id)
    }
  return { retried, left }
}

/** Deletes a dead job. Resolves with false if it does not exist. */
export async function deleteDeadJob(
  client: StoreCalls,
  records: Records,
  id: string,
  options?: CallOptions,
): Promise<boolean> {
  await refuseIfBullmq(records, 'job.remove() or queue.clean()', options)
  const owned = await readOwned({ client, records }, 'why', [id], options)
  return (await commitUnconditionally(client, [removeDead(records, id, owned.get(id))], options)).results[0]
}

/** Damaged metadata must not hide its job, or those after it. */
export function metadataIn<Metadata>(reason: Entry<Metadata> | undefined): Metadata | undefined {
  try {
    return reason?.value
  } catch {
    return undefined
  }
}

function missing(id: string): SkeinError {
  const hint = 'Check the job’s state. A delayed job needs promote, not retry.'
  return new SkeinError({ ...failure('not-found', `there is no dead-lettered job ${id}`), hint })
}
