/** Deduplication ids. Each is held by one job, until that finishes or for a TTL. */
import type { DeduplicationOptions } from 'bullmq'
import { deleteJob, loadJob, makeDelayed, type Job, type StoredJob } from './job-store.ts'
import type { QueueKeys } from './keys.ts'
import { withNumbers } from './numbers.ts'
import type { JobRecord } from './record.ts'
import type { Transaction } from './transaction.ts'

export type Successor = { readonly id: string; readonly record: JobRecord }

type Holder = {
  readonly jobId: string
  /** In cluster time. */
  readonly untilMs?: number | undefined
  /** With `keepLastIfActive`, the job to add when the holder finishes. */
  readonly successor?: Successor | undefined
}

const MIN_LEASE_SECONDS = 64

/** The id's holder. One without a TTL is void once its job is gone, because Skein's tools remove jobs too. */
export async function holderOf(tx: Transaction, queue: QueueKeys, id: string): Promise<Holder | undefined> {
  const holder = await tx.get<Holder>(queue.own('deduplication', id))
  if (holder === undefined) return undefined
  if (holder.untilMs !== undefined) return holder.untilMs > tx.session.clusterMs() ? holder : undefined
  return (await loadJob(tx, queue, holder.jobId)) && holder
}

export function putHolder(tx: Transaction, queue: QueueKeys, id: string, holder: Holder): void {
  const { untilMs } = holder
  const seconds = untilMs === undefined ? undefined : (untilMs - tx.session.clusterMs()) / 1_000 + MIN_LEASE_SECONDS
  // The lease only collects the garbage. Powers of two let the keys share a few leases.
  tx.put(queue.own('deduplication', id), holder, seconds && 2 ** Math.ceil(Math.log2(Math.max(seconds, 1))))
}

/** Resolves with the id of the job that stands for this one, or with undefined if it is to be added. */
export async function deduplicate(
  tx: Transaction,
  job: Job,
  options: DeduplicationOptions,
): Promise<string | undefined> {
  const { queue, record } = job
  const { id, ttl, extend, replace, reschedule, keepLastIfActive } = withNumbers(options, ['ttl'])
  const untilMs = ttl && ttl > 0 && !keepLastIfActive ? tx.session.clusterMs() + ttl : undefined
  const holder = await holderOf(tx, queue, id)
  if (holder === undefined) {
    putHolder(tx, queue, id, { jobId: job.id, untilMs })
    return undefined
  }
  const renewed = extend && untilMs !== undefined ? { ...holder, untilMs } : holder
  const current = replace || reschedule || keepLastIfActive ? await loadJob(tx, queue, holder.jobId) : undefined
  if (replace && current?.state === 'delayed') {
    dropReplaced(tx, current)
    tx.emit(queue, { event: 'deduplicated', jobId: job.id, deduplicationId: id, deduplicatedJobId: current.id })
    putHolder(tx, queue, id, { ...renewed, jobId: job.id })
    return undefined
  }
  const isSuccessor = keepLastIfActive === true && current?.state === 'active'
  // As on Redis, a replacement that comes too late has no event.
  if (replace && !isSuccessor) return holder.jobId
  if (isSuccessor) putHolder(tx, queue, id, { jobId: holder.jobId, successor: { id: job.id, record } })
  else if (renewed !== holder) putHolder(tx, queue, id, renewed)
  if (reschedule && current?.state === 'delayed') await makeDelayed(tx, current, record.delay ?? 0, record.timestamp)
  tx.emit(queue, { event: 'deduplicated', jobId: holder.jobId, deduplicationId: id, deduplicatedJobId: job.id })
  return holder.jobId
}

function dropReplaced(tx: Transaction, job: StoredJob): void {
  deleteJob(tx, job)
  tx.emit(job.queue, { event: 'removed', jobId: job.id, prev: 'delayed' })
}

/** Frees the id of a job that has finished or is removed. A TTL outlasts a finished job. Resolves with its successor. */
export async function releaseDeduplication(
  tx: Transaction,
  { queue, id, record: { deduplicationId } }: Job,
  cause: 'finished' | 'removed',
): Promise<Successor | undefined> {
  if (deduplicationId === undefined) return undefined
  const key = queue.own('deduplication', deduplicationId)
  const holder = await tx.get<Holder>(key)
  if (holder?.jobId !== id || (cause === 'finished' && holder.untilMs !== undefined)) return undefined
  tx.delete(key)
  return holder.successor
}

/** Frees an id, if `jobId` is not given or holds it. Resolves with the number of freed ids. */
export async function removeHolder(tx: Transaction, queue: QueueKeys, id: string, jobId?: string): Promise<number> {
  const holder = await holderOf(tx, queue, id)
  if (holder === undefined || (jobId !== undefined && holder.jobId !== jobId)) return 0
  tx.delete(queue.own('deduplication', id))
  return 1
}
