/** The errors of steps: a failure that the handler may catch, and a mistake, which dead-letters the job. */
import { failure, SkeinError } from '../../../platform/base/index.ts'
import type { JobFailure } from '../job-failure.ts'

/** What a step rejects with after its last attempt. It has only what is stored, so a replay sees the same error. */
export class StepError extends Error {
  /** Always `StepError`. */
  override readonly name: string = 'StepError'
  /** The step's name. */
  readonly step: string
  /** The `code` of the step's last error. */
  readonly code: string | number | undefined
  /** The `status` of the step's last error. */
  readonly status: string | number | undefined

  /** @internal */
  constructor(step: string, { error, code, status, stack, cause }: Partial<JobFailure>) {
    super(`the step ${step} failed: ${error}`, cause === undefined ? {} : { cause })
    this.step = step
    this.code = code
    this.status = status
    if (stack !== undefined) this.stack = `${this.name}: the step ${step} failed: ${stack}`
  }
}

// As for `SkeinError`, `instanceof` holds across two copies of the library.
const IS_STEP_ERROR = Symbol.for('skein.StepError')
Object.defineProperty(StepError.prototype, IS_STEP_ERROR, { value: true })
Object.defineProperty(StepError, Symbol.hasInstance, {
  value: (value: unknown) => typeof value === 'object' && value !== null && IS_STEP_ERROR in value,
})

/** The remedy is part of the message, which is all that a dead job keeps. */
export function mistake(problem: string, remedy: string): SkeinError {
  return new SkeinError({ ...failure('invalid-request', `${problem}. ${remedy}`), hint: remedy })
}

/** Lets the turns of a loop share one warning's rate limit. */
export const withoutNumbers = (name: string): string => name.replaceAll(/\d+/g, 'N')

export const ignoredEvent = (queue: string, step: string): string =>
  `the wait ${withoutNumbers(step)} in the queue ${queue} has ignored an event that was written after the deadline: give job.waitFor the deadline as its timeout, and close the record in onTimeout`

export const droppedSuccessor = (): SkeinError =>
  mistake('a step pushes its own job’s id, which would be dropped as a duplicate', 'Return job.continue(value).')
