/** Translates between BullMQ's job states and the keys of a native queue. No other file writes those keys. */
import type { JobState } from 'bullmq'
import { PACKED_ACTION } from '../../protocol/etcd/index.ts'
import { jsonObjectIn } from '../../protocol/wire/index.ts'
import { utf8 } from '../../platform/base/index.ts'
import type { QueueKeys } from './keys.ts'
import { parseRecord, type JobRecord, type Lock } from './record.ts'
import { Cache, type BoundQueue, type Session, type Snapshot } from './session.ts'
import { startIn, withStart } from './start-marks.ts'
import { transact, transactInChunks, type Transaction, type TransactOptions } from './transaction.ts'

/** A job, and its state. The state is undefined for a job that is being added. */
export type Job = {
  readonly queue: QueueKeys
  readonly id: string
  readonly record: JobRecord
  readonly state: JobState | undefined
  /** Whether `record` has a start that the stored one lacks (`start-marks.ts`). */
  readonly isStartDeferred?: boolean
}
export type StoredJob = Job & { readonly state: JobState }
export type JobName = Pick<Job, 'queue' | 'id'>

/** A waiting job's place, by BullMQ's priority: none first, then from 1. */
export type Place = { readonly priority?: number | undefined; readonly isFront?: boolean | undefined }

/**
 * Servers order jobs by the creation of their keys, and a transaction cannot both delete and create a key. So a job
 * that changes its place passes through the delayed jobs with this due time. It counts as waiting meanwhile.
 */
export const IN_TRANSIT_MS = 1
/** The most by which a due time is postponed to keep simultaneous jobs in order. */
const MAX_TIE_BREAK_MS = 1_000
/** Of an error in native metadata. The record has all of it. */
const MAX_ERROR_LENGTH = 1_000

export type Body<T> = (tx: Transaction) => Promise<T>
type Metadata = {
  readonly writes?: number
  readonly priority?: number
  readonly front?: boolean
  readonly atMs?: number
}

/** The keys of which one has the job's record. */
export const homesOf = (queue: QueueKeys, id: string): readonly [string, string, string, string] => [
  queue.native('jobs', id),
  queue.native('later', id),
  queue.native('dead', id),
  queue.own('records', id),
]

export const keysOf = (queue: QueueKeys, id: string): readonly string[] => [
  ...homesOf(queue, id),
  queue.native('claims', id),
  queue.native('about', id),
]

export const parseMetadata = (value: string | undefined): Metadata =>
  (value === undefined ? undefined : jsonObjectIn(utf8(value))) ?? {}

const metadataOf = (tx: Transaction, { queue, id }: JobName): Metadata =>
  parseMetadata(tx.peek(queue.native('about', id)))

/** Reads a job, and fences the transaction on its state and record, or on its absence. */
export async function loadJob(tx: Transaction, queue: QueueKeys, id: string): Promise<StoredJob | undefined> {
  await tx.read(keysOf(queue, id))
  const homes = homesOf(queue, id)
  const home = homes.find((key) => tx.peek(key) !== undefined)
  for (const key of home === undefined ? homes : [home]) tx.fence(key)
  if (home === undefined) return undefined
  const [ready, later, dead] = homes
  const record = parseRecord(tx.peek(home) as string)
  const job = (state: JobState): StoredJob => ({ queue, id, record, state })
  if (home === dead) return job('failed')
  if (home !== ready && home !== later) return job(record.waitingSince === undefined ? 'completed' : 'waiting-children')
  const { priority, atMs } = metadataOf(tx, { queue, id })
  if (home === later && atMs !== IN_TRANSIT_MS) return job('delayed')
  if (home === ready) tx.fence(queue.native('claims', id))
  if (home !== ready || tx.peek(queue.native('claims', id)) === undefined)
    return job(priority ? 'prioritized' : 'waiting')
  return withUnwrittenLock(tx, ready, withDeferredStart(tx, ready, job('active')))
}

const claimOf = (tx: Transaction, { queue, id }: JobName): number | undefined =>
  tx.stored(queue.native('claims', id))?.modRevision

/** Only the start of a job without metadata is ever deferred. */
function withDeferredStart(tx: Transaction, key: string, job: StoredJob): StoredJob {
  const { queue, id, record } = job
  const claim = tx.stored(queue.native('claims', id))
  if (claim === undefined || record.lock !== undefined || tx.peek(queue.native('about', id)) !== undefined) return job
  const own = tx.session.deferredStarts.get(key)
  const start = own?.lock.claim === claim.modRevision ? own : startIn(claim.value, claim.modRevision)
  return start === undefined ? job : { ...job, record: withStart(record, start), isStartDeferred: true }
}

function withUnwrittenLock(tx: Transaction, key: string, job: StoredJob): StoredJob {
  const lock = tx.session.unwrittenLocks.get(key)
  return lock !== undefined && lock.claim === claimOf(tx, job) ? { ...job, record: { ...job.record, lock } } : job
}

/** For the worker that has claimed the job, and writes the start after all. */
export function withoutDeferredStart(tx: Transaction, job: StoredJob): StoredJob {
  const { queue, id, state, isStartDeferred } = job
  return isStartDeferred ? { queue, id, state, record: parseRecord(tx.peek(queue.native('jobs', id)) as string) } : job
}

/** Call it before the job's record is rewritten or deleted. */
function emitDeferredStart(tx: Transaction, { queue, id: jobId, record, isStartDeferred }: Job): void {
  if (isStartDeferred !== true) return
  const key = queue.native('jobs', jobId)
  const isRewritten = tx.peek(key) !== tx.stored(key)?.value
  if (isRewritten) return
  tx.emitEarlier(queue, { event: 'active', jobId, prev: 'waiting' })
  const { deferredStarts } = tx.session
  tx.afterCommit(() => deferredStarts.get(key)?.lock.claim === record.lock?.claim && deferredStarts.delete(key))
}

/**
 * Whether the job, which has just been claimed, lost an earlier claim with its worker's lease, and has no trace of that
 * start. Servers then give it metadata that counts one claim, and a `take` counts the second.
 */
export function hasLostFirstAttempt(tx: Transaction, job: StoredJob): boolean {
  const { queue, id, record } = job
  const version = tx.stored(queue.native('about', id))?.version ?? 0
  return record.attemptsStarted === undefined && !record.attemptsMade && version > 1 && metadataOf(tx, job).writes === 0
}

export async function requireJob(tx: Transaction, queue: QueueKeys, id: string, command: string): Promise<StoredJob> {
  const job = await loadJob(tx, queue, id)
  if (job === undefined) throw tx.session.wording.error('noJob', { jobId: id, command })
  return job
}

/** The job's lock, unless it has expired or its claim is gone. */
export function lockOf(tx: Transaction, job: Job): Lock | undefined {
  const { lock } = job.record
  const isClaimed = job.state === 'active' && lock?.claim === claimOf(tx, job)
  return isClaimed && lock !== undefined && lock.untilMs > tx.session.clusterMs() ? lock : undefined
}

/** Changes a job's record, but not its state. */
export function updateJob<Kind extends Job>(tx: Transaction, job: Kind, fields: Partial<JobRecord>): Kind {
  const record = { ...job.record, ...fields }
  const home = homesOf(job.queue, job.id).find((key) => tx.peek(key) !== undefined) as string
  emitDeferredStart(tx, job)
  tx.put(home, record)
  return { ...job, record }
}

/** Deletes the keys that make up the job's state. */
function unlinkJob(tx: Transaction, job: Job): void {
  const { queue, id, state } = job
  if (state === undefined) return
  const [ready, later, dead, kept] = homesOf(queue, id)
  if (state === 'failed') {
    tx.delete(dead)
    tx.delete(queue.native('why', id))
  } else if (state === 'completed' || state === 'waiting-children') {
    // The caller may have changed its copy of the record.
    const { waitingSince, finishedOn } = parseRecord(tx.peek(kept) as string)
    tx.delete(kept)
    tx.delete(queue.indexed(state, waitingSince ?? finishedOn ?? 0, id))
  } else {
    const isLater = tx.peek(later) !== undefined && tx.peek(ready) === undefined
    if (isLater) tx.delete(queue.due(metadataOf(tx, job).atMs ?? 0, id))
    emitDeferredStart(tx, job)
    if (job.isStartDeferred !== true) tx.delete(queue.native('about', id))
    tx.delete(isLater ? later : ready)
    if (state === 'active') tx.delete(queue.native('claims', id))
  }
}

/** Deletes a job with its logs and its list of children. */
export function deleteJob(tx: Transaction, job: Job): void {
  const { queue, id, record } = job
  unlinkJob(tx, job)
  tx.deletePrefix(queue.under('logs', id))
  if (record.hasChildren) tx.deletePrefix(queue.under('children', id))
}

/** Unlinks the job, and returns its record without the fields of its former state. */
function leaveState(tx: Transaction, job: Job): JobRecord {
  unlinkJob(tx, job)
  const isPromoted = job.record.dueOn !== undefined
  return {
    ...job.record,
    ...(isPromoted && { delay: 0 }),
    lock: undefined,
    dueOn: undefined,
    waitingSince: undefined,
    heldBy: undefined,
  }
}

/** Native metadata with BullMQ's numbers, for Skein's tools. Only native workers enforce its limit of attempts. */
async function putMetadata(tx: Transaction, { queue, id, record }: Job, place: Place, atMs?: number): Promise<void> {
  const key = queue.native('about', id)
  const { priority, isFront } = place
  tx.put(key, {
    ...retryPolicyOf(record),
    // The key's version counts claims.
    writes: (tx.stored(key)?.version ?? 0) + 1 - (record.attemptsMade ?? 0),
    priority: priority ? -priority : undefined,
    front: isFront === true ? true : undefined,
    atMs,
    error: record.failedReason?.slice(0, MAX_ERROR_LENGTH),
  })
  if (priority || isFront === true) tx.guard(queue, PACKED_ACTION.index)
  if (priority) await tx.ensure(queue.single('uses-priorities'), true)
}

const retryPolicyOf = ({ opts }: JobRecord): object => ({
  attempts: Math.max(1, opts.attempts ?? 1),
  backoffMs: 0,
  backoffFactor: 1,
})

/** Puts a job behind the others of its priority, or before them. */
export async function makeWaiting(tx: Transaction, job: Job, place: Place): Promise<void> {
  const { queue, id } = job
  const [ready, later] = homesOf(queue, id)
  const record = leaveState(tx, job)
  const isInTransit = tx.stored(ready) !== undefined
  // Each take would rewrite the metadata, which says nothing about a new job without a place of its own.
  const isPlain = !isInTransit && !place.priority && place.isFront !== true && record.attemptsStarted === undefined
  if (!isPlain) await putMetadata(tx, job, place, isInTransit ? IN_TRANSIT_MS : undefined)
  tx.put(isInTransit ? later : ready, record)
  if (!isInTransit) return
  tx.putText(queue.due(IN_TRANSIT_MS, id), '')
  // If this fails, the servers promote the job for the next worker.
  tx.afterCommit(async () =>
    transact(tx.session, async (next) => endTransit(next, queue, id), { isClaimed: true }).catch(() => undefined),
  )
}

async function endTransit(tx: Transaction, queue: QueueKeys, id: string): Promise<void> {
  const job = await loadJob(tx, queue, id)
  if (job === undefined || job.state === 'delayed' || tx.peek(queue.native('later', id)) === undefined) return
  const { priority = 0, front } = metadataOf(tx, job)
  await makeWaiting(tx, job, { priority: -priority, isFront: front })
}

export async function makeDelayed(tx: Transaction, job: Job, delay: number, fromMs: number): Promise<void> {
  const { session } = tx
  const { queue, id } = job
  const dueOn = fromMs + delay
  const record = { ...leaveState(tx, job), delay, dueOn }
  const atMs = Math.max(IN_TRANSIT_MS + 1, Math.ceil(breakTie(session, job, dueOn) + session.skewMs()))
  await putMetadata(tx, job, { priority: record.priority }, atMs)
  tx.put(queue.native('later', id), record)
  tx.put(queue.due(atMs, id), dueOn)
  tx.emit(queue, { event: 'delayed', jobId: id, delay: dueOn })
  tx.afterCommit(() => session.delayListeners.forEach((listener) => listener(queue.name, dueOn)))
}

/** Lets the servers promote a delayed job with its new priority. */
export async function rankDelayed(tx: Transaction, job: Job): Promise<void> {
  await putMetadata(tx, job, { priority: job.record.priority }, metadataOf(tx, job).atMs)
}

const createTies = (): Cache<{ readonly id: string; readonly atMs: number }> => new Cache()

/** Servers order jobs with one due time by id, and BullMQ by arrival. Job 10 is thus due a millisecond after job 9. */
function breakTie(session: Session, { queue, id }: Job, dueOn: number): number {
  const ties = session.part(createTies)
  const key = `${queue.root}${dueOn}`
  const last = ties.get(key)
  const atMs = last === undefined ? dueOn : Math.min(last.atMs + Number(id < last.id), dueOn + MAX_TIE_BREAK_MS)
  ties.set(key, { id, atMs })
  return atMs
}

export function makeParentWait(tx: Transaction, job: Job, sinceMs: number, heldBy?: string): void {
  const { queue, id } = job
  tx.put(queue.own('records', id), { ...leaveState(tx, job), waitingSince: sinceMs, heldBy })
  tx.putText(queue.indexed('waiting-children', sinceMs, id), '')
}

export function makeFinished(tx: Transaction, job: Job, state: 'completed' | 'failed', finishedOn: number): void {
  const { queue, id } = job
  const record = { ...leaveState(tx, job), finishedOn }
  if (state === 'completed') {
    tx.put(queue.own('records', id), record)
    return tx.putText(queue.indexed(state, finishedOn, id), '')
  }
  const { failedReason = '', attemptsMade: tries = 0 } = record
  const error = failedReason.slice(0, MAX_ERROR_LENGTH)
  tx.put(queue.native('dead', id), record)
  tx.put(queue.native('why', id), { ...retryPolicyOf(record), writes: 0, tries, error, failedMs: finishedOn })
}

/** Runs a transaction about one job, after this client's earlier ones about it. */
export async function changeJob<T>(
  bound: BoundQueue,
  id: string,
  body: Body<T>,
  options: TransactOptions = {},
): Promise<T> {
  return inJobOrder(bound, id, body, async (remembering, known) =>
    transact(bound.session, remembering, { ...options, known }),
  )
}

/** Calls `commit` after this client's earlier changes to the job, with a body that keeps `Session.activeJobs` current. */
export async function inJobOrder<T, Result>(
  { session, queue }: BoundQueue,
  id: string,
  body: Body<T>,
  commit: (body: Body<T>, known: Snapshot | undefined) => Promise<Result>,
): Promise<Result> {
  const key = queue.native('jobs', id)
  return session.inOrder(key, async () => {
    const known = session.activeJobs.get(key)
    session.activeJobs.delete(key)
    const remembering = async (tx: Transaction): Promise<T> => {
      const result = await body(tx)
      if (known !== undefined) rememberIfActive(tx, queue, id)
      return result
    }
    return commit(remembering, known)
  })
}

/** Calls `visit` for each of the jobs that still exists, in few transactions, and resolves with its defined results. */
export async function visitJobs<Result>(
  session: Session,
  names: readonly JobName[],
  visit: (tx: Transaction, job: StoredJob) => Promise<Result | undefined> | Result | undefined,
): Promise<Result[]> {
  return transactInChunks(session, names, async (tx, chunk) => {
    await prefetchJobs(tx, chunk)
    const results: Result[] = []
    for (const { queue, id } of chunk) {
      const job = await loadJob(tx, queue, id)
      const result = job && (await visit(tx, job))
      if (result !== undefined) results.push(result)
    }
    return results
  })
}

/** Resolves with the ids of the jobs that `change` has changed. */
export async function changeEach(
  { session, queue }: BoundQueue,
  ids: readonly string[],
  change: (tx: Transaction, job: StoredJob) => Promise<boolean>,
): Promise<string[]> {
  const names = ids.map((id) => ({ queue, id }))
  return visitJobs(session, names, async (tx, job) => ((await change(tx, job)) ? job.id : undefined))
}

/** Reads a job, after this client's earlier changes to it. */
export async function readJob({ session, queue }: BoundQueue, id: string | number): Promise<StoredJob | undefined> {
  await session.settled(queue.native('jobs', String(id)))
  return transact(session, async (tx) => loadJob(tx, queue, String(id)))
}

/** Reads the jobs' keys in one round trip, for `loadJob`. */
export async function prefetchJobs(tx: Transaction, jobs: readonly JobName[]): Promise<void> {
  await tx.read(jobs.flatMap(({ queue, id }) => keysOf(queue, id)))
}

export function rememberIfActive(tx: Transaction, queue: QueueKeys, id: string): void {
  if (tx.peek(queue.native('claims', id)) === undefined) return
  const { activeJobs } = tx.session
  tx.afterCommit((revision) => activeJobs.set(queue.native('jobs', id), tx.snapshot(keysOf(queue, id), revision)))
}
