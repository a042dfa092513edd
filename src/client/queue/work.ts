/** The worker loop: claim a job, run the handler, then complete the job and claim the next in one transaction. */
import type { OptionNames } from '../../platform/base/index.ts'
import { callback, failure, messageOf, SkeinError } from '../../platform/base/index.ts'
import type { Timer } from '../../platform/world/index.ts'
import { tellUnknown } from '../option-names.ts'
import { checkTypes } from '../option-types.ts'
import type { HoldOptions } from '../scope.ts'
import { willPass } from '../scope.ts'
import type { Operation } from '../keys/transaction.ts'
import { isOperation } from '../keys/transaction.ts'
import type { Trouble } from '../trouble.ts'
import { createTrouble } from '../trouble.ts'
import { failSurely } from './failing.ts'
import type { Taking } from './claims.ts'
import { attempt, hasFreeJobs } from './free-jobs.ts'
import type { FinishedJob } from './hold.ts'
import type { Hold, Session } from './session.ts'
import { complete, giveBack, lost } from './hold.ts'
import { inTurn } from './in-turn.ts'
import { interrupt, LATE, orLate } from './interrupted.ts'
import { limitTime } from './limit.ts'
import { askServers } from './served.ts'
import { pauseAfter } from './session.ts'
import { mayBegin, take } from './taking.ts'

export type WorkOptions = Pick<HoldOptions, 'ttlSeconds'> & {
  /** How many jobs run concurrently, from 0 to 10,000. Default: 1. */
  readonly concurrency?: number
  /** Aborting this signal does the same as `stop`. */
  readonly signal?: AbortSignal
  /**
   * Called when a job fails, its claim is lost, or claiming fails; the worker continues. By default, a process warning
   * is emitted for dead-lettered jobs and persistent claim errors.
   */
  readonly onError?: (error: unknown, jobId: string | undefined) => void
}

export type StopOptions = { readonly withinMs?: number }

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

/** A completion with more operations than this does not also claim the next job. The transaction limit is 128. */
const MOST_OPERATIONS = 64
/** With fewer free jobs than this, workers do not prefetch, so each job goes to the first available worker. */
const MANY = 20
/** A worker prefetches at most one fifth of the free jobs. */
const SHARE = 5
const SPARE_MS = 60
/** Servers hand out at most 16 jobs per `take`. */
const MOST_SPARE = 15
/** How long to complete jobs singly after a batched completion failed (two jobs wrote the same key, say). */
const ALONE_MS = 60_000
/** The limit on `concurrency`; each unit runs its own worker loop. */
const MOST_AT_ONCE = 10_000
/** How long `stop({ withinMs })` additionally waits for unfinished jobs to be requeued. */
const GIVING_BACK_MS = 5_000
const STOP: OptionNames<StopOptions> = { withinMs: true }

type Work = {
  readonly sessionOf: () => Session
  readonly handle: (hold: Hold, session: Session) => Promise<unknown>
  /** Aborted when the worker stops claiming jobs. */
  readonly stopping: AbortSignal
  /** Aborted when the stop deadline (`withinMs`) has passed. */
  readonly late: AbortSignal
  readonly onError: WorkOptions['onError']
  /** Reports errors in claiming jobs. */
  readonly trouble: Trouble
}

export function startWork(
  sessionOf: () => Session,
  handle: (hold: Hold, session: Session) => Promise<unknown>,
  options: WorkOptions,
): Worker {
  checkTypes(options)
  const concurrency = options.concurrency ?? 1
  if (concurrency > MOST_AT_ONCE)
    throw new SkeinError(failure('invalid-request', `concurrency is at most ${MOST_AT_ONCE}, not ${concurrency}`))
  const [controller, late] = [new AbortController(), new AbortController()]
  const { world, records } = sessionOf()
  const onError =
    options.onError && callback(world.warn, `the function onError of a worker of ${records.name}`, options.onError)
  const trouble = createTrouble(
    world,
    `a worker of the queue ${records.name} gets no jobs`,
    onError && ((error) => onError(error, undefined)),
  )
  const work = { sessionOf, handle, stopping: controller.signal, late: late.signal, onError, trouble }
  const unheard = world.signals.on(options.signal, () => controller.abort())
  if (options.signal?.aborted === true) controller.abort()
  const places = Array.from({ length: concurrency }, async () => workOn(work))
  const stopped = Promise.all(places).then(unheard)
  const stop: Worker['stop'] = async (given) => {
    // `stop` is often passed as a callback, so it may be called with null.
    const how: StopOptions = given ?? {}
    const withinMs = how.withinMs ?? Number.POSITIVE_INFINITY
    tellUnknown(world.warn, 'worker.stop', how, STOP)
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
      await wait(GIVING_BACK_MS)
    }
    await Promise.race([stopped, leave()])
    timer?.cancel()
    return undefined
  }
  return { stop, stopped, [Symbol.asyncDispose]: stop }
}

/** Processes jobs sequentially until the worker is stopped or its client is closed. */
async function workOn(work: Work): Promise<void> {
  const { sessionOf, stopping, trouble } = work
  let failures = 0
  let next: readonly Hold[] = []
  while (!stopping.aborted) {
    const session = sessionOf()
    try {
      const holds = next.length > 0 ? next : [await take(session, { signal: stopping }, true)]
      next = []
      next = await workAt(
        work,
        session,
        holds.filter((hold) => hold !== undefined),
      )
      failures = 0
      trouble.isOver()
    } catch (error) {
      if (stopping.aborted) break
      if (isClosed(error)) return
      trouble.tell(error)
      await pauseAfter(session.world, failures)
      failures = willPass(error) ? 0 : failures + 1
    }
  }
  await Promise.all(next.map(async (hold) => giveBack(sessionOf(), hold)))
}

function isClosed(error: unknown): boolean {
  return error instanceof SkeinError && error.code === 'connection-lost' && !error.retryable
}

/** Whether the claim was lost because the application closed its client, which needs no error report. */
function endedByClosing({ lease: { signal } }: Hold): boolean {
  return signal.reason instanceof SkeinError && signal.reason.code === 'connection-lost'
}

/** The last batch's job count, duration and number of completion operations. */
type Last = { readonly jobs: number; readonly tookMs: number; readonly writes: number }

async function nextOf(session: Session, last: Last): Promise<Taking | undefined> {
  if (!session.served.isOn) return hasFreeJobs(session) ? attempt(session, 1) : undefined
  return askServers(session, 1, spareOf(session, last))
}

/** How many extra jobs to prefetch, estimated from the last batch. */
function spareOf({ served, world }: Session, { jobs, tookMs, writes }: Last): number {
  if (served.waiting < MANY || world.clock.monotonicMs() < served.aloneUntilMs) return 0
  // The whole batch's operations must fit in one completing transaction.
  const fit = MOST_OPERATIONS / (1 + writes / jobs)
  return Math.floor(Math.min(MOST_SPARE, served.waiting / SHARE, (SPARE_MS * jobs) / tookMs, fit))
}

/** Processes a batch, and resolves with the next one if the completing transaction claimed any. */
async function workAt(work: Work, session: Session, holds: readonly Hold[]): Promise<readonly Hold[]> {
  const { clock } = session.world
  const beganMs = clock.monotonicMs()
  const done = await inTurn(session, holds, work.stopping, {
    work: async (hold) => workAtOne(work, session, hold),
    end: async (one) => endAlone(work, session, one),
  })
  if (done.length === 0) return []
  const tookMs = clock.monotonicMs() - beganMs
  const writes = done.reduce((sum, { operations }) => sum + operations.length, 0)
  const hasRoom = writes <= MOST_OPERATIONS && session.waiters.size === 0
  // Failing to prepare the next claim must not block this completion.
  const last = { jobs: holds.length, tookMs, writes }
  const next = hasRoom && !work.stopping.aborted ? await nextOf(session, last).catch(() => undefined) : undefined
  const taken = await end(work, session, done, next)
  const begun = await Promise.all(taken.map(async (hold) => mayBegin(session, hold)))
  return taken.filter((_, i) => begun[i])
}

async function workAtOne(work: Work, session: Session, hold: Hold): Promise<FinishedJob | undefined> {
  const { onError, late } = work
  if (late.aborted) return giveBack(session, hold).then(() => undefined)
  const stopCounting = limitTime(session, hold, (error, isDead) => {
    if (onError !== undefined) onError(error, hold.job.key)
    else if (isDead) tellDead(session, hold, error)
  })
  try {
    const outcome = await orLate(work.handle(hold, session), session.world.signals, late)
    stopCounting()
    await hold.overtime
    // The time limit has already failed this attempt.
    if (hold.overtime !== undefined) return undefined
    // The claim was lost, so the handler's result is discarded: report that.
    if (hold.isLost() && !endedByClosing(hold)) onError?.(lost(hold.job.key), hold.job.key)
    if (hold.isOver()) return undefined
    if (outcome !== LATE) return { hold, operations: operationsIn(outcome) }
    const reason = await interrupt(session, hold)
    if (reason === undefined) return undefined
    // Abort the handler at once, even if no server is reachable to record the failure.
    hold.abort(reason)
    await failed(work, session, hold, reason)
    return undefined
  } catch (error) {
    stopCounting()
    await failed(work, session, hold, error)
    return undefined
  }
}

/** Extracts the operations from a handler's result. Anything else, such as a mail server's response, is ignored. */
function operationsIn(outcome: unknown): readonly Operation<unknown>[] {
  return (Array.isArray(outcome) ? (outcome as readonly unknown[]) : [outcome]).filter(isOperation)
}

/** Completes finished jobs, in one transaction if possible, and resolves with the next claimed ones. */
async function end(
  work: Work,
  session: Session,
  done: readonly FinishedJob[],
  next?: Taking,
): Promise<readonly Hold[]> {
  try {
    return await complete(session, done, next)
  } catch (error) {
    // One job or the next claim may be at fault, so fall back to completing each job separately.
    if (done.length > 1) session.served.aloneUntilMs = session.world.clock.monotonicMs() + ALONE_MS
    for (const one of done) {
      if (one.hold.isOver()) await failed(work, session, one.hold, error)
      else await endAlone(work, session, one)
    }
    return []
  }
}

/**
 * Completes one job, with retries. It counts as failed only if the handler's own writes are permanently rejected. After
 * other errors (a revoked permission, say) the work is done, and a new attempt would repeat it.
 */
async function endAlone(work: Work, session: Session, done: FinishedJob): Promise<void> {
  for (let failures = 0; ; failures++) {
    try {
      await complete(session, [done])
      return
    } catch (error) {
      const isRefused = !willPass(error) && (done.operations.length > 0 || work.stopping.aborted || isClosed(error))
      if (done.hold.isOver() || isRefused) return failed(work, session, done.hold, error)
      work.trouble.tell(error)
      await pauseAfter(session.world, failures)
    }
  }
}

function tellDead({ deaths }: Session, { job }: Hold, error: unknown): void {
  deaths.tell(new Error(`${job.key}: ${messageOf(error)}`))
}

async function failed({ onError }: Work, session: Session, hold: Hold, error: unknown): Promise<void> {
  // The job has already timed out, and that was reported.
  if (hold.overtime !== undefined) return hold.overtime
  const { key: id } = hold.job
  onError?.(error, id)
  if (hold.isOver()) return
  await failSurely(session, hold, error, {
    ended(isDead) {
      if (isDead && onError === undefined) tellDead(session, hold, error)
    },
    refused: (why) => onError?.(why, id),
  })
}
