/**
 * Records a job's failure, retrying until the store accepts it (after an election or a full store, say). The claim's
 * lease is kept alive for other jobs, so without retries the job would stay claimed until the client exits.
 */
import type { ClaimedJob, Session } from './session.ts'
import { fail } from './claimed-job.ts'
import { backOff } from './session.ts'

export type FailureCallbacks = {
  /** Called once the failure is recorded. */
  readonly ended: (isDead: boolean) => void
  /** Called if the first attempt to record the failure fails, including when the claim was lost. */
  readonly refused?: (why: unknown) => void
}

/** Workers continue while at most this many failures are unrecorded, since completing jobs frees a full store. */
const MAX_PENDING_FAILURES = 100

/** Resolves once the worker may continue, which can be before the failure is recorded. */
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
