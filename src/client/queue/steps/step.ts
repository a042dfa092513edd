/** `job.step`: runs a body, and stores its result, by itself or with the writes of `step.transact`. */
import { handleRejection } from '../../../platform/base/index.ts'
import type { TransactionFunction } from '../../keys/transact/types.ts'
import type { AttemptOptions } from '../job-metadata.ts'
import { checkBoolean, checkDelay, checkOptions } from '../producer/push-options.ts'
import type { FailedEnding } from '../worker/attempt.ts'
import { checkFunction, optionsOf } from './arguments.ts'
import { mistake } from './errors.ts'
import { completedRecord, finished, recordFailure, type Execution, type StepPlan, type Progress } from './execution.ts'
import { stepKey } from './format.ts'
import { asJson } from './result.ts'
import { transactStep, type Transacted } from './step-transact.ts'
import type { StepContext, StepOptions } from './types.ts'

const OPTIONS: readonly (keyof StepOptions)[] = [
  'attempts',
  'backoff',
  'backoffMs',
  'backoffFactor',
  'maxBackoff',
  'maxBackoffMs',
  'jitter',
]
/** A quicker step is not worth a write that shows it as running. */
const SHOWN_AFTER_MS = 1_000
const RETURN_IT = 'End the step with return step.transact(…), and do the rest in another step.'

export function planStep(body: (step: StepContext) => unknown, given: StepOptions | undefined): StepPlan {
  checkFunction('job.step', body)
  const options = optionsOf('job.step', given, OPTIONS)
  checkOptions(options)
  return { kind: 'step', execute: async (execution) => new StepAttempt(execution).run(body, options) }
}

class StepAttempt {
  readonly #execution: Execution
  #transaction:
    | Transacted<unknown>
    | { readonly type: 'none' }
    | { readonly type: 'pending'; readonly done: Promise<unknown> } = { type: 'none' }
  /** What `step.fail` has asked for. */
  #failure: Omit<FailedEnding, 'type'> | undefined
  #hasReturned = false

  constructor(execution: Execution) {
    this.#execution = execution
  }

  async run(body: (step: StepContext) => unknown, options: AttemptOptions): Promise<Progress> {
    const execution = this.#execution
    const { journal, name } = execution
    const outcome = await this.#call(body)
    const transaction = this.#transaction
    if (transaction.type === 'committed') {
      if ('error' in outcome) throw mistake(`the step ${name} threw after step.transact had completed it`, RETURN_IT)
      const isOther = JSON.stringify(asJson(name, outcome.result)) !== JSON.stringify(journal.get(name)?.result)
      if (outcome.result !== undefined && isOther)
        throw mistake(`the step ${name} returned another value than step.transact had stored`, RETURN_IT)
      return finished(execution, transaction.written)
    }
    if ('error' in outcome)
      return recordFailure(
        execution,
        { ...(this.#failure?.error === outcome.error && this.#failure), ...outcome },
        options,
      )
    return finished(execution, await journal.write(name, completedRecord(execution, asJson(name, outcome.result))))
  }

  async #call(
    body: (step: StepContext) => unknown,
  ): Promise<{ readonly result: unknown } | { readonly error: unknown }> {
    const { attempt, journal, name, record, runBody } = this.#execution
    const step: StepContext = {
      idempotencyKey: stepKey(journal.run, encodeURIComponent(name)),
      attempt: (record.failedAttempts ?? 0) + 1,
      transact: (transaction) => this.#transact(transaction),
      fail: (error, options) => this.#fail(error, options),
    }
    const show = (): void => handleRejection(journal.write(name, { ...record, state: 'running' }))
    const timer = attempt.session.world.clock.setTimer(SHOWN_AFTER_MS, show)
    try {
      return { result: await this.#withTransaction(runBody(() => body(step))) }
    } catch (error) {
      return { error }
    } finally {
      timer.cancel()
    }
  }

  /** A transaction that the body has not awaited may still commit, so its outcome comes first. */
  async #withTransaction(body: Promise<unknown>): Promise<unknown> {
    try {
      return await body
    } finally {
      this.#hasReturned = true
      if (this.#transaction.type === 'pending') await this.#transaction.done
    }
  }

  #transact<V>(body: TransactionFunction<V>): Promise<V> {
    const { name, fault } = this.#execution
    const { type } = this.#transaction
    if (this.#hasReturned || type === 'pending' || type === 'committed')
      return fault(mistake(`the step ${name} called step.transact twice, or after it had returned`, RETURN_IT))
    const done = this.#commit(body).then((outcome) => {
      this.#transaction = outcome
      if (outcome.type !== 'committed') throw 'error' in outcome ? outcome.error : undefined
      this.#execution.onCommitted(outcome.written)
      return outcome.result
    }, fault)
    this.#transaction = { type: 'pending', done }
    return done
  }

  async #commit<V>(body: TransactionFunction<V>): Promise<Transacted<V>> {
    const execution = this.#execution
    const { journal, name } = execution
    checkFunction('step.transact', body)
    return transactStep(execution, body, async (proposal) =>
      journal.commit(name, completedRecord(execution, asJson(name, proposal.result)), proposal),
    )
  }

  #fail(error: unknown, given: Parameters<StepContext['fail']>[1]): never {
    const { final: isFinal = false, delayMs } = optionsOf('step.fail', given, ['final', 'delay', 'delayMs'])
    checkBoolean('final', isFinal)
    checkDelay(delayMs)
    this.#failure = { error, isFinal, ...(delayMs !== undefined && { delayMs }) }
    throw error
  }
}
