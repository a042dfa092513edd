/**
 * Completes, requeues or fails a claimed job. Each is one transaction fenced by the claim, so a worker that was paused
 * past its lease cannot affect a job that another worker now has.
 */
import { failure, messageOf, SkeinError } from '../../platform/base/index.ts'
import type { Entry } from '../keys/entry.ts'
import type { Lease } from '../lease-types.ts'
import { stillExists } from '../locks/wait-queue.ts'
import type { Operation } from '../keys/transaction.ts'
import type { ClaimAttempt, Taken } from './claims.ts'
import { claimText } from './claims.ts'
import { removeWith } from './completed-jobs.ts'
import { delayOperations } from './delayed-jobs.ts'
import type { JobMetadata, Records } from './key-layout.ts'
import { keyIn, attemptsOf, DEFAULT_METADATA } from './key-layout.ts'
import type { ClaimedJob, Session } from './session.ts'
import { scheduleLeaseRelease } from './session-lease.ts'

const MAX_BACKOFF_MS = 86_400_000
const MAX_ERROR_LENGTH = 1_000

export function claimedJobOf(session: Session, { job, about }: Taken, revision: number, lease: Lease): ClaimedJob {
  const { world, records, inHand, endings } = session
  const place = { key: keyIn(records.claims, job.key), token: revision }
  /** Created lazily, because most handlers never read the signal. */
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
    place,
    lease,
    held: stillExists(place),
    sinceMs: world.clock.wallMs(),
    get signal() {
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

/** The number of this attempt, starting at 1. */
export function attemptOf({ about }: ClaimedJob): number {
  return about === undefined ? 1 : attemptsOf(about)
}

/** A job whose handler has finished, with the operations to commit on its completion. */
export type FinishedJob = { readonly hold: ClaimedJob; readonly operations: readonly Operation<unknown>[] }

/**
 * Completes jobs in one transaction, which also claims the next ones if `next` is given. Rejects with `lease-lost`,
 * writing nothing, if any claim was lost.
 */
export async function complete(
  session: Session,
  all: readonly FinishedJob[],
  next?: ClaimAttempt,
): Promise<readonly ClaimedJob[]> {
  const writes = all.flatMap((done) => endOf(session.records, done))
  const holds = all.map(({ hold }) => hold)
  const commit = async (removals: readonly Operation<unknown>[]) =>
    session.client
      .txn()
      .if(...all.map(({ hold }) => hold.held))
      .do(...writes, ...removals, ...(next?.operations ?? []))
      .commit()
  try {
    const { succeeded, results, revision } = await removeWith(session, holds, commit)
    // If a batch fails, the response does not say which claim was lost, so keep them all open.
    if (succeeded || all.length === 1) for (const { hold } of all) hold.end('the job is done')
    if (!succeeded) throw lost(all.map(({ hold }) => hold.job.key).join(', '))
    if (next === undefined) return []
    const taken = next.settle(results.slice(writes.length + all.length))
    return taken.map((one) => claimedJobOf(session, one, revision, next.lease))
  } catch (error) {
    next?.giveUp()
    throw error
  }
}

/** The writes that accompany a job's removal: claim and metadata deletion, and the application's operations. */
function endOf({ claims, about }: Records, { hold, operations }: FinishedJob): readonly Operation<unknown>[] {
  const id = hold.job.key
  const known = hold.about === undefined ? [] : [about.op.delete(id)]
  return [claims.op.delete(id), ...known, ...operations]
}

/**
 * Operations that release a claim without counting an attempt. Claiming and this write each bump the metadata's
 * version, hence `writes + 2`.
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
  // Without metadata the claim bumped no version, so start `writes` at -1 to offset the 2 added below.
  const known =
    interruptions === undefined
      ? hold.about?.value
      : { ...(hold.about?.value ?? { ...DEFAULT_METADATA, writes: -1 }), interruptions }
  const operations =
    delayMs === undefined
      ? releaseClaim(records, hold.job.key, known)
      : requeueWithDelay(records, hold.job, known, world.clock.wallMs() + delayMs)
  const end = async (writes: readonly Operation<unknown>[]): Promise<unknown> =>
    client
      .txn()
      .if(hold.held)
      .do(...writes)
      .commit()
  // Invalidate the free-job list: the requeued job is not on it, and may precede all that are.
  session.list.free.clear()
  hold.end('the job was given back')
  await leaving.leave(hold.place.key, hold.lease, async () => {
    try {
      await end(operations)
    } catch (error) {
      // A full store accepts only deletions. Just delete the claim: the attempt counts and the delay is lost.
      if (!(error instanceof SkeinError) || error.code !== 'quota-exceeded') throw error
      await end([records.claims.op.delete(hold.job.key)])
    }
  })
}

/** Operations that delay a job without counting an attempt. Its key is recreated, so it goes to the back. */
function requeueWithDelay(
  records: Records,
  { key: id, bytes }: Entry<Uint8Array>,
  known: JobMetadata | undefined,
  atMs: number,
): readonly Operation<unknown>[] {
  // Without metadata the claim bumped no version, so only this first write is discounted.
  const about =
    known === undefined ? { ...DEFAULT_METADATA, writes: 1, atMs } : { ...known, writes: known.writes + 2, atMs }
  const removal = [records.jobs.op.delete(id), records.claims.op.delete(id)]
  return [...removal, records.about.op.put(id, about), ...delayOperations(records, id, bytes, atMs)]
}

/** Fails the current attempt: schedules a retry with backoff, or dead-letters the job and resolves with true. */
export async function fail(session: Session, hold: ClaimedJob, error: unknown): Promise<boolean> {
  const { client, world, records } = session
  const { jobs, claims, about, dead, why } = records
  const { key: id, bytes } = hold.job
  const known = hold.about?.value ?? DEFAULT_METADATA
  // A claim made after all attempts are used up only serves to dead-letter the job, and does not count.
  const tries = Math.min(attemptOf(hold), known.attempts)
  const isDead = tries >= known.attempts
  const failedMs = world.clock.wallMs()
  const withError = { ...known, error: messageOf(error).slice(0, MAX_ERROR_LENGTH), failedMs }
  const atMs = failedMs + Math.min(MAX_BACKOFF_MS, known.backoffMs * known.backoffFactor ** (tries - 1))
  // This write bumps the metadata's version, but is not an attempt.
  const again = { ...withError, atMs, writes: hold.about === undefined ? 0 : known.writes + 1 }
  const next = isDead
    ? [about.op.delete(id), dead.op.put(id, bytes), why.op.put(id, { ...withError, tries })]
    : [about.op.put(id, again), ...delayOperations(records, id, bytes, atMs)]
  const { succeeded } = await client
    .txn()
    .if(hold.held)
    .do(jobs.op.delete(id), claims.op.delete(id), ...next)
    .commit()
  hold.end(isDead ? 'the job has failed for the last time' : 'the job has failed, and is tried again later')
  if (!succeeded) throw lost(hold.job.key)
  return isDead
}

/** Re-delays a job that a client with a fast clock promoted too early. Does not count as an attempt. */
export async function postpone(session: Session, hold: ClaimedJob, about: JobMetadata, atMs: number): Promise<void> {
  const { client, records } = session
  const { key: id, bytes } = hold.job
  const { jobs } = records
  await client
    .txn()
    .if(hold.held)
    .do(jobs.op.delete(id), ...releaseClaim(records, id, about), ...delayOperations(records, id, bytes, atMs))
    .commit()
  hold.end('the time of the job has not come')
}

/** Writes the job's progress into its claim, where job listings show it. */
export async function reportProgress(
  session: Session,
  hold: ClaimedJob,
  progressJson: string | undefined,
): Promise<void> {
  const { client, mark, records } = session
  const said = claimText(mark, hold.sinceMs, progressJson)
  const put = records.claims.op.put(hold.job.key, said, { lease: hold.lease })
  const { succeeded } = await client.txn().if(hold.held).do(put).commit()
  if (!succeeded) throw lost(hold.job.key)
}

export function lost(id: string): SkeinError {
  return new SkeinError(failure('lease-lost', `the job ${id} is not this worker's any more`))
}
