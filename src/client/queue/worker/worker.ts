/** The worker loop: claim a job, run the handler, then complete the job and claim the next in one transaction. */
import { callback, failure, messageOf, SkeinError, type OptionNames } from '../../../platform/base/index.ts'
import type { Timer } from '../../../platform/world/index.ts'
import { allowsPrefetch, MAX_BATCH_JOBS } from '../../../protocol/wire/index.ts'
import { warnUnknownOptions } from '../../unknown-options.ts'
import { checkTypes } from '../../rpc/index.ts'
import { isTransient, type HoldOptions } from '../../wait-scope.ts'
import { isOperation, type Operation } from '../../keys/transaction.ts'
import { createErrorReporter, type ErrorReporter } from '../../background-errors.ts'
import { recordFailure } from './record-failure.ts'
import type { ClaimAttempt } from '../claims.ts'
import { attempt, hasFreeJobs } from '../dispatch/client-dispatch.ts'
import { complete, requeue, lost, type FinishedJob } from './claimed-job.ts'
import { resultIn } from '../results.ts'
import { runBatch } from './batch.ts'
import { createGroupCommit, type GroupCommit } from './group-commit.ts'
import { interrupt, LATE, orLate } from './interrupted.ts'
import { limitTime } from './time-limit.ts'
import { MAX_JOBS_PER_TAKE, prepareServerTake } from '../dispatch/server-dispatch.ts'
import { backOff, type ClaimedJob, type Session } from './session.ts'
import { awaitPendingClaims, mayBegin, take } from '../dispatch/take-jobs.ts'

/** The options of a queue's `work`. */
export type WorkOptions = Pick<HoldOptions, 'ttlSeconds'> & {
  /** How many jobs run concurrently, from 0 to 10,000. Default: 1. */
  readonly concurrency?: number
  /** Aborting this signal stops the worker, as `Worker.stop` does. */
  readonly signal?: AbortSignal
  /**
   * Called when a job fails, its claim is lost, or claiming fails; the worker continues. By default, a process warning
   * is emitted for dead-lettered jobs and persistent claim errors.
   */
  readonly onError?: (error: unknown, jobId: string | undefined) => void
}

/** The options of a worker's `stop`. */
export type StopOptions = {
  /** How long running handlers may take to finish. */
  readonly withinMs?: number
}

/** A running worker, which claims jobs and passes them to its handler. */
export interface Worker {
  /**
   * Stops claiming jobs, and resolves once the active ones finish.
   *
   * After `withinMs`, aborts `job.signal` and requeues unfinished jobs for other workers. That does not count as an
   * attempt until a job has been interrupted `attempts` times, so a single-attempt job is dead-lettered, not run again.
   */
  stop(options?: StopOptions): Promise<void>
  /** Resolves once the worker has stopped, including when its client is closed. */
  readonly stopped: Promise<void>
  /** The same as `stop`. */
  [Symbol.asyncDispose](): Promise<void>
}

/**
 * Completing a job also claims the next one only if its handler returned at most this many operations (of 128 allowed).
 */
const MAX_OPERATIONS = 64
/** The limits on each job of a group commit, with which a full one still fits a transaction. */
const GROUP_COMMIT = { maxOperations: 2, maxValueBytes: 4_096 } as const
/** With fewer free jobs than this, workers do not prefetch, so each job goes to the first available worker. */
const PREFETCH_THRESHOLD = 20
/** A worker prefetches at most one fifth of the free jobs. */
const PREFETCH_DIVISOR = 5
const PREFETCH_MS = 60
/** In a batched queue, a worker prefetches this much work however short the queue is. Waking another takes as long. */
const QUICK_MS = 5
/** How long to complete jobs singly after a batched completion failed (two jobs wrote the same key, say). */
const UNBATCHED_MS = 60_000
/** The limit on `concurrency`; each unit runs its own worker loop. */
const MAX_CONCURRENCY = 10_000
/** How long `stop({ withinMs })` additionally waits for unfinished jobs to be requeued. */
const REQUEUE_TIMEOUT_MS = 5_000
const STOP: OptionNames<StopOptions> = { withinMs: true }

type Work = {
  readonly sessionOf: () => Session
  readonly handle: (hold: ClaimedJob, session: Session) => Promise<unknown>
  /** Aborted when the worker stops claiming jobs. */
  readonly stopping: AbortSignal
  /** Aborted when the stop deadline (`withinMs`) has passed. */
  readonly late: AbortSignal
  readonly onError: WorkOptions['onError']
  readonly trouble: ErrorReporter
  readonly groupCommit: GroupCommit
}

export function startWork(
  sessionOf: () => Session,
  handle: (hold: ClaimedJob, session: Session) => Promise<unknown>,
  options: WorkOptions,
): Worker {
  checkTypes(options)
  const concurrency = options.concurrency ?? 1
  if (concurrency > MAX_CONCURRENCY)
    throw new SkeinError(failure('invalid-request', `concurrency is at most ${MAX_CONCURRENCY}, not ${concurrency}`))
  const [controller, late] = [new AbortController(), new AbortController()]
  const { world, records } = sessionOf()
  const onError =
    options.onError && callback(world.warn, `the function onError of a worker of ${records.name}`, options.onError)
  const trouble = createErrorReporter(
    world,
    `a worker of the queue ${records.name} gets no jobs`,
    onError && ((error) => onError(error, undefined)),
  )
  const groupCommit = createGroupCommit(world.clock, Math.min(concurrency, MAX_JOBS_PER_TAKE), async (session, done) =>
    completeTogether(work, session, done),
  )
  const work: Work = {
    sessionOf,
    handle,
    stopping: controller.signal,
    late: late.signal,
    onError,
    trouble,
    groupCommit,
  }
  const unsubscribe = world.signals.on(options.signal, () => controller.abort())
  if (options.signal?.aborted === true) controller.abort()
  const places = Array.from({ length: concurrency }, async () => runWorker(work))
  const stopped = Promise.all(places).then(unsubscribe)
  const stop: Worker['stop'] = async (given) => {
    // `Worker.stop` is often passed as a callback, so its options may be null.
    const how: StopOptions = given ?? {}
    const withinMs = how.withinMs ?? Number.POSITIVE_INFINITY
    warnUnknownOptions(world.warn, 'worker.stop', how, STOP)
    checkTypes({ withinMs })
    if (withinMs < 0) throw new SkeinError(failure('invalid-request', `withinMs is 0 or more, not ${withinMs}`))
    controller.abort()
    if (withinMs === Number.POSITIVE_INFINITY) return stopped
    let timer: Timer | undefined
    const wait = async (ms: number): Promise<void> =>
      new Promise((resolve) => void (timer = world.clock.setTimer(ms, resolve)))
    const leave = async (): Promise<void> => {
      await wait(withinMs)
      late.abort()
      await wait(REQUEUE_TIMEOUT_MS)
    }
    await Promise.race([stopped, leave()])
    timer?.cancel()
    return undefined
  }
  return { stop, stopped, [Symbol.asyncDispose]: stop }
}

/** Processes jobs sequentially until the worker is stopped or its client is closed. */
async function runWorker(work: Work): Promise<void> {
  const { sessionOf, stopping, trouble } = work
  let failures = 0
  let next: readonly ClaimedJob[] = []
  while (!stopping.aborted) {
    const session = sessionOf()
    try {
      const prefetched: ClaimedJob[] = []
      const holds =
        next.length > 0 ? next : [await take(session, { signal: stopping }, true, prefetched), ...prefetched]
      next = []
      next = await processBatch(
        work,
        session,
        holds.filter((hold) => hold !== undefined),
      )
      failures = 0
      trouble.recovered()
    } catch (error) {
      if (stopping.aborted) {
        await awaitPendingClaims(session)
        break
      }
      if (isClosed(error)) return
      trouble.report(error)
      await backOff(session.world, failures)
      failures = isTransient(error) ? 0 : failures + 1
    }
  }
  await Promise.all(next.map(async (hold) => requeue(sessionOf(), hold)))
}

function isClosed(error: unknown): boolean {
  return error instanceof SkeinError && error.code === 'connection-lost' && !error.retryable
}

/** Whether a job's claim was lost because the application closed its client, which needs no error report. */
function endedByClosing({ lease: { signal } }: ClaimedJob): boolean {
  return signal.reason instanceof SkeinError && signal.reason.code === 'connection-lost'
}

/** The last batch's job count, duration and number of completion operations. */
type LastBatch = { readonly jobs: number; readonly tookMs: number; readonly writes: number }

async function nextOf(session: Session, last: LastBatch): Promise<ClaimAttempt | undefined> {
  if (!session.served.isOn) return hasFreeJobs(session) ? attempt(session, 1) : undefined
  return prepareServerTake(session, 1, prefetchCount(session, last))
}

/** How many extra jobs to prefetch, estimated from the last batch. */
function prefetchCount({ served, batching, world }: Session, { jobs, tookMs, writes }: LastBatch): number {
  served.quickJobs = 0
  if (world.clock.monotonicMs() < served.aloneUntilMs) return 0
  // Prefetch only as many jobs as can be completed, with their handlers' operations, in one transaction.
  const fit = MAX_OPERATIONS / (1 + writes / jobs)
  const most = (batching.isOn ? MAX_BATCH_JOBS : MAX_JOBS_PER_TAKE) - 1
  const within = (ms: number): number => Math.floor(Math.min(most, (ms * jobs) / tookMs, fit))
  if (batching.isOn) served.quickJobs = within(QUICK_MS)
  const share = served.waiting < PREFETCH_THRESHOLD ? 0 : Math.floor(served.waiting / PREFETCH_DIVISOR)
  return Math.max(served.quickJobs, Math.min(share, within(PREFETCH_MS)))
}

/** Runs a batch of jobs, and resolves with the next batch if the completing transaction claimed one. */
async function processBatch(
  work: Work,
  session: Session,
  holds: readonly ClaimedJob[],
): Promise<readonly ClaimedJob[]> {
  const { clock } = session.world
  const beganMs = clock.monotonicMs()
  const done = await runBatch(session, holds, work.stopping, {
    work: async (hold) => processJob(work, session, hold),
    end: async (one) => completeOne(work, session, one),
  })
  const [first] = done
  if (first === undefined) return []
  if (done.length === 1 && joinsGroupCommit(session, first)) {
    const successor = await work.groupCommit(session, first)
    return successor !== undefined && (await mayBegin(session, successor)) ? [successor] : []
  }
  const tookMs = clock.monotonicMs() - beganMs
  const writes = done.reduce((sum, { operations }) => sum + operations.length, 0)
  // Waiting workers go first, unless there are jobs for all: quick workers would keep yielding, and never prefetch.
  const hasBacklog = session.batching.isOn && session.served.waiting >= PREFETCH_THRESHOLD
  const hasRoom = writes <= MAX_OPERATIONS && (session.waiters.size === 0 || hasBacklog)
  // An error in preparing to claim the next jobs must not keep the finished ones from being completed.
  const last = { jobs: holds.length, tookMs, writes }
  const next = hasRoom && !work.stopping.aborted ? await nextOf(session, last).catch(() => undefined) : undefined
  const taken = await completeBatch(work, session, done, next)
  const begun = await Promise.all(taken.map(async (hold) => mayBegin(session, hold)))
  return taken.filter((_, i) => begun[i])
}

function joinsGroupCommit({ served, settings, world }: Session, { hold, operations }: FinishedJob): boolean {
  if (!served.isOn || !served.isControlled || world.clock.monotonicMs() < served.aloneUntilMs) return false
  // Prefetching is faster still.
  if (allowsPrefetch(settings) && hold.about === undefined) return false
  // A completion that is too large drops the results and the retained values.
  if (hold.about?.value.keepResult !== undefined || hold.job.bytes.length > GROUP_COMMIT.maxValueBytes) return false
  return operations.length <= GROUP_COMMIT.maxOperations
}

/** Completes the jobs of several worker loops, and claims one for each. Waiting workers go first if jobs are scarce. */
async function completeTogether(
  work: Work,
  session: Session,
  done: readonly FinishedJob[],
): Promise<readonly ClaimedJob[]> {
  const { served, waiters } = session
  const claimsNext = served.isOn && (waiters.size === 0 || served.waiting > 0) && !work.stopping.aborted
  const next = claimsNext ? await prepareServerTake(session, done.length).catch(() => undefined) : undefined
  return completeBatch(work, session, done, next)
}

async function processJob(work: Work, session: Session, hold: ClaimedJob): Promise<FinishedJob | undefined> {
  const { onError, late } = work
  if (late.aborted) return requeue(session, hold).then(() => undefined)
  const stopCounting = limitTime(session, hold, (error, isDead) => {
    if (onError !== undefined) onError(error, hold.job.key)
    else if (isDead) reportDeadJob(session, hold, error)
  })
  try {
    const outcome = await orLate(work.handle(hold, session), session.world.signals, late)
    stopCounting()
    await hold.overtime
    // The job exceeded its time limit, which has already failed this attempt.
    if (hold.overtime !== undefined) return undefined
    // Report to `onError` that the job's claim was lost, so that its handler's result is discarded.
    if (hold.isLost() && !endedByClosing(hold)) onError?.(lost(hold.job.key), hold.job.key)
    if (hold.isOver()) return undefined
    if (outcome !== LATE) return { hold, operations: operationsIn(outcome), result: resultIn(outcome) }
    const reason = await interrupt(session, hold)
    if (reason === undefined) return undefined
    // Abort `job.signal` at once, even if no server is reachable to record the interrupted job as failed.
    hold.abort(reason)
    await failed(work, session, hold, reason)
    return undefined
  } catch (error) {
    stopCounting()
    await failed(work, session, hold, error)
    return undefined
  }
}

/** Extracts the operations from a handler's result. Anything else is at most the job's result. */
function operationsIn(outcome: unknown): readonly Operation<unknown>[] {
  return (Array.isArray(outcome) ? (outcome as readonly unknown[]) : [outcome]).filter(isOperation)
}

/** Completes finished jobs, in one transaction if possible, and resolves with the next claimed ones. */
async function completeBatch(
  work: Work,
  session: Session,
  done: readonly FinishedJob[],
  next?: ClaimAttempt,
): Promise<readonly ClaimedJob[]> {
  try {
    return await complete(session, done, next)
  } catch (error) {
    // If the combined transaction fails, complete each job separately: one job, or claiming the next, may be at fault.
    if (done.length > 1) session.served.aloneUntilMs = session.world.clock.monotonicMs() + UNBATCHED_MS
    for (const one of done) {
      if (one.hold.isOver()) await failed(work, session, one.hold, error)
      else await completeOne(work, session, one)
    }
    return []
  }
}

/**
 * Completes one job, with retries. It counts as failed only if the handler's own writes are permanently rejected. After
 * other errors (a revoked permission, say) the work is done, and a new attempt would repeat it.
 */
async function completeOne(work: Work, session: Session, done: FinishedJob): Promise<void> {
  for (let failures = 0; ; failures++) {
    try {
      await complete(session, [done])
      return
    } catch (error) {
      const isRefused = !isTransient(error) && (done.operations.length > 0 || work.stopping.aborted || isClosed(error))
      if (done.hold.isOver() || isRefused) return failed(work, session, done.hold, error)
      work.trouble.report(error)
      await backOff(session.world, failures)
    }
  }
}

function reportDeadJob({ deadJobReporter: deaths }: Session, { job }: ClaimedJob, error: unknown): void {
  deaths.report(new Error(`${job.key}: ${messageOf(error)}`))
}

async function failed({ onError }: Work, session: Session, hold: ClaimedJob, error: unknown): Promise<void> {
  // The job has already timed out, and that was reported.
  if (hold.overtime !== undefined) return hold.overtime
  const { key: id } = hold.job
  onError?.(error, id)
  if (hold.isOver()) return
  await recordFailure(session, hold, error, {
    ended(isDead) {
      if (isDead && onError === undefined) reportDeadJob(session, hold, error)
    },
    refused: (why) => onError?.(why, id),
  })
}
