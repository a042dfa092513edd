/** Moves jobs that are not active: promotion, retries of finished jobs, and changes of delay or priority. */
import type { RetryOptions } from 'bullmq'
import { text } from '../../platform/base/index.ts'
import { checkDelay, checkPriority } from './add.ts'
import { reportRetry } from './flows.ts'
import { liveKeys } from './from-index.ts'
import { skipIfFull } from './full-store.ts'
import { changeEach, changeJob, IN_TRANSIT_MS, loadJob, makeDelayed, makeWaiting, requireJob } from './job-store.ts'
import { rankDelayed, updateJob, type Place, type StoredJob } from './job-store.ts'
import { readTimed, sortable } from './keys.ts'
import { listIds } from './listing.ts'
import type { BoundQueue } from './session.ts'
import type { Transaction } from './transaction.ts'

type FinishedState = 'completed' | 'failed'

/** How many delayed jobs a worker looks at. The servers promote the rest. */
const MAX_PROMOTED = 200
/** It first looks at this many, because usually none is due. */
const FIRST_LOOK = 8

async function promote(tx: Transaction, job: StoredJob, place: Place): Promise<void> {
  await makeWaiting(tx, { ...job, record: { ...job.record, delay: 0 } }, place)
  tx.emit(job.queue, { event: 'waiting', jobId: job.id, prev: 'delayed' })
}

export async function promoteJob(bound: BoundQueue, jobId: string): Promise<void> {
  await changeJob(bound, jobId, async (tx) => {
    const job = await loadJob(tx, bound.queue, jobId)
    if (job?.state !== 'delayed')
      throw bound.session.wording.error('wrongState', { command: 'promote', jobId, state: 'delayed' })
    await promote(tx, job, { priority: job.record.priority })
  })
}

async function firstDelayed(bound: BoundQueue, limit: number): Promise<readonly { id: string; dueOn: number }[]> {
  const { session, queue } = bound
  const prefix = queue.native('due')
  const entries = await liveKeys(bound, 'due', { after: sortable(IN_TRANSIT_MS + 1), limit })
  return entries.map(({ key, value }) => {
    const { id, atMs } = readTimed(text(key).slice(prefix.length))
    // A job that Skein's own API has delayed has no value there.
    return { id, dueOn: Number(text(value)) || atMs - session.skewMs() }
  })
}

/** Promotes the jobs that are due by the application's clock, and resolves with the time of the next one. */
export async function promoteDue(bound: BoundQueue): Promise<number> {
  const { session } = bound
  let delayed = await firstDelayed(bound, FIRST_LOOK)
  // While the clocks differ, the servers' order may not be that of the application's times.
  const mayMissDue = (delayed.at(-1)?.dueOn ?? 0) <= session.nowMs() || session.skewMs() !== 0
  if (delayed.length === FIRST_LOOK && mayMissDue) delayed = await firstDelayed(bound, MAX_PROMOTED)
  const nowMs = session.nowMs()
  const due = delayed.filter(({ dueOn }) => dueOn <= nowMs).toSorted((a, b) => a.dueOn - b.dueOn)
  await changeEach(
    bound,
    due.map(({ id }) => id),
    async (tx, job) => {
      const isDue = job.state === 'delayed' && (job.record.dueOn ?? 0) <= nowMs
      if (isDue) await promote(tx, job, { priority: job.record.priority })
      return isDue
    },
  ).catch(skipIfFull(session, 'leaves the promotion of delayed jobs to the servers'))
  return Math.min(...delayed.map(({ dueOn }) => dueOn).filter((dueOn) => dueOn > nowMs))
}

/** Resolves with whether more may be left. As on Redis, these jobs join the ones without a priority. */
export async function promoteMany(bound: BoundQueue, count: number): Promise<boolean> {
  const ids = await listIds(bound, 'delayed', { limit: count })
  await changeEach(bound, ids, async (tx, job) => {
    if (job.state === 'delayed') await promote(tx, job, {})
    return true
  })
  return ids.length >= count
}

async function requeueFinished(tx: Transaction, job: StoredJob, place: Place): Promise<void> {
  const outcome = job.state === 'failed' ? { failedReason: undefined } : { returnvalue: undefined }
  const record = { ...job.record, ...outcome, finishedOn: undefined, processedOn: undefined }
  await makeWaiting(tx, { ...job, record }, place)
  await reportRetry(tx, job)
  tx.emit(job.queue, { event: 'waiting', jobId: job.id, prev: job.state })
}

export async function retryFinished(
  bound: BoundQueue,
  jobId: string,
  state: FinishedState,
  options: RetryOptions,
): Promise<void> {
  const command = 'reprocessJob'
  await changeJob(bound, jobId, async (tx) => {
    const job = await requireJob(tx, bound.queue, jobId, command)
    if (job.state !== state) throw bound.session.wording.error('wrongState', { command, jobId, state })
    const record = {
      ...job.record,
      ...(options.resetAttemptsMade && { attemptsMade: 0 }),
      ...(options.resetAttemptsStarted && { attemptsStarted: 0 }),
    }
    const { priority, opts } = record
    await requeueFinished(tx, { ...job, record }, { priority, isFront: opts.lifo === true && !priority })
  })
}

/** Retries the jobs that finished until `givenMs` or now, oldest first. As on Redis, they lose their priority. */
export async function retryMany(bound: BoundQueue, state: FinishedState, givenMs: number | undefined): Promise<void> {
  await bound.session.synced()
  const untilMs = givenMs ?? bound.session.nowMs()
  await changeEach(bound, await listIds(bound, state, { untilMs }), async (tx, job) => {
    const isChosen = job.state === state && (job.record.finishedOn ?? 0) <= untilMs
    if (isChosen) await requeueFinished(tx, job, {})
    return isChosen
  })
}

export async function changeDelay(bound: BoundQueue, jobId: string, delayMs: number): Promise<void> {
  const command = 'changeDelay'
  checkDelay(delayMs)
  await changeJob(bound, jobId, async (tx) => {
    const job = await requireJob(tx, bound.queue, jobId, command)
    if (job.state !== 'delayed') throw bound.session.wording.error('wrongState', { command, jobId, state: 'delayed' })
    await makeDelayed(tx, job, Math.max(0, delayMs), bound.session.nowMs())
  })
}

export async function changePriority(bound: BoundQueue, id: string, priority: number, isLifo: boolean): Promise<void> {
  checkPriority(priority)
  await changeJob(bound, id, async (tx) => {
    const found = await requireJob(tx, bound.queue, id, 'changePriority')
    const job = { ...found, record: { ...found.record, priority } }
    if (job.state === 'waiting' || job.state === 'prioritized')
      return makeWaiting(tx, job, { priority, isFront: isLifo })
    updateJob(tx, job, {})
    if (job.state === 'delayed') await rankDelayed(tx, job)
  })
}
