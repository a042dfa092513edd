/** Where a worker enters the steps: before the handler of a job that has some, and at each of the handler's calls. */
import { lost, type Claim } from '../claims.ts'
import type { AttemptDriver } from '../worker/attempt-driver.ts'
import { isReleased } from '../worker/attempt.ts'
import type { Combination } from './combinators.ts'
import { Continuation } from './continuation.ts'
import { faultOf, withoutHeader } from './endings.ts'
import { mistake } from './errors.ts'
import type { StepPlan } from './execution.ts'
import { isMarkedPushTime } from './format.ts'
import { Journal } from './journal.ts'
import { RunDriver } from './run-driver.ts'

/** A requeue that the servers refuse for its size would be retried for ever. */
const MAX_CONTINUED_BYTES = 1024 * 1024

export const hasSteps = ({ about }: Claim): boolean =>
  about !== undefined && (about.value.run !== undefined || isMarkedPushTime(about.value.pushedMs))

/** Loads the job's steps, or declines the attempt. Never rejects. */
export async function resumeRun(attempt: AttemptDriver): Promise<void> {
  const journal = new Journal(attempt)
  try {
    if (await journal.load()) attempt.run = new RunDriver(attempt, journal)
    else
      attempt.dispatch({ type: 'declined', ending: withoutHeader(attempt.claim, attempt.session.world.clock.wallMs()) })
  } catch (error) {
    attempt.dispatch({ type: 'declined', ending: faultOf(error) })
  }
}

const withoutWorker = (): Error =>
  mistake('a job from take has no steps, because nothing would resume it', 'Use queue.work.')

export function runOf(attempt: AttemptDriver): RunDriver {
  if (attempt.owner === undefined) throw withoutWorker()
  const run = attempt.run instanceof RunDriver ? attempt.run : new RunDriver(attempt, new Journal(attempt))
  attempt.run = run
  return run
}

/** Once its promise is followed, ends the attempt like a handler that returns, and requeues the job with this value and no steps. */
export function continueRun(attempt: AttemptDriver, encode: () => Uint8Array): Promise<never> {
  const checkHeld = (): void => {
    if (attempt.state.type !== 'held') throw lost(attempt.claim.job.key)
  }
  try {
    const nextValue = encode()
    if (nextValue.length > MAX_CONTINUED_BYTES)
      throw mistake('the value of job.continue exceeds 1 MiB', 'Store large data elsewhere, and pass its key.')
    checkHeld()
    const act = runOf(attempt).prepareContinuation(nextValue)
    return Continuation.of(async () => {
      checkHeld()
      await act()
      await attempt.until(isReleased)
    })
  } catch (error) {
    return Promise.reject(error)
  }
}

/** Whether the handler has asked for the end of its job. The answer may still be under way. */
function hasEndedJob({ state, run, awaitTransaction }: AttemptDriver): boolean {
  if (state.type === 'ended' && state.by === 'application') return true
  if (state.handler === 'settled') return run === undefined
  if (state.type === 'held') return awaitTransaction !== undefined
  return state.type !== 'ended' && state.handler === 'running'
}

export function callStep<V>(attempt: AttemptDriver, name: string, planOf: () => StepPlan | Combination): Promise<V> {
  if (attempt.owner === undefined) return Promise.reject(withoutWorker())
  const { session } = attempt
  if (hasEndedJob(attempt) || (attempt.run instanceof RunDriver && attempt.run.isContinued))
    session.warnSparingly(
      'operation-dropped',
      `a step of the queue ${session.records.name} does not run, because its handler had already ended the job`,
    )
  // The call may be what uses them, and a replay skips its function.
  attempt.unusedOperations.clear()
  return runOf(attempt).call(name, planOf) as Promise<V>
}
