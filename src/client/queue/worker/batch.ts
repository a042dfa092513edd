/**
 * Runs a worker's batch of short jobs sequentially, to be completed in one transaction. If the batch runs long,
 * finished jobs are completed at once and unstarted ones are requeued.
 */
import type { ClaimedJob, Session } from './session.ts'
import { attemptOf, requeue, type FinishedJob } from './claimed-job.ts'

export type BatchHandlers = {
  /**
   * Runs a job's handler. Resolves with undefined if the job needs no completion, as when it failed or was requeued.
   */
  readonly work: (hold: ClaimedJob) => Promise<FinishedJob | undefined>
  /** Completes one job. Must not reject. */
  readonly end: (done: FinishedJob) => Promise<void>
}

/** Once a batch has run this long, the worker requeues its unstarted jobs. */
const BATCH_TIME_LIMIT_MS = 100

/** Runs a batch of jobs in turn, and resolves with those that succeeded and are not yet marked complete. */
export async function runBatch(
  session: Session,
  holds: readonly ClaimedJob[],
  stopping: AbortSignal,
  { work, end }: BatchHandlers,
): Promise<readonly FinishedJob[]> {
  const left = [...holds]
  const done: FinishedJob[] = []
  const parting: Promise<void>[] = []
  const requeueLeft = (): void => void parting.push(...left.splice(0).map(async (hold) => requeue(session, hold)))
  // A retried job may have crashed its last worker. Run it alone, or a new crash would strand the others until the
  // lease expires.
  const [first] = left
  if (first !== undefined && attemptOf(first) > 1)
    await Promise.all(left.splice(1).map(async (hold) => requeue(session, hold)))
  const { clock } = session.world
  const untilMs = clock.monotonicMs() + BATCH_TIME_LIMIT_MS
  const timer =
    left.length > 1 &&
    clock.setTimer(BATCH_TIME_LIMIT_MS, () => {
      requeueLeft()
      parting.push(...done.splice(0).map(end))
    })
  for (let hold = left.shift(); hold !== undefined; hold = left.shift()) {
    // Skip a job whose claim was lost before it started.
    const one = hold.isOver() ? undefined : await work(hold)
    if (one !== undefined) done.push(one)
    // Check the batch's time limit after each job too: CPU-bound handlers keep the timer from firing.
    if (stopping.aborted || clock.monotonicMs() > untilMs) requeueLeft()
  }
  if (timer !== false) timer.cancel()
  await Promise.all(parting)
  return done
}
