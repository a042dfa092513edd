/** The ways in which an attempt ends. Each checks the lock, and is fenced on the job's record and claim. */
import { isStoreFull } from '../../platform/base/index.ts'
import { insertJob } from './add.ts'
import { releaseDeduplication } from './deduplication.ts'
import { childKey, hasChild, nameOfParent, reportCompletion, reportFailure } from './flows.ts'
import { skipIfFull } from './full-store.ts'
import { changeInGroup } from './group-commit.ts'
import { changeJob, deleteJob, loadJob, lockOf, makeDelayed, makeFinished, makeParentWait } from './job-store.ts'
import { makeWaiting, requireJob, type StoredJob } from './job-store.ts'
import { parseRecord, type JobRecord, type Lock } from './record.ts'
import { detachFromParent } from './removal.ts'
import type { BoundQueue, Snapshot } from './session.ts'
import { isHolder } from './start-marks.ts'
import type { Claimed, Demand } from './takes.ts'
import { hasCode, type Transaction } from './transaction.ts'

export type Attempt = BoundQueue & {
  readonly id: string
  readonly token: string
  /** Whether to wait out an outage. Otherwise BullMQ's worker would report the outage as the job's failure. */
  readonly persists: () => boolean
}
export type FailureFields = { readonly failedReason?: string | undefined; readonly stacktrace?: string | undefined }
export type Outcome =
  | { readonly state: 'completed'; readonly returnvalue: unknown }
  | { readonly state: 'failed'; readonly failure: FailureFields }

/** With this token, BullMQ skips the check of the lock. */
export const ANY_TOKEN = '0'
const FINISH_COMMAND = 'moveToFinished'
/** A failure must fit into a request beside the largest job, or the job could not fail. */
const MAX_ERROR_LENGTH = 16_384
const MAX_TRACES_LENGTH = 65_536

function checkLock(tx: Transaction, job: StoredJob, token: string, command: string): void {
  const details = { command, jobId: job.id, state: 'active' }
  const lock = lockOf(tx, job)
  if (token !== ANY_TOKEN && (lock === undefined || !isHolder(token, lock)))
    throw tx.session.wording.error(lock === undefined ? 'noLock' : 'foreignLock', details)
  if (job.state !== 'active') throw tx.session.wording.error('wrongState', details)
}

async function endAttempt<T>(
  attempt: Attempt,
  command: string,
  end: (tx: Transaction, job: StoredJob) => Promise<T>,
): Promise<T> {
  const { session, queue, id, persists } = attempt
  const endIn = async (tx: Transaction): Promise<T> => {
    if (tx.isFirst) await session.endOfTurn()
    tx.afterCommit(() => session.unwrittenLocks.delete(queue.native('jobs', id)))
    return end(tx, await requireJob(tx, queue, id, command))
  }
  return changeJob(attempt, id, endIn, { persists, isClaimed: true })
}

const truncated = (error: string): string =>
  error.length > MAX_ERROR_LENGTH ? `${error.slice(0, MAX_ERROR_LENGTH)}…` : error

/** BullMQ passes the stack traces of all attempts as a JSON list, oldest first. */
function newestTraces(json: string): string {
  if (json.length <= MAX_TRACES_LENGTH) return json
  const kept: string[] = []
  let length = 0
  for (const trace of (JSON.parse(json) as readonly unknown[]).toReversed()) {
    const short = truncated(String(trace))
    length += short.length
    if (length > MAX_TRACES_LENGTH) break
    kept.unshift(short)
  }
  return JSON.stringify(kept)
}

/** The job after an attempt that counts. */
function counted(job: StoredJob, { failedReason, stacktrace }: FailureFields = {}): StoredJob {
  const attemptsMade = (job.record.attemptsMade ?? 0) + 1
  const failure = {
    ...(failedReason !== undefined && { failedReason: truncated(failedReason) }),
    ...(stacktrace !== undefined && { stacktrace: newestTraces(stacktrace) }),
  }
  return { ...job, record: { ...job.record, ...failure, attemptsMade } }
}

type Finish = { readonly finishedOn: number; readonly isKept: boolean }

/** Resolves with the jobs for `demand`, if its take was part of the commit. */
export async function finishJob(
  attempt: Attempt,
  outcome: Outcome,
  { finishedOn, isKept }: Finish,
  demand: Demand | undefined,
): Promise<Claimed | undefined> {
  const { session, queue, id, token, persists } = attempt
  const key = queue.native('jobs', id)
  let lock: Lock | undefined
  const mayJoin = (known: Snapshot): boolean => {
    const { parent, deduplicationId, hasChildren } = parseRecord(known.get(key)?.value ?? '')
    return (parent ?? deduplicationId ?? hasChildren) === undefined
  }
  const commit = async (finish: Finish): Promise<Claimed | undefined> => {
    const finishIn = async (tx: Transaction): Promise<void> => {
      // An earlier run has removed the job, and its response was lost.
      if (tx.mayHaveCommitted && (await loadJob(tx, queue, id)) === undefined) return
      const job = await requireJob(tx, queue, id, FINISH_COMMAND)
      lock = job.record.lock
      await writeFinish(tx, job, token, outcome, finish)
    }
    // A completed job that is kept would keep a full store from draining.
    const isClaimed = outcome.state === 'failed' || !finish.isKept
    const claimed = await changeInGroup(attempt, id, finishIn, { persists, mayJoin, demand, isClaimed })
    session.unwrittenLocks.delete(key)
    // Another client may have written the start. A successor with this id has a claim of its own.
    if (session.deferredStarts.get(key)?.lock.claim === lock?.claim) session.deferredStarts.delete(key)
    return claimed
  }
  if (outcome.state === 'failed') return commit({ finishedOn, isKept })
  try {
    return await commit({ finishedOn, isKept }).catch(async (error: unknown) => {
      if (!isKept) throw error
      skipIfFull(session, 'keeps no completed jobs')(error)
      return commit({ finishedOn, isKept: false })
    })
  } catch (error) {
    // With a valid lock, BullMQ's worker would record this error as the job's failure, and `removeOnFail` delete the job.
    if (isStoreFull(error) && lock !== undefined) session.unwrittenLocks.set(key, { ...lock, untilMs: 0 })
    if (!hasCode(error, 'request-too-large')) throw error
    // BullMQ's worker does not retry after an error with this name. Another attempt would repeat the job's effects.
    const message = `the job ${id} has run, but its result is too large to store: return a key of a bucket instead`
    throw Object.assign(new Error(message, { cause: error }), { name: 'UnrecoverableError' })
  }
}

async function writeFinish(
  tx: Transaction,
  active: StoredJob,
  token: string,
  outcome: Outcome,
  { finishedOn, isKept }: Finish,
): Promise<void> {
  const { wording } = tx.session
  const { state } = outcome
  // An earlier run has committed, and its response was lost.
  if (tx.mayHaveCommitted && active.state === state && active.record.finishedOn === finishedOn) return
  if (state === 'completed') {
    const details = { command: FINISH_COMMAND, jobId: active.id }
    if (await hasChild(tx, active, 'unprocessed')) throw wording.error('pendingChildren', details)
    if (await hasChild(tx, active, 'failed')) throw wording.error('failedChildren', details)
  }
  checkLock(tx, active, token, FINISH_COMMAND)
  const job = finished(active, outcome)
  if (isKept) makeFinished(tx, job, state, finishedOn)
  else deleteJob(tx, job)
  await addSuccessor(tx, job, finishedOn)
  await (state === 'completed' ? reportCompletion(tx, job) : reportFailure(tx, job))
  if (!isKept) await detachFromParent(tx, job, 'release')
  emitFinished(tx, job, state)
}

function finished(job: StoredJob, outcome: Outcome): StoredJob {
  const fields: Partial<JobRecord> =
    outcome.state === 'completed' ? { returnvalue: outcome.returnvalue ?? null } : { deferredFailure: undefined }
  const { record } = counted(job, outcome.state === 'failed' ? outcome.failure : {})
  return { ...job, record: { ...record, ...fields } }
}

function emitFinished(tx: Transaction, { queue, id: jobId, record }: StoredJob, state: Outcome['state']): void {
  const { returnvalue, failedReason = '', attemptsMade = 0, opts } = record
  const prev = 'active'
  if (state === 'completed')
    return tx.emit(queue, { event: state, jobId, returnvalue: JSON.stringify(returnvalue), prev })
  tx.emit(queue, { event: state, jobId, failedReason, prev })
  if (attemptsMade >= (opts.attempts ?? 0)) tx.emit(queue, { event: 'retries-exhausted', jobId, attemptsMade })
}

/** Frees the job's deduplication id, or passes it to the job that `keepLastIfActive` has kept. */
async function addSuccessor(tx: Transaction, job: StoredJob, timestamp: number): Promise<void> {
  const { queue, record } = job
  const successor = await releaseDeduplication(tx, job, 'finished')
  if (successor === undefined || record.deduplicationId === undefined) return
  const { id } = successor
  if ((await loadJob(tx, queue, id)) !== undefined) return tx.emit(queue, { event: 'duplicated', jobId: id })
  tx.put(queue.own('deduplication', record.deduplicationId), { jobId: id })
  await insertJob(tx, { queue, id, record: { ...successor.record, timestamp }, state: undefined })
}

/** With `failure`, the attempt counts. */
export async function delayJob(
  attempt: Attempt,
  delayMs: number,
  fromMs: number,
  failure?: FailureFields,
): Promise<void> {
  await endAttempt(attempt, 'moveToDelayed', async (tx, job) => {
    checkLock(tx, job, attempt.token, 'moveToDelayed')
    await makeDelayed(
      tx,
      failure === undefined ? job : counted(job, failure),
      delayMs,
      fromMs + tx.session.correctionMs(),
    )
  })
}

export async function retryAtOnce(attempt: Attempt, isLifo: boolean, failure: FailureFields): Promise<void> {
  await endAttempt(attempt, 'retryJob', async (tx, job) => {
    checkLock(tx, job, attempt.token, 'retryJob')
    const { priority } = job.record
    await makeWaiting(tx, counted(job, failure), { priority, isFront: isLifo && !priority })
    tx.emit(job.queue, { event: 'waiting', jobId: job.id, prev: 'active' })
  })
}

/** Returns the job to the front of its priority, without counting the attempt. */
export async function requeueActive(attempt: Attempt): Promise<void> {
  await endAttempt(attempt, 'moveJobFromActiveToWait', async (tx, job) => {
    if (attempt.token === ANY_TOKEN && job.state !== 'active') return
    checkLock(tx, job, attempt.token, 'moveJobFromActiveToWait')
    await makeWaiting(tx, job, { priority: job.record.priority, isFront: true })
    tx.emit(job.queue, { event: 'waiting', jobId: job.id, prev: 'active' })
  })
}

/** Resolves with false, and leaves the job active, if `child` is not pending or, without one, no child is. */
export async function awaitChildren(
  attempt: Attempt,
  child: { readonly queue: string; readonly id: string } | undefined,
): Promise<boolean> {
  const command = 'moveToWaitingChildren'
  const { session, queue, id: jobId } = attempt
  return endAttempt(attempt, command, async (tx, job) => {
    // An earlier run has committed, its response was lost, and the children may have released the job since.
    const isHeld = job.record.lock !== undefined && isHolder(attempt.token, job.record.lock)
    if (tx.mayHaveCommitted && attempt.token !== ANY_TOKEN && !isHeld) return true
    if (await hasChild(tx, job, 'failed')) throw session.wording.error('failedChildren', { command, jobId })
    const key = child && childKey(job, 'unprocessed', nameOfParent({ queueKey: child.queue, id: child.id }))
    const isPending = key === undefined ? await hasChild(tx, job, 'unprocessed') : (await tx.get(key)) !== undefined
    if (!isPending) return false
    checkLock(tx, job, attempt.token, command)
    makeParentWait(tx, job, session.nowMs())
    tx.emit(queue, { event: 'waiting-children', jobId, prev: 'active' })
    return true
  })
}
