/**
 * Claimed packed jobs. The jobs of one `take` share a key, `held/LEASE/MARK`, whose create revision is
 * their fencing token. That key has no lease, because it is the only copy of the jobs. The leased key `workers/LEASE`
 * stands in for it: when that is gone, the jobs are unpacked and free again.
 */
import { EMPTY, err, latin1, ok, text, utf8, type Result } from '../../../platform/base/index.ts'
import type { Compare, PackedRequest, TakeRequest } from '../../../protocol/etcd/index.ts'
import { COMPARE_RESULT, COMPARE_TARGET, PACKED_ACTION, PUT_DEFAULTS } from '../../../protocol/etcd/index.ts'
import type { Batch, PackedJob } from '../../../protocol/wire/index.ts'
import { batchName, encodeBatch, leaseName, locateJob, parseBatchName } from '../../../protocol/wire/index.ts'
import { holds } from '../compare.ts'
import { keyFits } from '../key-layout.ts'
import { releasedRecord } from './job-record.ts'
import { isInSegment } from './segments.ts'
import { storedBatch } from './stored-jobs.ts'
import type { QueueIndex } from './queue-index.ts'
import {
  changedTwice,
  keyOf,
  live,
  recordLostAttempt,
  unpackJob,
  type PackedWrite,
  type Queue,
  type QueueWrite,
} from './queue-keys.ts'
import type { Work } from '../time-slice.ts'
import { storedKey, storedLayout, storedLease } from '../version-encoding.ts'
import type { Write } from '../write.ts'

const CLAIMS = '/claims/'
const JOBS = '/jobs/'
/** Batches that are unpacked at once, which bounds a step to 256 jobs. */
const BATCHES_PER_STEP = 4

type Claim = { readonly lease: bigint; readonly mark: string; readonly sinceMs: number; readonly token: number }
type HeldBatch = Batch & Claim & { readonly key: Uint8Array }

/** Claims jobs that were read from segments: as one batch and returns true, or else by unpacking them. */
export function claimPacked(
  { write, queue }: QueueWrite,
  { lease, mark, packs }: TakeRequest,
  jobs: readonly PackedJob[],
  sinceMs: number,
): boolean {
  if (jobs.length === 0) return false
  const key = keyOf(queue, 'held', batchName(lease, mark))
  const worker = keyOf(queue, 'workers', leaseName(lease))
  const isFree = (one: Uint8Array): boolean => keyFits(one) && live(write, one) === undefined && !write.hasChanged(one)
  const isKnown = isAlive(write, queue, lease)
  if (packs !== true || !isFree(key) || !(isKnown || isFree(worker))) {
    for (const job of jobs) unpackClaimed(write, queue, job, { lease, mark, sinceMs, token: write.next.main })
    return false
  }
  // Backdating tells this key from one with which a client shows its idle workers, and older clients see no difference.
  if (!isKnown) write.put({ ...PUT_DEFAULTS, key: worker, lease }, queue.isCounted ? write.next.main - 1 : undefined)
  write.put({ ...PUT_DEFAULTS, key, value: encodeBatch({ sinceMs, jobs }) })
  return true
}

function isAlive(write: Write, queue: Queue, lease: bigint): boolean {
  const worker = live(write, keyOf(queue, 'workers', leaseName(lease)))
  return worker !== undefined && lease !== 0n && storedLease(worker) === lease
}

/** The claim is backdated to the `take`, so that the worker's token and `held` compare stay valid. */
function unpackClaimed(write: Write, queue: Queue, job: PackedJob, { lease, mark, sinceMs, token }: Claim): void {
  const key = keyOf(queue, 'claims', job.id)
  if (unpackJob(write, queue, job) && live(write, key) === undefined)
    write.put({ ...PUT_DEFAULTS, key, value: utf8(`${mark} ${sinceMs}`), lease }, token)
}

function readBatch(
  name: string,
  key: Uint8Array,
  stored: Uint8Array | undefined,
  withRecords = true,
): HeldBatch | undefined {
  const owner = parseBatchName(name)
  const batch = storedBatch(stored)
  if (stored === undefined || batch === undefined || owner === undefined) return undefined
  const { sinceMs } = batch
  const jobs = withRecords ? batch.jobs : batch.jobs.map(({ id, value, revision }) => ({ id, value, revision }))
  return { key, sinceMs, jobs, lease: owner.lease, mark: owner.mark, token: storedLayout(stored).createRevision }
}

/** Gives some of a batch's jobs their own keys. If the worker is lost, they become free and its attempt counts. */
function unpackHeld(
  write: Write,
  queues: QueueIndex,
  queue: Queue,
  batch: HeldBatch,
  jobs: readonly PackedJob[],
): void {
  const isClaimed = isAlive(write, queue, batch.lease)
  for (const job of jobs) {
    if (isClaimed) unpackClaimed(write, queue, job, batch)
    else if (unpackJob(write, queue, job)) recordLostAttempt(write, queues, queue, job.id)
  }
}

/** Unpacks the first few batches of a lease, or with '' of any lease. Returns the number of jobs. */
export function unpackBatchesOf({ write, queues, queue }: QueueWrite, lease: string): number {
  let count = 0
  for (const name of queues.batches(queue, lease, BATCHES_PER_STEP)) {
    const key = keyOf(queue, 'held', name)
    const stored = live(write, key)
    const batch = write.hasMade(stored) ? undefined : readBatch(text(name), key, stored, queue.isCounted)
    if (batch === undefined) continue
    write.deleteKeys([key])
    unpackHeld(write, queues, queue, batch, batch.jobs)
    count += batch.jobs.length
  }
  return count
}

/** Frees some jobs whose worker's lease disappeared without being revoked, as in a restore. Returns their number. */
export function sweepLostBatches(context: QueueWrite): number {
  let lease: string | undefined
  if (context.queue.seesPacked) context.queues.visit(context.queue, 'lost', (item) => ((lease = latin1(item)), false))
  return lease === undefined ? 0 : unpackBatchesOf(context, lease)
}

/** Completes, unpacks or releases jobs of one batch. Returns whether any of them was still in it. */
export function changeBatch(
  { write, queues, queue, withRecords }: PackedWrite,
  { action, batch: name, ids }: PackedRequest,
): Result<boolean> {
  const key = keyOf(queue, 'held', name)
  const stored = live(write, key)
  if (write.hasMade(stored)) return err(changedTwice(key))
  const batch = readBatch(name, key, stored, withRecords)
  const missing = new Set(ids)
  const [leaving, staying]: [PackedJob[], PackedJob[]] = [[], []]
  for (const job of batch?.jobs ?? [])
    (missing.delete(job.id) || action === PACKED_ACTION.release ? leaving : staying).push(job)
  if (action === PACKED_ACTION.complete)
    for (const id of missing) removeUnpacked({ write, queues, queue, withRecords }, id)
  if (batch === undefined || leaving.length === 0) return ok(false)
  if (staying.length === 0) write.deleteKeys([key])
  else write.put({ ...PUT_DEFAULTS, key, value: encodeBatch({ sinceMs: batch.sinceMs, jobs: staying }) })
  if (action === PACKED_ACTION.unpack) unpackHeld(write, queues, queue, batch, leaving)
  if (action === PACKED_ACTION.release)
    for (const job of leaving) unpackJob(write, queue, { ...job, record: job.record && releasedRecord(job.record) })
  return ok(true)
}

function removeUnpacked({ write, queue, withRecords }: PackedWrite, id: string): void {
  for (const own of [keyOf(queue, 'jobs', id), keyOf(queue, 'claims', id)])
    if (live(write, own) !== undefined) write.deleteKeys([own])
  const key = keyOf(queue, 'about', id)
  const about = withRecords ? live(write, key) : undefined
  // Metadata that this transaction has written is a successor's.
  if (about !== undefined && !write.hasMade(about)) write.deleteKeys([key])
}

/** The stored batches that have any of these jobs. */
export function batchesWith({ write, queues, queue }: QueueWrite, ids: readonly string[]): readonly Uint8Array[] {
  const wanted = new Set(ids)
  return queues.batches(queue, '', Infinity).flatMap((name) => {
    const stored = live(write, keyOf(queue, 'held', name))
    return stored !== undefined && storedBatch(stored)?.jobs.some(({ id }) => wanted.has(id)) === true ? [stored] : []
  })
}

/**
 * Evaluates the compare by which producers of all releases deduplicate, that `jobs/ID` is missing. Undefined for any
 * other, or if the job is not packed: its own key then decides.
 */
export function holdsForPacked(write: Write, queues: QueueIndex, compare: Compare): boolean | undefined {
  const { key, rangeEnd, target, result, operand } = compare
  const isOfVersion = target === COMPARE_TARGET.version && result === COMPARE_RESULT.equal && rangeEnd.length === 0
  // A read-only transaction may be at an older revision than the index.
  if (!isOfVersion || (operand?.type === 'version' && operand.revision !== 0) || !write.isLogged) return undefined
  const name = latin1(key)
  const at = name.lastIndexOf(JOBS)
  const id = name.slice(at + JOBS.length)
  const queue = at < 0 || locateJob(id) === undefined ? undefined : queues.find(key.subarray(0, at))
  if (queue?.isCounted !== true) return undefined
  if (!isInSegment(write, queue, id) && batchesWith({ write, queues, queue }, [id]).length === 0) return undefined
  return false
}

type Decoded = { readonly batch: HeldBatch | undefined; readonly ids: ReadonlySet<string> }

/**
 * Creates the evaluator of one transaction's compares on packed claims. It returns undefined if the job is not in the
 * compare's batch: the job's own claim key then decides.
 */
export function createHeldCompare(): (write: Write, compare: Compare) => boolean | undefined {
  // A worker completes a batch with one compare per job, so decode the batch once.
  let last: (Decoded & { readonly name: string; readonly prefix: string }) | undefined
  return (write, compare) => {
    const { key, rangeEnd, batch: name = '' } = compare
    const claim = latin1(key)
    const at = claim.lastIndexOf(CLAIMS)
    if (at < 0 || rangeEnd.length > 0) return undefined
    const [prefix, id] = [claim.slice(0, at), claim.slice(at + CLAIMS.length)]
    if (last?.name !== name || last.prefix !== prefix) {
      const held = keyOf({ prefix: key.subarray(0, at + 1) }, 'held', name)
      const batch = readBatch(name, held, write.earlier(held))
      last = { name, prefix, batch, ids: new Set(batch?.jobs.map((job) => job.id)) }
    }
    if (last.batch === undefined || !last.ids.has(id)) return undefined
    const { token, lease } = last.batch
    return holds(compare, { key, value: EMPTY, createRevision: token, modRevision: token, version: 1, lease })
  }
}

/** Counts the jobs in a queue's batches, before this write. */
export function* countHeld(write: Write, queue: Queue): Work<Result<number>> {
  const from = keyOf(queue, 'held', EMPTY)
  let count = 0
  const problem = yield* write.visitEarlier(from, keyOf(queue, 'held', 'g'), (stored) => {
    const key = storedKey(stored)
    count += readBatch(text(key.subarray(from.length)), key, stored)?.jobs.length ?? 0
    return true
  })
  return problem === undefined ? ok(count) : err(problem)
}
