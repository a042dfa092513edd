/**
 * Runs workers. Each takes a job, passes it to the application's function, ends it according to the result, and takes
 * the next one in the same transaction.
 */
import type { OptionNames } from '../../base/index.ts'
import { callback, failure, messageOf, SkeinError } from '../../base/index.ts'
import type { Timer } from '../../world/index.ts'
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
  /** How many jobs are done at the same time, up to 10,000. The default is 1, and with 0 this worker does none. */
  readonly concurrency?: number
  /** Aborting this signal does the same as `stop`. */
  readonly signal?: AbortSignal
  /**
   * Called with the reason if a job has failed, was lost to another worker, or could not be taken. The worker goes on
   * by itself. Without this function the process gets a warning if a job is dead, or if taking jobs fails in a way that
   * does not pass by itself.
   */
  readonly onError?: (error: unknown, jobId: string | undefined) => void
}

export type StopOptions = { readonly withinMs?: number }

export interface Worker {
  /**
   * Takes no more jobs, and resolves when those in hand are done.
   *
   * With `withinMs` it does not wait for longer. After that time `job.signal` is aborted, and what is not finished is
   * given back, so that another worker begins it at once. This does not count as an attempt, unless it has happened to
   * the job as often as it may be tried. So a job that may be tried once is dead, and not begun again.
   */
  stop(options?: StopOptions): Promise<void>
  /** Resolves when the worker has stopped, also if the reason is that its client was closed. */
  readonly stopped: Promise<void>
  /** The same as `stop`. */
  [Symbol.asyncDispose](): Promise<void>
}

/**
 * The largest number of operations in a completion that still leaves room for taking the next job. A transaction has at
 * most 128.
 */
const MOST_OPERATIONS = 64
/**
 * If fewer jobs than this are free, a worker takes only one at a time, so that each job goes to the worker that can
 * begin it first.
 */
const MANY = 20
/** If more jobs are free, a worker takes at most one fifth of them. */
const SHARE = 5
const SPARE_MS = 60
/** Servers give out at most sixteen jobs at once. */
const MOST_SPARE = 15
/**
 * For how long each job is ended by itself after several could not be ended together, for example because they write
 * the same key.
 */
const ALONE_MS = 60_000
/** Each of them asks for jobs by itself. */
const MOST_AT_ONCE = 10_000
/** A worker that was told how long it may take does not wait longer than this for servers that take no jobs back. */
const GIVING_BACK_MS = 5_000
const STOP: OptionNames<StopOptions> = { withinMs: true }

type Work = {
  readonly sessionOf: () => Session
  readonly handle: (hold: Hold, session: Session) => Promise<unknown>
  /** Aborted when the worker takes no more jobs. */
  readonly stopping: AbortSignal
  /** Aborted when the worker does not wait for the jobs in hand any more. */
  readonly late: AbortSignal
  readonly onError: WorkOptions['onError']
  /** Told of the reasons why no job could be taken. */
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
    // Programs also pass this function to others, which call it with whatever they have to tell, such as null.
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

/** Does one job after the other, until the worker is stopped or its client is closed. */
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

/** A lease ends with this code only if the application has closed its client, and so knows that its work ends. */
function endedByClosing({ lease: { signal } }: Hold): boolean {
  return signal.reason instanceof SkeinError && signal.reason.code === 'connection-lost'
}

/**
 * The jobs that a worker has just done: their number, the time that they took, and the number of operations that end
 * them.
 */
type Last = { readonly jobs: number; readonly tookMs: number; readonly writes: number }

async function nextOf(session: Session, last: Last): Promise<Taking | undefined> {
  if (!session.served.isOn) return hasFreeJobs(session) ? attempt(session, 1) : undefined
  return askServers(session, 1, spareOf(session, last))
}

/**
 * Returns how many jobs a worker takes in addition to the one that it begins at once, assuming that they are like the
 * last ones.
 */
function spareOf({ served, world }: Session, { jobs, tookMs, writes }: Last): number {
  if (served.waiting < MANY || world.clock.monotonicMs() < served.aloneUntilMs) return 0
  // All of these jobs are ended in one transaction, so their operations must fit into it.
  const fit = MOST_OPERATIONS / (1 + writes / jobs)
  return Math.floor(Math.min(MOST_SPARE, served.waiting / SHARE, (SPARE_MS * jobs) / tookMs, fit))
}

/** Does these jobs. Resolves with the next ones, if they could be taken in the transaction that ended these. */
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
  // Finished jobs are ended even if no other job can be taken.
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
    // The function may have ended the job itself, or the time limit was reached before.
    if (hold.overtime !== undefined) return undefined
    // What the function returned is not written, so the application has to hear of it.
    if (hold.isLost() && !endedByClosing(hold)) onError?.(lost(hold.job.key), hold.job.key)
    if (hold.isOver()) return undefined
    if (outcome !== LATE) return { hold, operations: operationsIn(outcome) }
    const reason = await interrupt(session, hold)
    if (reason === undefined) return undefined
    // The application has to stop its work at once, even if no server can be reached now.
    hold.abort(reason)
    await failed(work, session, hold, reason)
    return undefined
  } catch (error) {
    stopCounting()
    await failed(work, session, hold, error)
    return undefined
  }
}

/**
 * Returns the operations in what the application's function returned: one, or those of a list. Functions also return
 * what the last call in them has returned, such as the answer of a mail server. That says nothing about the job.
 */
function operationsIn(outcome: unknown): readonly Operation<unknown>[] {
  return (Array.isArray(outcome) ? (outcome as readonly unknown[]) : [outcome]).filter(isOperation)
}

/** Ends finished jobs, together if possible, and resolves with the next ones. */
async function end(
  work: Work,
  session: Session,
  done: readonly FinishedJob[],
  next?: Taking,
): Promise<readonly Hold[]> {
  try {
    return await complete(session, done, next)
  } catch (error) {
    // The reason may be one of the jobs, or taking the next ones. So each job is ended by itself, and the others are
    // not affected.
    if (done.length > 1) session.served.aloneUntilMs = session.world.clock.monotonicMs() + ALONE_MS
    for (const one of done) {
      if (one.hold.isOver()) await failed(work, session, one.hold, error)
      else await endAlone(work, session, one)
    }
    return []
  }
}

/**
 * Ends a finished job. It counts as failed only if the servers refuse for good what its function wants to write. If
 * they refuse anything else, for example because the client's user may not write any more, the job is done
 * nevertheless, and another attempt would do it twice.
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
  // The time limit was reached before, and that has been reported already.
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
