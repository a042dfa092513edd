/**
 * Starts and stops a worker. Its slots (`slot.ts`) get claims from the dispatcher, run a handler for each attempt
 * (`attempt.ts`), and pass the outcomes to the committer.
 */
import { callback, failure, refuse, unknownOption, SkeinError, type OptionNames } from '../../../platform/base/index.ts'
import { createErrorReporter } from '../../base/background-errors.ts'
import { checkTypes } from '../../rpc/index.ts'
import type { HoldOptions } from '../../base/wait-scope.ts'
import { metadataOf } from '../claims.ts'
import { createGroupCommit } from '../commit/group-commit.ts'
import { pause } from '../session.ts'
import type { AttemptDriver } from './attempt-driver.ts'
import type { WorkerEvent } from './events.ts'
import { HungHandlers } from './hung-handlers.ts'
import { errorOf, warnOf } from './reporting.ts'
import { DECLINED, runSlot, type Work } from './slot.ts'

/** The options of a queue's `work`. */
export type WorkOptions<T = unknown, R = unknown> = Pick<HoldOptions, 'ttlSeconds'> & {
  /** How many jobs run concurrently, from 0 to 10,000. Default: 1. */
  readonly concurrency?: number
  /** Aborting this signal stops the worker, as `Worker.stop` does. */
  readonly signal?: AbortSignal
  /**
   * Called when a job fails, its claim is lost, or claiming fails; the worker continues. By default, these become
   * process warnings, at most one of each kind in ten minutes.
   */
  readonly onError?: (error: unknown, jobId: string | undefined) => void
  /**
   * Called when one of this worker's jobs starts, completes, fails, is dead-lettered or is lost. A crash can drop an
   * event, so use it for logs and metrics.
   */
  readonly onEvent?: (event: WorkerEvent<T, R>) => void
}

/** The options of a worker's `stop`. */
export type StopOptions = {
  /** How long running handlers may take to finish. */
  readonly withinMs?: number
}

/** A running worker, which claims jobs and passes them to its handler. */
export interface Worker {
  /**
   * Stops claiming jobs, and resolves once the active ones finish. It waits only a second for a handler whose
   * attempt has timed out, failed, or lost its claim.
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

const MAX_CONCURRENCY = 10_000
/** How long `stop({ withinMs })` additionally waits for unfinished jobs to be requeued. */
const REQUEUE_TIMEOUT_MS = 5_000
const STOP: OptionNames<StopOptions> = { withinMs: true }

export function startWork(
  dispatcherOf: Work['dispatcherOf'],
  { handle, onOutcome }: Pick<Work, 'handle' | 'onOutcome'>,
  options: Omit<WorkOptions, 'onEvent'>,
): Worker {
  checkTypes(options)
  const concurrency = options.concurrency ?? 1
  if (concurrency > MAX_CONCURRENCY)
    refuse('invalid-request', `concurrency is at most ${MAX_CONCURRENCY}, not ${concurrency}`)
  const [stopping, late, ended] = [new AbortController(), new AbortController(), new AbortController()]
  const { session: first, outcomeListeners } = dispatcherOf()
  const { world, records, closed } = first
  const onError =
    options.onError && callback(world.warn, `the function onError of a worker of ${records.name}`, options.onError)
  const claimErrors = createErrorReporter(
    world,
    `a worker of the queue ${records.name} gets no jobs`,
    onError && ((error) => onError(error, undefined)),
  )
  const batches: Work['batches'] = new Set()
  const work: Work = {
    dispatcherOf,
    handle,
    onOutcome,
    stopping: stopping.signal,
    late: late.signal,
    claimErrors,
    groupCommit: createGroupCommit(() => batches.size, stopping.signal),
    hung: new HungHandlers(concurrency, stopping.signal),
    batches,
    quickJobs: 0,
    hasWaited: false,
    hasWritten: false,
    onNotice({ session, claim }, notice) {
      if (notice.type === 'completion-delayed') return claimErrors.report(notice.error)
      if (onError === undefined) return warnOf(session, claim, notice)
      const reported = errorOf(claim, notice)
      return reported && onError(reported.error, claim.job.key)
    },
  }
  const stopClaiming = (): void => {
    stopping.abort()
    for (const attempt of [...batches].flat()) attempt.dispatch(DECLINED)
  }
  const unsubscribes = [options.signal, closed].map((signal) => world.signals.on(signal, stopClaiming))
  if (options.signal?.aborted === true || closed.aborted) stopClaiming()
  if (onOutcome !== undefined) outcomeListeners.add(onOutcome)
  const stopped = Promise.all(Array.from({ length: concurrency }, async () => runSlot(work))).then(async () => {
    await work.hung.published
    for (const unsubscribe of unsubscribes) unsubscribe()
    if (onOutcome !== undefined) outcomeListeners.delete(onOutcome)
    ended.abort()
  })
  const stop: Worker['stop'] = async (given) => {
    // `Worker.stop` is often passed as a callback, so its options may be null.
    const how: StopOptions = given ?? {}
    const withinMs = how.withinMs ?? Number.POSITIVE_INFINITY
    // Not refused: the worker would keep claiming jobs, and a listener's argument is no option at all.
    const unknown = unknownOption('worker.stop', how, Object.keys(STOP))
    if (unknown !== undefined) world.warn?.('unknown-option', unknown)
    checkTypes({ withinMs })
    if (withinMs < 0) refuse('invalid-request', `withinMs is 0 or more, not ${withinMs}`)
    stopClaiming()
    if (withinMs === Number.POSITIVE_INFINITY) return stopped
    await pause(world, withinMs, ended.signal)
    late.abort()
    for (const attempt of [...batches].flat()) interrupt(attempt)
    return pause(world, REQUEUE_TIMEOUT_MS, ended.signal)
  }
  return { stop, stopped, [Symbol.asyncDispose]: stop }
}

/**
 * Requeues a job that still runs at the deadline of `stop`. That is free `attempts - 1 + maxStalls` times, so by default a
 * single-attempt job never starts twice, and a poison job that stops its machines cannot move on for ever.
 */
function interrupt(attempt: AttemptDriver): void {
  const { attempts, maxStalls = 0, interruptions = 0 } = metadataOf(attempt.writer.claim)
  const times = interruptions === 0 ? '' : `, as ${interruptions} before it`
  const reason = new SkeinError(failure('cancelled', `its worker was stopped before the job was done${times}`))
  const isFree = interruptions + 1 < attempts + maxStalls
  attempt.dispatch({
    type: 'timed-out',
    reason,
    ending: isFree ? { type: 'requeue', interruptions: interruptions + 1 } : { type: 'fail', error: reason },
  })
}
