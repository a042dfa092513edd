/** Where a worker enters the steps: before the handler of a job that has some, and at each of the handler's calls. */
import type { Claim } from '../claims.ts'
import type { AttemptDriver } from '../worker/attempt-driver.ts'
import { faultOf, withoutHeader } from './endings.ts'
import { mistake } from './errors.ts'
import type { StepPlan } from './execution.ts'
import { isMarkedPushTime } from './format.ts'
import { Journal } from './journal.ts'
import { RunDriver } from './run-driver.ts'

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

export function callStep<V>(attempt: AttemptDriver, name: string, planOf: () => StepPlan): Promise<V> {
  if (attempt.owner === undefined)
    return Promise.reject(mistake('a job from take has no steps, because nothing would resume it', 'Use queue.work.'))
  const { state, session } = attempt
  const isOver = state.type === 'ended' && state.by === 'application'
  if (isOver || (state.handler === 'settled' && attempt.run === undefined))
    session.warnSparingly(
      'operation-dropped',
      `a step of the queue ${session.records.name} does not run, because its handler had already ended the job`,
    )
  const run = attempt.run instanceof RunDriver ? attempt.run : new RunDriver(attempt, new Journal(attempt))
  attempt.run = run
  return run.call(name, planOf) as Promise<V>
}
