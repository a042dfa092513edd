/**
 * Records a job's failure, retrying until the store accepts it (after an election or a full store, say). The claim's
 * lease is kept alive for other jobs, so without retries the job would stay claimed until the client exits.
 */
import { fail } from './retry-backoff.ts'
import { backOff, type ClaimedJob, type Session } from './session.ts'

export type FailureCallbacks = {
  /** Called once the job's failure is recorded. `isDead` is true if the job was dead-lettered. */
  readonly ended: (isDead: boolean) => void
  /** Called if the first attempt to record the job's failure is rejected, including when its claim was lost. */
  readonly refused?: (why: unknown) => void
}

/**
 * Workers keep taking jobs while at most this many job failures are unrecorded, since completing jobs frees a full
 * store.
 */
const MAX_PENDING_FAILURES = 100

/** Records a job's failure. Resolves once the worker may take its next job, which can be before the write succeeds. */
export async function recordFailure(
  session: Session,
  hold: ClaimedJob,
  error: unknown,
  callbacks: FailureCallbacks,
): Promise<void> {
  try {
    return callbacks.ended(await fail(session, hold, error))
  } catch (why) {
    callbacks.refused?.(why)
  }
  session.pendingFailures++
  const written = retryRecording(session, hold, error, callbacks).finally(() => session.pendingFailures--)
  if (session.pendingFailures > MAX_PENDING_FAILURES) await written
}

async function retryRecording(
  session: Session,
  hold: ClaimedJob,
  error: unknown,
  { ended }: FailureCallbacks,
): Promise<void> {
  for (let failures = 0; ; failures++) {
    if (hold.isOver()) return
    await backOff(session.world, failures)
    if (hold.isOver()) return
    const isDead = await fail(session, hold, error).catch(() => undefined)
    if (isDead !== undefined) return ended(isDead)
  }
}
