/**
 * Dequeues jobs on the server: promotes delayed jobs that are due and claims the next ready ones, as clients do with
 * their own transactions (client/queue). A paused queue is left untouched. Old log entries are replayed, so this
 * behaviour must never change.
 *
 * Keys already changed by the same transaction are skipped, because a key changes once per revision. So a transaction
 * that requeues a job does not claim it again.
 */
import type { Result } from '../../platform/base/index.ts'
import { concatBytes, documentText, EMPTY, latin1, utf8 } from '../../platform/base/index.ts'
import type { TakeRequest, TxnRequest } from '../../protocol/etcd/index.ts'
import { encodeTakeBody, PUT_DEFAULTS } from '../../protocol/etcd/index.ts'
import { keyFits } from './key-layout.ts'
import { MAX_TAKEN, MAX_TAKEN_BYTES, MAX_WAITING_COUNTED } from './limits.ts'
import type { IndexedQueue, QueueIndex } from './queue-index.ts'
import { encodedKeyValue, isTombstone, storedValue } from './version-encoding.ts'
import type { Write } from './write.ts'

/** Number of zero-padded digits of the timestamp in a delayed job's key, `due/TIME-ID`. */
const TIME_DIGITS = 15
/** Retry delay for a delayed job whose id is in use by another job. */
const ID_CONFLICT_DELAY_MS = 1_000

const NOTHING = { isPreparing: false, waiting: 0, nextDueMs: 0, settings: EMPTY } as const

/** Returns the dequeue (`take`) request if it is the transaction's only content. */
export function soleTake({ compare, success, failure }: TxnRequest): TakeRequest | undefined {
  const [op] = success
  return compare.length === 0 && success.length === 1 && failure.length === 0 && op?.type === 'take'
    ? op.take
    : undefined
}

/** Claims a queue's next jobs and returns the encoded response. `timeMs` is the cluster time, or 0 if not yet known. */
export function takeJobs(write: Write, queues: QueueIndex, request: TakeRequest, timeMs: number): Result<Uint8Array> {
  const queue = queues.find(request.queue)
  if (queue === undefined || queue.restFrom !== undefined || timeMs === 0)
    return write.response(encodeTakeBody([], { ...NOTHING, isPreparing: true, timeMs }))
  const { isPaused, written: settings } = queues.settings(queue)
  if (isPaused) return write.response(encodeTakeBody([], { ...NOTHING, timeMs, settings }))
  const taking = { write, queues, queue, timeMs }
  let movedBytes = 0
  const due = findDueJobs(taking)
  for (const item of due.items) if (movedBytes < MAX_TAKEN_BYTES) movedBytes += makeReady(taking, item)
  const { chosen, early, waiting } = choose(taking, request)
  for (const { id, job, atMs } of early) postpone(taking, id, job, atMs)
  const value = utf8(`${request.mark} ${timeMs}`)
  const jobs: { job: Uint8Array; about: Uint8Array | undefined }[] = []
  for (const { id, job, about: known } of chosen) {
    const claimed = write.put({ ...PUT_DEFAULTS, key: keyOf(queue, 'claims', id), value, lease: request.lease })
    if (!claimed.ok) return claimed
    const about = known && count(taking, id)
    jobs.push({ job: encodedKeyValue(job), about: about && encodedKeyValue(about) })
  }
  const hasMoved = due.items.length + early.length > 0
  const nextDueMs = hasMoved ? findDueJobs(taking).firstMs : due.firstMs
  return write.response(encodeTakeBody(jobs, { isPreparing: false, waiting, nextDueMs, timeMs, settings }))
}

type TakeContext = {
  readonly write: Write
  readonly queues: QueueIndex
  readonly queue: IndexedQueue
  readonly timeMs: number
}

type QueueSection = 'jobs' | 'claims' | 'later' | 'due' | 'about'

function keyOf({ prefix }: IndexedQueue, section: QueueSection, id: Uint8Array): Uint8Array {
  return concatBytes([prefix, utf8(`${section}/`), id])
}

/** A key's current version, including this transaction's changes. Undefined if the key does not exist. */
function live(write: Write, key: Uint8Array): Uint8Array | undefined {
  const stored = keyFits(key) ? write.newest(key) : undefined
  return stored === undefined || isTombstone(stored) ? undefined : stored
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

/** An unclaimed job, with its metadata record (`about/ID`) if it has one. */
type ReadyJob = { readonly id: Uint8Array; readonly job: Uint8Array; readonly about: Uint8Array | undefined }

/**
 * Selects the jobs to claim. `early` are jobs that a client with a skewed clock promoted too soon. `waiting` counts the
 * remaining ready jobs without reading their records, which would cost more than the claim.
 */
function choose(
  { write, queues, queue, timeMs }: TakeContext,
  { most, spare }: Pick<TakeRequest, 'most' | 'spare'>,
): { chosen: readonly ReadyJob[]; early: readonly (ReadyJob & { readonly atMs: number })[]; waiting: number } {
  const chosen: ReadyJob[] = []
  const early: (ReadyJob & { atMs: number })[] = []
  let sizeBytes = 0
  let waiting = 0
  let isFull = most + spare === 0
  queues.visit(queue, 'free', (id) => {
    if (isFull) return ++waiting < MAX_WAITING_COUNTED
    const claims = keyOf(queue, 'claims', id)
    if (!keyFits(claims) || write.hasChanged(claims)) return true
    // A job's `about/` key is shorter than its `claims/` key, so it is within the key size limit too.
    const newest = write.newest(keyOf(queue, 'about', id))
    if (write.hasMade(newest)) return true
    const about = newest === undefined || isTombstone(newest) ? undefined : newest
    const atMs = notBefore(about)
    const job = live(write, keyOf(queue, 'jobs', id)) as Uint8Array
    if (atMs > timeMs) {
      if (early.length < MAX_TAKEN) early.push({ id, job, about, atMs })
      return true
    }
    const isSpare = chosen.length >= most
    // Stop at the first job that cannot be claimed, to preserve queue order.
    isFull = (isSpare && about !== undefined) || (chosen.length > 0 && sizeBytes + job.length > MAX_TAKEN_BYTES)
    if (isFull) return ++waiting < MAX_WAITING_COUNTED
    chosen.push({ id, job, about })
    sizeBytes += job.length
    isFull = chosen.length === most + spare
    return true
  })
  return { chosen, early, waiting }
}

/** The job's earliest start time, from its client-written and therefore untrusted `about/ID` record. */
function notBefore(about: Uint8Array | undefined): number {
  if (about === undefined) return 0
  try {
    const parsed: unknown = JSON.parse(documentText(storedValue(about)))
    const atMs: unknown = typeof parsed === 'object' && parsed !== null && 'atMs' in parsed ? parsed.atMs : 0
    return typeof atMs === 'number' && atMs < 10 ** TIME_DIGITS ? atMs : 0
  } catch {
    return 0
  }
}

/** Moves a job back to the delayed list, due at `atMs`. */
function postpone({ write, queue }: TakeContext, id: Uint8Array, job: Uint8Array, atMs: number): void {
  const [due, later, jobs] = [dueKey(queue, atMs, id), keyOf(queue, 'later', id), keyOf(queue, 'jobs', id)]
  if ([due, later, jobs].some((key) => !keyFits(key) || write.hasChanged(key))) return
  write.put({ ...PUT_DEFAULTS, key: later, value: storedValue(job) })
  write.put({ ...PUT_DEFAULTS, key: due })
  write.deleteKeys([jobs])
}

/** The `about/ID` record of a job with default options, as clients write it. */
export const DEFAULT_JOB_METADATA = '{"attempts":10,"backoffMs":1000,"backoffFactor":2,"writes":0}'

/**
 * Counts the attempt of a worker whose lease ended, if the job has no `about/ID` record yet, so that a poison job is
 * eventually dead-lettered while other jobs need no record. `claim` was just deleted with that lease.
 */
export function countLostAttempt(write: Write, queues: QueueIndex, claim: Uint8Array): void {
  for (const { queue, id } of queues.claimedBy(claim)) {
    const about = keyOf(queue, 'about', id)
    if (live(write, keyOf(queue, 'jobs', id)) === undefined || live(write, about) !== undefined) continue
    if (!write.hasChanged(about)) write.put({ ...PUT_DEFAULTS, key: about, value: utf8(DEFAULT_JOB_METADATA) })
  }
}

/** Counts an attempt by rewriting the job's `about/ID` record, which bumps its version. Returns the record. */
function count({ write, queue }: TakeContext, id: Uint8Array): Uint8Array | undefined {
  const key = keyOf(queue, 'about', id)
  write.put({ ...PUT_DEFAULTS, key, ignoreValue: true })
  return write.newest(key)
}
