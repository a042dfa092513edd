/** `job.step`: runs a body, and stores its result, by itself or with the writes of `step.transact`. */
import { failure, handleRejection, SkeinError } from '../../../platform/base/index.ts'
import { notingOperations, type UnusedOperations } from '../../keys/transact/direct-calls.ts'
import type { TransactionFunction } from '../../keys/transact/types.ts'
import type { AttemptOptions } from '../job-metadata.ts'
import { checkBoolean, checkDelay, checkOptions } from '../producer/push-options.ts'
import { pause } from '../session.ts'
import type { FailedEnding } from '../worker/attempt.ts'
import { checkFunction, optionsOf } from './arguments.ts'
import { CHANGE_OPTIONS, checkChange, type CodeChange } from './divergence.ts'
import { mistake } from './errors.ts'
import {
  completedRecord,
  conclude,
  finished,
  recordFailure,
  type Execution,
  type StepPlan,
  type Progress,
} from './execution.ts'
import { stepKey, stepLabel, type StepRecord } from './format.ts'
import { Withheld } from './journal.ts'
import { asJson } from './result.ts'
import { transactStep, type Transacted } from './step-transact.ts'
import type { StepContext, StepOptions } from './types.ts'

type AllOptions = StepOptions & CodeChange & { readonly skipIfPassed?: boolean }

const OPTIONS: readonly (keyof AllOptions)[] = [
  'attempts',
  'backoff',
  'backoffMs',
  'backoffFactor',
  'maxBackoff',
  'maxBackoffMs',
  'jitter',
  'timeLimit',
  'timeLimitMs',
  ...CHANGE_OPTIONS,
  'skipIfPassed',
]
/** A quicker step is not worth a write that shows it as running. */
const SHOWN_AFTER_MS = 1_000
/** How long a body has to react to its time limit, before a retry or a compensation may overlap it. */
const GRACE_MS = 1_000
const RETURN_IT = 'End the step with return step.transact(…), and do the rest in another step.'

export function planStep(body: (step: StepContext) => unknown, given?: AllOptions): StepPlan {
  checkFunction('job.step', body)
  const { was, ifPassed, skipIfPassed, ...options } = optionsOf('job.step', given, OPTIONS)
  const change = checkChange({ was, ifPassed }, skipIfPassed)
  checkOptions(options)
  return { kind: 'step', ...change, execute: async (execution) => new StepAttempt(execution).run(body, options) }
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
  readonly #controller = new AbortController()
  readonly #unusedOperations: UnusedOperations = new Set()
  #mayHaveCommitted = false

  constructor(execution: Execution) {
    this.#execution = execution
  }

  async run(body: (step: StepContext) => unknown, options: AttemptOptions): Promise<Progress> {
    const execution = this.#execution
    const { journal, name } = execution
    const outcome = await this.#call(body, options.timeLimitMs)
    const transaction = this.#transaction
    if (transaction.type === 'committed') {
      // The time limit has passed during the commit.
      if (this.#controller.signal.aborted) return finished(execution, transaction.written)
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
    return conclude(execution, this.#completedRecord(outcome.result))
  }

  #completedRecord(result: unknown): StepRecord {
    const execution = this.#execution
    const json = asJson(execution.name, result)
    if (this.#unusedOperations.size > 0)
      throw mistake(
        `the step ${execution.name} has awaited an operation, which writes nothing by itself`,
        'Return step.transact((tx) => tx.do(operation)), or write directly, as with view.put.',
      )
    return completedRecord(execution, json)
  }

  async #call(
    body: (step: StepContext) => unknown,
    timeLimitMs: number | undefined,
  ): Promise<{ readonly result: unknown } | { readonly error: unknown }> {
    const { attempt, journal, name, record, runBody, signal } = this.#execution
    const { clock, signals } = attempt.session.world
    const step: StepContext = {
      idempotencyKey: stepKey(
        record.hasKeyPrefix === true ? journal.keyPrefix : journal.run,
        stepLabel(record.was ?? name, record.generation),
      ),
      signal: this.#controller.signal,
      attempt: (record.failedAttempts ?? 0) + 1,
      transact: (transaction) => this.#transact(transaction),
      fail: (error, options) => this.#fail(error, options),
    }
    const show = (): void => handleRejection(journal.write(name, { ...record, state: 'running' }))
    const timer = clock.setTimer(SHOWN_AFTER_MS, show)
    const unsubscribe = signals.on(signal, () => this.#controller.abort(signal.reason))
    try {
      const noted = (): unknown => notingOperations(attempt.session.world, this.#unusedOperations, () => body(step))
      const running = this.#withTransaction(runBody(noted, step.signal))
      return { result: await (timeLimitMs === undefined ? running : this.#within(timeLimitMs, running)) }
    } catch (error) {
      return { error }
    } finally {
      timer.cancel()
      unsubscribe()
    }
  }

  async #within(timeLimitMs: number, running: Promise<unknown>): Promise<unknown> {
    const { attempt, name, signal } = this.#execution
    const { world } = attempt.session
    const over = new AbortController()
    const unsubscribe = world.signals.on(signal, () => over.abort())
    void Promise.allSettled([running]).then(() => over.abort())
    await pause(world, timeLimitMs, over.signal)
    unsubscribe()
    if (over.signal.aborted) return running

    const message = `the step ${name} took longer than its limit of ${timeLimitMs} ms`
    const hint = 'Pass step.signal to what the body waits for, or raise timeLimit.'
    const error = new SkeinError({ ...failure('timed-out', message), hint })
    this.#controller.abort(error)
    await pause(world, GRACE_MS, over.signal)
    // A step whose writes may have committed must not be reported as failed.
    if (this.#mayHaveCommitted && this.#transaction.type === 'pending') await this.#transaction.done
    throw error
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
      return outcome.result
    }, fault)
    this.#transaction = { type: 'pending', done }
    return done
  }

  async #commit<V>(body: TransactionFunction<V>): Promise<Transacted<V>> {
    const execution = this.#execution
    const { signal } = this.#controller
    checkFunction('step.transact', body)
    try {
      return await transactStep({ ...execution, signal }, body, async (proposal) => {
        const record = this.#completedRecord(proposal.result)
        this.#mayHaveCommitted = true
        const written = await execution.commit(record, proposal)
        this.#mayHaveCommitted = written !== undefined
        return written
      })
    } catch (error) {
      // Nothing was sent, so the body may unwind.
      if (error instanceof Withheld) return { type: 'threw', error: signal.reason }
      throw error
    }
  }

  #fail(error: unknown, given: Parameters<StepContext['fail']>[1]): never {
    const { final: isFinal = false, delayMs } = optionsOf('step.fail', given, ['final', 'delay', 'delayMs'])
    checkBoolean('final', isFinal)
    checkDelay(delayMs)
    this.#failure = { error, isFinal, ...(delayMs !== undefined && { delayMs }) }
    throw error
  }
}
