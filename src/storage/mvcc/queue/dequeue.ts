/**
 * Dequeues jobs on the server: promotes delayed jobs that are due and claims the next ready ones, as clients do with
 * their own transactions (client/queue). A paused queue is left untouched. Old log entries are replayed, so this
 * behaviour must never change.
 *
 * The jobs of segments are merged in by the same order (`segments.ts`). Groups and limits decide
 * whose jobs are claimed, and how many (`take-plan.ts`).
 *
 * Keys already changed by the same transaction are skipped, because a key changes once per revision. So a transaction
 * that requeues a job does not claim it again.
 */
import type { Result } from '../../../platform/base/index.ts'
import { EMPTY, invariant, labChecksEnabled, latin1, memoize, ok, utf8 } from '../../../platform/base/index.ts'
import { encodeKeyValue, encodeTakeBody, PUT_DEFAULTS, type TakeRequest } from '../../../protocol/etcd/index.ts'
import { allowsPrefetch, locateJob, type JobDefaults, type PackedJob } from '../../../protocol/wire/index.ts'
import { adjustPacking } from './auto-packing.ts'
import { DueReader } from './delayed-segments.ts'
import { findDueJobs, findDueSegments, postpone, promoteDueJobs } from './due-jobs.ts'
import { GroupedReader } from './grouped-segments.ts'
import { claimPacked, sweepLostBatches } from './held-batches.ts'
import { claimedRecord, firstRecord, isPlainRecord, notBefore, startedRecord } from './job-record.ts'
import { checkSegmentKinds } from './kind-checks.ts'
import { keyFits } from '../key-layout.ts'
import { MAX_EXPIRED, MAX_PACKED_COUNTED, MAX_TAKEN, MAX_TAKEN_BYTES, MAX_WAITING_COUNTED } from '../limits.ts'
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

const NOTHING = { isPreparing: false, waiting: 0, nextDueMs: 0, settings: EMPTY } as const
/** In place of a promotion, if the due segments are read where they are. */
const READ_IN_PLACE = { mostClaims: Infinity, hasMoved: true, firstMs: 0 } as const

/** What the log command of a `take` says. */
export type TakeCommand = {
  /** The cluster time, or 0 if not yet known. */
  readonly timeMs: number
  readonly withBatches: boolean
  readonly withFlowControl: boolean
  readonly withJobOrder: boolean
  readonly withPacking: boolean
  /** Whether a job that has metadata only for its nonce may be prefetched. */
  readonly withNonces?: boolean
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
  const { timeMs, withBatches, withFlowControl, withJobOrder, withPacking } = command
  const queue = queues.find(request.queue)
  const mayAdjust = queue?.isCounted === true && queue.packedFrom === undefined && timeMs > 0
  const hasUnpacked = mayAdjust && adjustPacking({ write, queues, queue, timeMs }, request.autoPacks === true)
  const settings = queues.settings(queue ?? queueNamed(request.queue))
  const { isPaused, written } = settings
  const isControlled = queue?.isControlled === true
  const needsControl =
    isControlled ||
    (queue !== undefined && queues.hasUncontrolledGroups(queue)) ||
    (withFlowControl && settings.flow !== undefined)
  const isBatched = queue?.seesPacked === true && packingOf(queue, settings) === 'chosen'
  const state = { timeMs, settings: written, isBatched, isControlled, knowsPacking: withPacking }
  // Reporting a waiting job makes the worker ask again, and so continue the backfill. With `isPreparing` it would look
  // for jobs itself, and miss the packed ones or bypass the limits.
  const askAgain = { ...NOTHING, ...state, waiting: 1 }
  if (queue === undefined || queue.restFrom !== undefined || timeMs === 0)
    return write.response(
      encodeTakeBody(
        [],
        needsControl ? askAgain : { ...NOTHING, isPreparing: true, timeMs, knowsPacking: withPacking },
      ),
    )
  if (isPaused) return write.response(encodeTakeBody([], { ...NOTHING, ...state }))
  const isIndexed = queue.seesPacked && queue.packedFrom === undefined
  if ((withBatches || isControlled) && !isIndexed) return write.response(encodeTakeBody([], askAgain))
  if ((withJobOrder && !queue.isOrdered) || lacksRanks(queue)) return write.response(encodeTakeBody([], askAgain))
  if ((withPacking && !queue.isCounted) || hasUnpacked) return write.response(encodeTakeBody([], askAgain))
  const taking = { write, queues, queue, timeMs }
  if (needsControl && (!isControlled || queue.flowFrom !== undefined || !canRecordStarts(taking)))
    return write.response(encodeTakeBody([], askAgain))
  // A rollback indexes the dead jobs that it restores, so until the backfill ends, a replay could find more of them.
  const mayExpire = queue.isOrdered && !(queue.isCounted && queue.orderFrom !== undefined)
  if (mayExpire && settings.keepDeadMs !== undefined) expireDeadJobs(taking, settings.keepDeadMs)
  const claimed = claimJobs(taking, request, isControlled ? settings : { ...settings, flow: undefined }, command)
  if (!claimed.ok) return claimed
  if (labChecksEnabled() && claimed.value.jobs.length > 0) checkSegmentKinds({ ...queues.source, queues, queue })
  const { jobs, ...rest } = claimed.value
  return write.response(encodeTakeBody(jobs, { ...state, isPreparing: false, ...rest }))
}

/** `chosen` lets a worker hold more jobs. `automatic` changes only how they are stored. */
function packingOf(
  { isCounted }: IndexedQueue,
  { isBatched, batchedBy }: QueueSettings,
): 'chosen' | 'automatic' | 'off' {
  if (!isBatched) return 'off'
  return isCounted && batchedBy === 'servers' ? 'automatic' : 'chosen'
}

type Wanted = {
  readonly most: number
  /** With the prefetched jobs. */
  readonly limit: number
  /** How many more packed jobs to count. */
  readonly counted: number
  /** Whether packed jobs with options may be prefetched, unless a lost worker would use up their attempts. */
  readonly sparesOptions: boolean
  readonly sparesNonces: boolean
  /** From `findDueSegments`. Their jobs follow those of the ready segments. */
  readonly dueSegments: readonly Uint8Array[]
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
  settings: QueueSettings,
  command: TakeCommand,
): Result<{ readonly jobs: readonly TakenJob[]; readonly waiting: number; readonly nextDueMs: number }> {
  const { write, queue, timeMs } = taking
  const swept = sweepLostBatches(taking)
  const { flow } = settings
  const dueSegments = findDueSegments(taking, flow, request.most + request.spare)
  const due = dueSegments.length === 0 ? promoteDueJobs(taking) : READ_IN_PLACE
  const isBehind = due.mostClaims !== Infinity
  // A worker that does not know the queue's defaults gets them in a record for each job.
  const needsRecords = flow?.defaults !== undefined && request.appliesDefaults !== true
  const packing = packingOf(queue, settings)
  const isAble = request.autoPacks === true || (request.packs === true && packing === 'chosen')
  const packs = isAble && packing !== 'off' && !needsRecords
  const holdsMore = packs && packing === 'chosen'
  const most = Math.min(request.most, due.mostClaims)
  const spare = allowsPrefetch(flow) && !needsRecords && !isBehind ? request.spare : 0
  const limit = Math.min(most + spare, holdsMore ? Infinity : MAX_TAKEN)
  // An older worker would prefetch more from a longer backlog.
  const counted = packing === 'automatic' && request.autoPacks !== true ? MAX_WAITING_COUNTED : Infinity
  const sparesOptions = holdsMore && request.autoPacks === true
  const sparesNonces = command.withNonces === true && request.autoPacks === true
  const wanted = { most, limit, counted, sparesOptions, sparesNonces, dueSegments }
  const parked = countParked(taking, request)
  const plan = queue.isControlled ? planTake(taking, flow, Math.min(most, MAX_TAKEN), parked) : undefined
  const grouped = new GroupedReader(taking)
  const { chosen, groups, early, waiting } = select(taking, wanted, plan, grouped)
  const packed = chosen.filter((one) => 'revision' in one)
  const isPacked = claimPacked(taking, { ...request, packs }, packed, timeMs)
  // After the claims, or the index would drop a group between its last ready job and that job's claim.
  grouped.commit()
  for (const { id, job, atMs } of early) postpone(taking, id, job, atMs)
  const value = utf8(`${request.mark} ${timeMs}`)
  const jobs: TakenJob[] = []
  for (const one of chosen) {
    if ('revision' in one) {
      const record = one.record === undefined && needsRecords ? count(taking, one.id, flow?.defaults) : undefined
      const about = one.record === undefined ? record && encodedKeyValue(record) : asMetadata(one.record)
      jobs.push({ job: asKeyValue(queue, one), about, isPacked })
      continue
    }
    const claimed = write.put({ ...PUT_DEFAULTS, key: keyOf(queue, 'claims', one.id), value, lease: request.lease })
    if (!claimed.ok) return claimed
    const record = one.about !== undefined || needsRecords ? count(taking, one.id, flow?.defaults) : undefined
    const about = record && encodedKeyValue(record)
    jobs.push({ job: encodedKeyValue(one.job), about, createdMs: createdMsOf(one, command) })
  }
  if (plan !== undefined) recordTurns(taking, flow, plan, { chosen, groups })
  const nextDueMs = due.hasMoved || early.length > 0 ? findDueJobs(taking, 1).firstMs : due.firstMs
  return ok({ jobs, waiting: waiting + swept + Number(plan?.hasBacklog === true || isBehind), nextDueMs })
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
  wanted: Wanted,
  plan: TakePlan | undefined,
  grouped: GroupedReader,
): Omit<Turns, 'deferred'> & { readonly waiting: number } {
  const isUnconstrained = plan === undefined || plan.isUnconstrained
  const share = plan?.turns.filter((group) => group === undefined).length ?? 0
  let ungrouped: ReturnType<typeof choose> = { chosen: [], early: [], waiting: 0 }
  if (isUnconstrained || share > 0) {
    const due = wanted.dueSegments.length === 0 ? undefined : new DueReader(taking, wanted.dueSegments)
    const segments = new SegmentReader(taking, Math.min(MAX_PACKED_COUNTED, MAX_TAKEN + wanted.counted), due)
    const found = choose(taking, isUnconstrained ? wanted : { ...wanted, most: share, limit: share }, segments)
    segments.commit()
    ungrouped = { ...found, waiting: Math.min(found.waiting + segments.waiting, wanted.counted) }
  }
  if (isUnconstrained) return { ...ungrouped, groups: [] }
  const { chosen, groups, early, deferred } = chooseByTurn(taking, plan, ungrouped.chosen, grouped)
  const missed = Math.min(share - ungrouped.chosen.length, ungrouped.waiting)
  const waiting = Math.min(plan.waiting + deferred + missed, MAX_WAITING_COUNTED)
  return { chosen, groups, early: [...ungrouped.early, ...early], waiting }
}

function asKeyValue(queue: IndexedQueue, { id, value, revision }: PackedJob): Uint8Array {
  const key = keyOf(queue, 'jobs', id)
  return encodeKeyValue({ key, value, createRevision: revision, modRevision: revision, version: 1, lease: 0n })
}

/** A packed job's record as unpacking would store it. Workers read only its value and its version. */
const asMetadata = memoize((value: Uint8Array) =>
  encodeKeyValue({ key: EMPTY, value, createRevision: 0, modRevision: 0, version: 1, lease: 0n }),
)

/**
 * Selects the jobs to claim. `early` are jobs that a client with a skewed clock promoted too soon. `waiting` counts the
 * remaining ready jobs without reading their records, which would cost more than the claim.
 */
function choose(
  { write, queues, queue, timeMs }: TakeContext,
  { most, limit, sparesOptions, sparesNonces }: Wanted,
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
  // The jobs of a segment share their records, so each is rewritten once.
  const start = memoize((record: Uint8Array) =>
    startedRecord(record, queue.isControlled ? { defaults: queues.defaults(queue) } : undefined),
  )
  const choosePacked = (before?: Uint8Array): void => {
    while (!isFull) {
      const job = segments.peek(before)
      if (job === undefined) return
      const started = job.record && start(job.record)
      isFull = chosen.length >= most && started !== undefined && !(sparesOptions && started.hasRetries)
      if (isFull) return
      segments.advance()
      isFull = chosen.push(started === undefined ? job : { ...job, record: started.record }) === limit
    }
  }
  queues.visit(queue, 'free', (id, order) => {
    choosePacked(order)
    isFull ||= segments.isBlockedBefore(order)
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
      (isSpare && about !== undefined && !(sparesNonces && isPlainRecord(about))) ||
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
