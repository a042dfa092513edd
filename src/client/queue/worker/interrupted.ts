/**
 * Requeues jobs that are still running when their worker stops, without counting an attempt.
 *
 * A job may be interrupted `attempts - 1 + maxStalls` times; further interruptions count as failures. So by default a
 * single-attempt job never starts twice, and a poison job that stops its machines cannot move on for ever.
 */
import { failure, SkeinError } from '../../../platform/base/index.ts'
import type { Signals } from '../../rpc/index.ts'
import { metadataOf, requeue } from './claimed-job.ts'
import type { ClaimedJob, Session } from './session.ts'

/** The result of racing a job's handler against the worker's stop deadline, if the deadline came first. */
export const LATE: unique symbol = Symbol('late')

/** Awaits a job's handler, or resolves with `LATE` if the worker's stop deadline (`late`) aborts first. */
export async function orLate<T>(work: Promise<T>, signals: Signals, late: AbortSignal): Promise<T | typeof LATE> {
  if (late.aborted) {
    work.catch(() => undefined)
    return LATE
  }
  return new Promise((resolve, reject) => {
    const off = signals.on(late, () => resolve(LATE))
    work.then(resolve, reject).finally(off)
  })
}

/** Requeues an interrupted job, or resolves with an error if it must count as failed instead. */
export async function interrupt(session: Session, hold: ClaimedJob): Promise<SkeinError | undefined> {
  const { attempts, maxStalls = 0, interruptions = 0 } = metadataOf(hold)
  if (interruptions + 1 < attempts + maxStalls) {
    await requeue(session, hold, { interruptions: interruptions + 1 })
    return undefined
  }
  const times = interruptions === 0 ? '' : `, as ${interruptions} before it`
  return new SkeinError(failure('cancelled', `its worker was stopped before the job was done${times}`))
}
