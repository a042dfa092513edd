/**
 * Dequeues jobs on the server: promotes delayed jobs that are due and claims the next ready ones, as clients do with
 * their own transactions (client/queue). A paused queue is left untouched. Old log entries are replayed, so this
 * behaviour must never change.
 *
 * The jobs of a batched queue's segments are merged in by the same order (`segments.ts`). Groups and limits decide
 * whose jobs are claimed, and how many (`take-plan.ts`).
 *
 * Keys already changed by the same transaction are skipped, because a key changes once per revision. So a transaction
 * that requeues a job does not claim it again.
 */
import type { Result } from '../../../platform/base/index.ts'
import { concatBytes, EMPTY, invariant, labChecksEnabled, latin1, ok, utf8 } from '../../../platform/base/index.ts'
import { encodeKeyValue, encodeTakeBody, PUT_DEFAULTS, type TakeRequest } from '../../../protocol/etcd/index.ts'
import { allowsPrefetch, locateJob, type JobDefaults, type PackedJob } from '../../../protocol/wire/index.ts'
import { claimPacked, sweepLostBatches } from './held-batches.ts'
import { claimedRecord, firstRecord, notBefore } from './job-record.ts'
import { keyFits } from '../key-layout.ts'
import { MAX_EXPIRED, MAX_TAKEN, MAX_TAKEN_BYTES, MAX_WAITING_COUNTED } from '../limits.ts'
import { lacksRanks, type IndexedQueue } from './indexed-queue.ts'
import type { QueueIndex } from './queue-index.ts'
import type { EarlyJob, ReadyJob, TakeContext } from './queue-keys.ts'
import { keyOf, live, queueNamed, recordLostAttempt } from './queue-keys.ts'
import type { QueueSettings } from './queue-settings.ts'
import { SegmentReader } from './segments.ts'
import { planTake, type TakePlan } from './take-plan.ts'
import { canRecordStarts, chooseByTurn, recordTurns, type Turns } from './take-turns.ts'
import { encodedKeyValue, isTombstone, storedLayout, storedLease, storedValue } from '../version-encoding.ts'
import type { Write } from '../write.ts'

/** Number of zero-padded digits of the timestamp in a delayed job's key, `due/TIME-ID`. */
const TIME_DIGITS = 15
/** Retry delay for a delayed job whose id is in use by another job. */
const ID_CONFLICT_DELAY_MS = 1_000

const NOTHING = { isPreparing: false, waiting: 0, nextDueMs: 0, settings: EMPTY } as const

/** What the log command of a `take` says. */
export type TakeCommand = {
  /** The cluster time, or 0 if not yet known. */
  readonly timeMs: number
  readonly withBatches: boolean
  readonly withFlowControl: boolean
  readonly withJobOrder: boolean
  /** When a revision was written, to about a second. Undefined if the history does not tell. */
  readonly timeOf: (revision: number) => number | undefined
}

/** Claims a queue's next jobs and returns the encoded response. */
export function takeJobs(
  write: Write,
  queues: QueueIndex,
  request: TakeRequest,
  command: TakeCommand,
): Result<Uint8Array> {
  const { timeMs, withBatches, withFlowControl, withJobOrder } = command
  const queue = queues.find(request.queue)
  const settings = queues.settings(queue ?? queueNamed(request.queue))
  const { isPaused, isBatched, written } = settings
  const isControlled = queue?.isControlled === true
  const needsControl = isControlled || (withFlowControl && settings.flow !== undefined)
  const state = { timeMs, settings: written, isBatched: isBatched && queue?.seesPacked === true, isControlled }
  // Reporting a waiting job makes the worker ask again, and so continue the backfill. With `isPreparing` it would look
  // for jobs itself, and miss the packed ones or bypass the limits.
  const askAgain = { ...NOTHING, ...state, waiting: 1 }
  if (queue === undefined || queue.restFrom !== undefined || timeMs === 0)
    return write.response(encodeTakeBody([], needsControl ? askAgain : { ...NOTHING, isPreparing: true, timeMs }))
  if (isPaused) return write.response(encodeTakeBody([], { ...NOTHING, ...state }))
  const isIndexed = queue.seesPacked && queue.packedFrom === undefined
  if ((withBatches || isControlled) && !isIndexed) return write.response(encodeTakeBody([], askAgain))
  if ((withJobOrder && !queue.isOrdered) || lacksRanks(queue)) return write.response(encodeTakeBody([], askAgain))
  const taking = { write, queues, queue, timeMs }
  if (needsControl && (!isControlled || queue.flowFrom !== undefined || !canRecordStarts(taking)))
    return write.response(encodeTakeBody([], askAgain))
  if (queue.isOrdered && settings.keepDeadMs !== undefined) expireDeadJobs(taking, settings.keepDeadMs)
  const claimed = claimJobs(taking, request, isControlled ? settings : { ...settings, flow: undefined }, command)
  if (!claimed.ok) return claimed
  const { jobs, ...rest } = claimed.value
  return write.response(encodeTakeBody(jobs, { ...state, isPreparing: false, ...rest }))
}

type TakenJob = {
  readonly job: Uint8Array
  readonly about: Uint8Array | undefined
  readonly isPacked?: boolean
  readonly createdMs?: number | undefined
}

function expireDeadJobs({ write, queues, queue, timeMs }: TakeContext, keepDeadMs: number): void {
  const expired: Uint8Array[] = []
  queues.finished.visitDead(queue, (id, failedMs) => failedMs + keepDeadMs <= timeMs && expired.push(id) < MAX_EXPIRED)
  for (const id of expired) {
    const keys = [keyOf(queue, 'dead', id), keyOf(queue, 'why', id)].filter((key) => live(write, key) !== undefined)
    if (keys.some((key) => write.hasChanged(key))) continue
    for (const key of keys) write.deleteKeys([key])
  }
}

/** An id that could be a packed job's has the time of its push. */
function createdMsOf({ id, job }: ReadyJob, { withJobOrder, timeOf: dated }: TakeCommand): number | undefined {
  return withJobOrder && locateJob(latin1(id)) === undefined ? dated(storedLayout(job).createRevision) : undefined
}

function claimJobs(
  taking: TakeContext,
  request: TakeRequest,
  { isBatched, flow }: QueueSettings,
  command: TakeCommand,
): Result<{ readonly jobs: readonly TakenJob[]; readonly waiting: number; readonly nextDueMs: number }> {
  const { write, queue, timeMs } = taking
  const swept = sweepLostBatches(taking)
  let movedBytes = 0
  const due = findDueJobs(taking)
  for (const item of due.items) if (movedBytes < MAX_TAKEN_BYTES) movedBytes += makeReady(taking, item)
  // A worker that does not know the queue's defaults gets them in a record for each job.
  const needsRecords = flow?.defaults !== undefined && request.appliesDefaults !== true
  const packs = request.packs === true && isBatched && !needsRecords
  const spare = allowsPrefetch(flow) && !needsRecords ? request.spare : 0
  const limit = Math.min(request.most + spare, packs ? Infinity : MAX_TAKEN)
  const parked = countParked(taking, request)
  const plan = queue.isControlled ? planTake(taking, flow, Math.min(request.most, MAX_TAKEN), parked) : undefined
  const { chosen, groups, early, waiting } = select(taking, { most: request.most, limit }, plan)
  const packed = chosen.filter((one) => 'revision' in one)
  const isPacked = claimPacked(taking, { ...request, packs }, packed, timeMs)
  for (const { id, job, atMs } of early) postpone(taking, id, job, atMs)
  const value = utf8(`${request.mark} ${timeMs}`)
  const jobs: TakenJob[] = []
  for (const one of chosen) {
    const known = 'revision' in one ? undefined : one.about
    if (!('revision' in one)) {
      const claimed = write.put({ ...PUT_DEFAULTS, key: keyOf(queue, 'claims', one.id), value, lease: request.lease })
      if (!claimed.ok) return claimed
    }
    const record = known !== undefined || needsRecords ? count(taking, one.id, flow?.defaults) : undefined
    const about = record && encodedKeyValue(record)
    jobs.push(
      'revision' in one
        ? { job: asKeyValue(queue, one), about, isPacked }
        : { job: encodedKeyValue(one.job), about, createdMs: createdMsOf(one, command) },
    )
  }
  if (plan !== undefined) recordTurns(taking, flow, plan, groups)
  const hasMoved = due.items.length + early.length > 0
  const nextDueMs = hasMoved ? findDueJobs(taking).firstMs : due.firstMs
  return ok({ jobs, waiting: waiting + swept + Number(plan?.hasBacklog === true), nextDueMs })
}

/** A parked claim may have ended while the request was under way. */
function countParked({ write, queue }: TakeContext, { parked, lease }: TakeRequest): number {
  if (parked === undefined) return 0
  const claims = Array.from(new Set(parked.ids), (id) => live(write, keyOf(queue, 'claims', id)))
  return claims.filter((claim) => claim !== undefined && storedLease(claim) === lease).length
}

/** Selects the jobs to claim: in queue order, or by the turns of a plan. `waiting` counts those that could start next. */
function select(
  taking: TakeContext,
  wanted: { readonly most: number; readonly limit: number },
  plan: TakePlan | undefined,
): Omit<Turns<PackedJob>, 'deferred'> & { readonly waiting: number } {
  const isUnconstrained = plan === undefined || plan.isUnconstrained
  const share = plan?.turns.filter((group) => group === undefined).length ?? 0
  let ungrouped: ReturnType<typeof choose> = { chosen: [], early: [], waiting: 0 }
  if (isUnconstrained || share > 0) {
    const segments = new SegmentReader(taking)
    const found = choose(taking, isUnconstrained ? wanted : { most: share, limit: share }, segments)
    segments.commit()
    ungrouped = { ...found, waiting: found.waiting + segments.waiting }
  }
  if (isUnconstrained) return { ...ungrouped, groups: [] }
  const { chosen, groups, early, deferred } = chooseByTurn(taking, plan, ungrouped.chosen)
  const missed = Math.min(share - ungrouped.chosen.length, ungrouped.waiting)
  const waiting = Math.min(plan.waiting + deferred + missed, MAX_WAITING_COUNTED)
  return { chosen, groups, early: [...ungrouped.early, ...early], waiting }
}

function asKeyValue(queue: IndexedQueue, { id, value, revision }: PackedJob): Uint8Array {
  const key = keyOf(queue, 'jobs', id)
  return encodeKeyValue({ key, value, createRevision: revision, modRevision: revision, version: 1, lease: 0n })
}

function timeOf(item: Uint8Array): number {
  return Number(latin1(item, TIME_DIGITS))
}

function dueKey(queue: IndexedQueue, atMs: number, id: Uint8Array): Uint8Array {
  return keyOf(queue, 'due', concatBytes([utf8(`${String(Math.ceil(atMs)).padStart(TIME_DIGITS, '0')}-`), id]))
}

/**
 * Returns the first delayed jobs whose time has come, as `TIME-ID`, and the time of the first delayed job, or 0 if
 * there is none.
 */
function findDueJobs({ queues, queue, timeMs }: TakeContext): {
  readonly items: readonly Uint8Array[]
  readonly firstMs: number
} {
  const items: Uint8Array[] = []
  let firstMs = 0
  queues.visit(queue, 'due', (item) => {
    const atMs = timeOf(item)
    if (firstMs === 0) firstMs = atMs
    if (atMs <= timeMs) items.push(item)
    return atMs <= timeMs && items.length < MAX_TAKEN
  })
  return { items, firstMs }
}

/** Promotes a delayed job to ready and returns its stored size. */
function makeReady({ write, queue, timeMs }: TakeContext, item: Uint8Array): number {
  const id = item.subarray(TIME_DIGITS + 1)
  const [due, later, jobs] = [keyOf(queue, 'due', item), keyOf(queue, 'later', id), keyOf(queue, 'jobs', id)]
  if ([due, later, jobs].some((key) => !keyFits(key) || write.hasChanged(key))) return 0
  const waiting = live(write, later)
  if (waiting !== undefined && live(write, jobs) !== undefined) {
    // A ready job already has the same id, so postpone the delayed one.
    const again = dueKey(queue, timeMs + ID_CONFLICT_DELAY_MS, id)
    if (write.hasChanged(again)) return 0
    write.put({ ...PUT_DEFAULTS, key: again })
  } else if (waiting !== undefined) {
    write.put({ ...PUT_DEFAULTS, key: jobs, value: storedValue(waiting) })
    write.deleteKeys([later])
  }
  write.deleteKeys([due])
  return waiting?.length ?? 0
}

/**
 * Selects the jobs to claim. `early` are jobs that a client with a skewed clock promoted too soon. `waiting` counts the
 * remaining ready jobs without reading their records, which would cost more than the claim.
 */
function choose(
  { write, queues, queue, timeMs }: TakeContext,
  { most, limit }: { readonly most: number; readonly limit: number },
  segments: SegmentReader,
): {
  chosen: readonly (ReadyJob | PackedJob)[]
  early: readonly EarlyJob[]
  waiting: number
} {
  const chosen: (ReadyJob | PackedJob)[] = []
  const early: EarlyJob[] = []
  let sizeBytes = 0
  let waiting = 0
  let isFull = limit === 0
  let unpacked = 0
  const choosePacked = (before?: Uint8Array): void => {
    while (!isFull) {
      const job = segments.next(before)
      if (job === undefined) return
      isFull = chosen.push(job) === limit
    }
  }
  queues.visit(queue, 'free', (id, order) => {
    choosePacked(order)
    if (isFull) return ++waiting < MAX_WAITING_COUNTED
    const claims = keyOf(queue, 'claims', id)
    if (!keyFits(claims) || write.hasChanged(claims)) return true
    // A job's `about/` key is shorter than its `claims/` key, so it is within the key size limit too.
    const newest = write.newest(keyOf(queue, 'about', id))
    if (write.hasMade(newest)) return true
    const about = newest === undefined || isTombstone(newest) ? undefined : newest
    const atMs = notBefore(about)
    const job = live(write, keyOf(queue, 'jobs', id))
    invariant(job !== undefined, 'indexed-job-exists', () => latin1(id))
    if (labChecksEnabled()) invariant(live(write, claims) === undefined, 'indexed-job-unclaimed', () => latin1(id))
    if (atMs > timeMs) {
      if (early.length < MAX_TAKEN) early.push({ id, job, about, atMs })
      return true
    }
    const isSpare = chosen.length >= most
    // Stop at the first job that cannot be claimed, to preserve queue order.
    isFull =
      unpacked++ === MAX_TAKEN ||
      (isSpare && about !== undefined) ||
      (chosen.length > 0 && sizeBytes + job.length > MAX_TAKEN_BYTES)
    if (isFull) return ++waiting < MAX_WAITING_COUNTED
    chosen.push({ id, job, about })
    sizeBytes += job.length
    isFull = chosen.length === limit
    return true
  })
  choosePacked()
  return { chosen, early, waiting }
}

/** Moves a job back to the delayed list, due at `atMs`. */
function postpone({ write, queue }: TakeContext, id: Uint8Array, job: Uint8Array, atMs: number): void {
  const [due, later, jobs] = [dueKey(queue, atMs, id), keyOf(queue, 'later', id), keyOf(queue, 'jobs', id)]
  if ([due, later, jobs].some((key) => !keyFits(key) || write.hasChanged(key))) return
  write.put({ ...PUT_DEFAULTS, key: later, value: storedValue(job) })
  write.put({ ...PUT_DEFAULTS, key: due })
  write.deleteKeys([jobs])
}

/**
 * Counts the attempt of a worker whose lease ended, if the job has no `about/ID` record yet, so that a poison job is
 * eventually dead-lettered while other jobs need no record. `claim` was just deleted with that lease.
 */
export function countLostAttempt(write: Write, queues: QueueIndex, claim: Uint8Array): void {
  for (const { queue, id } of queues.claimedBy(claim))
    if (live(write, keyOf(queue, 'jobs', id)) !== undefined) recordLostAttempt(write, queues, queue, id)
}

/** Counts an attempt by writing the job's `about/ID` record, which bumps its version. Returns the record. */
function count(
  { write, queue }: TakeContext,
  id: Uint8Array | string,
  defaults: JobDefaults | undefined,
): Uint8Array | undefined {
  const key = keyOf(queue, 'about', id)
  if (!queue.isControlled) write.put({ ...PUT_DEFAULTS, key, ignoreValue: true })
  else if (!write.hasChanged(key)) {
    const about = live(write, key)
    const value = about === undefined ? firstRecord(defaults) : (claimedRecord(about, defaults) ?? storedValue(about))
    write.put({ ...PUT_DEFAULTS, key, value })
  }
  return live(write, key)
}
