/**
 * Completes or requeues a claimed job. Each is one transaction fenced by the claim, so a worker that was paused
 * past its lease cannot affect a job that another worker now has.
 */
import { failure, SkeinError } from '../../../platform/base/index.ts'
import type { Lease } from '../../lease-types.ts'
import { stillExists } from '../../locks/wait-queue.ts'
import type { Operation } from '../../keys/transaction.ts'
import { claimText, type ClaimAttempt, type Taken } from '../claims.ts'
import { retainWith } from '../completed-jobs.ts'
import { delayOperations } from '../delayed-jobs.ts'
import { keyIn, attemptsOf, isKeyTooLong, plainMetadata, type JobMetadata, type Records } from '../key-layout.ts'
import { packedOperation } from '../packed.ts'
import { withResults } from '../results.ts'
import { withEarlierRecords } from '../reused-ids.ts'
import type { ClaimedJob, Session } from './session.ts'
import { scheduleLeaseRelease } from './session-lease.ts'

/** A nested transaction may have only as many operations as its parent has left. */
const OPERATIONS_PER_NESTED_TXN = 16
/** How often a delay that a full store rejected is written again. */
const FULL_STORE_RETRY_MS = 5_000

export function claimedJobOf(
  session: Session,
  { job, about, batch }: Taken,
  revision: number,
  lease: Lease,
): ClaimedJob {
  const { world, records, inHand, endings } = session
  const place = { key: keyIn(records.claims, job.key), token: revision }
  /** The job's AbortController is created lazily, because most handlers never read `job.signal`. */
  let controller: AbortController | undefined
  let ended: unknown
  const end = (reason: unknown): void => {
    off()
    if (ended !== undefined) return
    ended = reason
    controller?.abort(reason)
    if (inHand.get(job.key) === hold) inHand.delete(job.key)
    scheduleLeaseRelease(session)
  }
  const off = world.signals.on(lease.signal, () => end(lease.signal.reason))
  const hold: ClaimedJob = {
    job,
    about,
    defaults: session.settings.defaults,
    place,
    lease,
    held: batch === undefined ? stillExists(place) : { compare: { ...stillExists(place).compare, batch } },
    batch,
    isUnpacked: batch === undefined,
    sinceMs: world.clock.wallMs(),
    signal() {
      controller ??= new AbortController()
      if (ended !== undefined) controller.abort(ended)
      return controller.signal
    },
    isOver: () => ended !== undefined,
    isLost: () => ended !== undefined && ended === lease.signal.reason,
    overtime: undefined,
    abort(reason) {
      controller ??= new AbortController()
      controller.abort(reason)
    },
    end(why) {
      const reason = endings.get(why) ?? new SkeinError(failure('cancelled', why))
      endings.set(why, reason)
      end(reason)
    },
  }
  inHand.set(job.key, hold)
  if (lease.signal.aborted) end(lease.signal.reason)
  return hold
}

/** The job's metadata, or what it would be for a plain job. */
export function metadataOf({ about, defaults }: ClaimedJob): JobMetadata {
  return about?.value ?? plainMetadata(defaults)
}

/** The number of the job's current attempt, starting at 1. */
export function attemptOf({ about }: ClaimedJob): number {
  return about === undefined ? 1 : attemptsOf(about)
}

/** A job whose handler has finished, with the operations to commit on its completion. */
export type FinishedJob = {
  readonly hold: ClaimedJob
  readonly operations: readonly Operation<unknown>[]
  readonly result?: unknown
}

/**
 * Completes jobs in one transaction, which also claims the next ones if `next` is given. Rejects with `lease-lost`,
 * writing nothing, if any claim was lost.
 */
export async function complete(
  session: Session,
  all: readonly FinishedJob[],
  next?: ClaimAttempt,
): Promise<readonly ClaimedJob[]> {
  const holds = all.map(({ hold }) => hold)
  const writes = all.flatMap(({ operations }) => operations)
  const ids = holds.map(({ job }) => job.key)
  const commit = async (retained: readonly Operation<unknown>[]) =>
    withEarlierRecords(session, { ids, written: retained }, async (stale) =>
      session.client
        .txn()
        .if(...all.map(({ hold }) => hold.held))
        .do(...removalsOf(session, holds, [...retained, ...stale]), ...writes, ...(next?.operations ?? []))
        .commit(),
    )
  try {
    const { succeeded, results, revision } = await withResults(session, all, async (puts) =>
      retainWith(session, holds, async (retained) => commit([...puts, ...retained])),
    )
    // If completing several jobs fails, the response does not say which claim was lost, so treat them all as still
    // held.
    if (succeeded || all.length === 1) for (const { hold } of all) hold.end('the job is done')
    if (!succeeded) throw lost(ids.join(', '))
    if (next === undefined) return []
    const taken = next.settle(results.slice(results.length - next.operations.length))
    return taken.map((one) => claimedJobOf(session, one, revision, next.lease))
  } catch (error) {
    next?.giveUp()
    throw error
  }
}

/** The operations that remove completed jobs, and write their `retained` records. */
function removalsOf(
  { client, records }: Session,
  holds: readonly ClaimedJob[],
  retained: readonly Operation<unknown>[],
): readonly Operation<unknown>[] {
  const removals: Operation<unknown>[] = []
  const batches = new Map<string, string[]>()
  for (const {
    job: { key: id },
    about,
    batch,
  } of holds) {
    // The job goes before its claim, or the servers would index it as free in between.
    if (batch === undefined) removals.push(records.jobs.op.delete(id), records.claims.op.delete(id))
    else if (batches.has(batch)) batches.get(batch)?.push(id)
    else batches.set(batch, [id])
    if (about !== undefined) removals.push(records.about.op.delete(id))
  }
  for (const [batch, ids] of batches) removals.push(packedOperation(records, 'complete', { batch, ids }))
  // Nest the records, the first ones with a removal, to leave the transaction's limit to the application.
  const nested = retained.length === 0 ? [] : [...removals.splice(0, 1), ...retained]
  for (let at = 0; at < nested.length; at += OPERATIONS_PER_NESTED_TXN)
    removals.unshift(
      client
        .txn()
        .do(...nested.slice(at, at + OPERATIONS_PER_NESTED_TXN))
        .nested(),
    )
  return removals
}

/** Gives a packed job its own keys and claim, which everything but completion needs. Does nothing if it was lost. */
export async function unpack({ client, records }: Session, hold: ClaimedJob): Promise<void> {
  if (hold.isUnpacked || hold.batch === undefined) return
  await client
    .txn()
    .do(packedOperation(records, 'unpack', { batch: hold.batch, ids: [hold.job.key] }))
    .commit()
  hold.isUnpacked = true
}

/**
 * Operations that release a job's claim without counting an attempt. Attempts are counted by the metadata key's
 * version, which the claim and this write each bump, hence `writes + 2`.
 */
export function releaseClaim(
  { claims, about }: Records,
  id: string,
  known: JobMetadata | undefined,
): readonly Operation<unknown>[] {
  const uncounted = known && about.op.put(id, { ...known, writes: known.writes + 2 })
  return [claims.op.delete(id), ...(uncounted === undefined ? [] : [uncounted])]
}

/** Options for requeuing a job. `interruptions` is set if its worker was stopped. */
export type RequeueOptions = { readonly delayMs?: number | undefined; readonly interruptions?: number }

/** Requeues a job. With `delayMs` it waits that long and then goes to the back of the queue. */
export async function requeue(session: Session, hold: ClaimedJob, how: RequeueOptions = {}): Promise<void> {
  const { client, leaving, records, world } = session
  const { delayMs, interruptions } = how
  // If the job has no metadata key, claiming it bumped no version: start `writes` at -1, as requeuing adds 2.
  const known =
    interruptions === undefined
      ? hold.about?.value
      : { ...(hold.about?.value ?? { ...metadataOf(hold), writes: -1 }), interruptions }
  const atMs = world.clock.wallMs() + (delayMs ?? 0)
  const operations =
    delayMs === undefined ? releaseClaim(records, hold.job.key, known) : requeueWithDelay(records, hold, known, atMs)
  const end = async (writes: readonly Operation<unknown>[]): Promise<unknown> =>
    client
      .txn()
      .if(hold.held)
      .do(...writes)
      .commit()
  // Clear the cached list of free jobs: the requeued job is not on it, and may precede all that are.
  session.list.free.clear()
  hold.end('the job was requeued')
  const release = async (): Promise<void> => {
    await unpack(session, hold)
    try {
      await end(operations)
    } catch (error) {
      const isFull = error instanceof SkeinError && error.code === 'quota-exceeded'
      if (!isFull && !isKeyTooLong(error)) throw error
      // The claim stands in for a delay that cannot be stored. A full store accepts only its deletion afterwards,
      // which leaves the attempt counted.
      const leftMs = atMs - world.clock.wallMs()
      if (leftMs > 0) keepClaim(session, hold, Math.min(leftMs, FULL_STORE_RETRY_MS), leave)
      else await end([records.claims.op.delete(hold.job.key)])
    }
  }
  const leave = async (): Promise<void> => leaving.leave(hold.place.key, hold.lease, release)
  await leave()
}

/** Keeps the lease of a claim that no worker uses, and calls `then` after `delayMs` unless the lease is lost. */
function keepClaim(session: Session, { lease }: ClaimedJob, delayMs: number, then: () => Promise<void>): void {
  const { clock, signals } = session.world
  if (lease.signal.aborted) return
  session.keptClaims++
  const over = (): void => {
    session.keptClaims--
    scheduleLeaseRelease(session)
  }
  const timer = clock.setTimer(delayMs, () => {
    off()
    void then().finally(over)
  })
  const off = signals.on(lease.signal, () => {
    timer.cancel()
    over()
  })
}

/**
 * Operations that delay a job without counting an attempt. Its key is recreated, so it goes to the back of the queue.
 */
function requeueWithDelay(
  records: Records,
  { job: { key: id, bytes }, defaults }: ClaimedJob,
  known: JobMetadata | undefined,
  atMs: number,
): readonly Operation<unknown>[] {
  // If the job had no metadata key, only this first write of it must be excluded from the attempt count.
  const about =
    known === undefined ? { ...plainMetadata(defaults), writes: 1, atMs } : { ...known, writes: known.writes + 2, atMs }
  const removal = [records.jobs.op.delete(id), records.claims.op.delete(id)]
  return [...removal, records.about.op.put(id, about), ...delayOperations(records, id, bytes, atMs)]
}

/** Delays a job again that a client with a fast clock made ready too early. Does not count as an attempt. */
export async function postpone(session: Session, hold: ClaimedJob, about: JobMetadata, atMs: number): Promise<void> {
  const { client, records } = session
  const { key: id, bytes } = hold.job
  const { jobs } = records
  await client
    .txn()
    .if(hold.held)
    .do(jobs.op.delete(id), ...releaseClaim(records, id, about), ...delayOperations(records, id, bytes, atMs))
    .commit()
  hold.end('the job is not due yet')
}

/** Writes the job's progress into its claim, where job listings show it. */
export async function reportProgress(
  session: Session,
  hold: ClaimedJob,
  progressJson: string | undefined,
): Promise<void> {
  const { client, mark, records } = session
  await unpack(session, hold)
  const claimValue = claimText(mark, hold.sinceMs, progressJson)
  const put = records.claims.op.put(hold.job.key, claimValue, { lease: hold.lease })
  const { succeeded } = await client.txn().if(hold.held).do(put).commit()
  if (!succeeded) throw lost(hold.job.key)
}

export function lost(id: string): SkeinError {
  return new SkeinError(failure('lease-lost', `the job ${id} is not this worker's any more`))
}
