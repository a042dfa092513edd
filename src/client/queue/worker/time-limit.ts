/** Enforces a job's time limit. The worker times the attempt and fails it at the limit. */
import { failure, SkeinError } from '../../../platform/base/index.ts'
import { recordFailure } from './record-failure.ts'
import type { ClaimedJob, Session } from './session.ts'

/**
 * Starts the job's timer, if it has a time limit; `onTimedOut` is called once a timeout is recorded. Returns a function that
 * stops the timer: call it when the handler returns, since completion may be deferred.
 */
export function limitTime(
  session: Session,
  hold: ClaimedJob,
  onTimedOut: (error: Error, isDead: boolean) => void,
): () => void {
  const limitMs = (hold.about?.value ?? hold.defaults)?.timeLimitMs
  if (limitMs === undefined || hold.isOver()) return () => undefined
  const { clock, signals } = session.world
  const timer = clock.setTimer(limitMs, () => {
    const message = `the job ${hold.job.key} took longer than its limit of ${limitMs} ms`
    const error = new SkeinError(failure('timed-out', message))
    // Abort `job.signal` at once, even if no server is reachable to record the timeout.
    hold.abort(error)
    hold.overtime = recordFailure(session, hold, error, { ended: (isDead) => onTimedOut(error, isDead) })
  })
  signals.on(hold.signal(), () => timer.cancel())
  return () => timer.cancel()
}
