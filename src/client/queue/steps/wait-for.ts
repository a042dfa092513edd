/** `job.waitFor`: runs a check until it finds its event or the deadline passes, and commits the outcome with its writes. */
import { refuse, text } from '../../../platform/base/index.ts'
import type { Proposal } from '../../keys/transact/store.ts'
import type { TransactionFunction } from '../../keys/transact/types.ts'
import { backoffMs, hasCode } from '../session.ts'
import { checkFunction, optionsOf } from './arguments.ts'
import { CHANGE_OPTIONS, checkChange } from './divergence.ts'
import { ignoredEvent, mistake } from './errors.ts'
import type { Occurrence } from './event-clock.ts'
import { completedRecord, finished, nowMsOf, recordFailure, timerAt } from './execution.ts'
import type { Execution, Progress, StepPlan } from './execution.ts'
import type { StepRecord } from './format.ts'
import { NO_EFFECTS, type StepCommit } from './journal.ts'
import { DATING_ERROR_MS, evidentOccurrence, keyOfEvent, occurrenceOf, signatureOf } from './occurrence.ts'
import { asJson } from './result.ts'
import { transactStep, type Transacted } from './step-transact.ts'
import type { WaitForOptions } from './types.ts'
import { block, isDelay, withDeadline } from './waits.ts'

const MIN_EVERY_MS = 100
/** After so many conflicts, a check that writes backs off without a worker. */
const MAX_CONFLICTS = 8
const OPTIONS: readonly (keyof WaitForOptions)[] = [
  'timeout',
  'timeoutMs',
  'every',
  'everyMs',
  'onTimeout',
  ...CHANGE_OPTIONS,
]

type AwaitedEvent = {
  readonly check: TransactionFunction<unknown>
  readonly onTimeout: TransactionFunction<unknown> | undefined
  readonly timeoutMs: number
  readonly everyMs: number
}

export function planWait(check: TransactionFunction<unknown>, given: WaitForOptions<unknown>): StepPlan {
  checkFunction('job.waitFor', check)
  const { timeoutMs, everyMs = Infinity, onTimeout, ...change } = optionsOf('job.waitFor', given, OPTIONS)
  if (!isDelay(timeoutMs))
    refuse('invalid-request', "job.waitFor needs a timeout of up to a hundred years, as in { timeout: '3d' }")
  if (typeof everyMs !== 'number' || !(everyMs >= MIN_EVERY_MS))
    refuse('invalid-request', `every is at least ${MIN_EVERY_MS} ms`)
  if (onTimeout !== undefined) checkFunction('onTimeout', onTimeout)
  const awaited = { check, onTimeout, timeoutMs, everyMs }
  return {
    kind: 'waitFor',
    ...checkChange(change),
    execute: async (execution) => new Checking(execution, awaited).run(),
  }
}

/** One start of a wait. Its methods resolve with undefined after a conflict. */
class Checking {
  readonly #execution: Execution
  readonly #awaited: AwaitedEvent
  readonly #deadlineMs: number
  readonly #isLast: boolean
  /** By `signatureOf`. Dating a busy key again after each conflict would cause the next. */
  readonly #dated = new Map<string, Occurrence>()
  #commits = 0

  constructor(given: Execution, awaited: AwaitedEvent) {
    const { execution, deadlineMs } = withDeadline(given, given.record.startedMs + awaited.timeoutMs)
    this.#execution = execution
    this.#awaited = awaited
    this.#deadlineMs = deadlineMs
    this.#isLast = deadlineMs <= nowMsOf(execution)
  }

  async run(): Promise<Progress> {
    const execution = this.#execution
    while (this.#commits < MAX_CONFLICTS) {
      const progress = await this.#check().catch(async (error: unknown) => {
        // As under the key locks, a duplicate among its writes is the function's own error.
        if (!hasCode(error, 'unique-violation')) throw error
        return recordFailure(execution, { error }, {})
      })
      if (progress !== undefined) return progress
    }
    const untilMs = nowMsOf(execution) + backoffMs(execution.attempt.session.world, this.#commits)
    return block(execution, { name: execution.name, untilMs, guards: [] })
  }

  async #check(): Promise<Progress | undefined> {
    const execution = this.#execution
    const { check, everyMs } = this.#awaited
    const outcome = await this.#transact('the check', check, (proposal) => {
      const occurrence = proposal.result === undefined ? undefined : this.#known(proposal)
      if (occurrence === undefined || !this.#isTimely(occurrence)) return undefined
      return this.#commitEvent(proposal, occurrence, true)
    })
    if (outcome.type !== 'declined') return this.#progressAfter(outcome)

    const { proposal } = outcome
    if (proposal.result !== undefined) {
      const occurrence = this.#known(proposal) ?? (await occurrenceOf(execution, check, proposal))
      this.#dated.set(signatureOf(proposal), occurrence)
      if (!this.#isTimely(occurrence)) return this.#timeOut(proposal, keyOfEvent(proposal, occurrence))
      return this.#finished(await this.#commitEvent(proposal, occurrence, false))
    }
    if (this.#isLast) return this.#timeOut(proposal, undefined)
    const { compares: guards } = proposal
    if (guards.length === 0) this.#warnUnlessPolling('reads nothing through tx, so it can miss a wake-up: use tx.get')
    const untilMs = Math.min(this.#deadlineMs, nowMsOf(execution) + everyMs)
    return block(execution, { name: execution.name, untilMs, guards })
  }

  /**
   * Without rivals, `commitAlone` may commit under the function's key locks. Any other commit waits for the run's other
   * checks, which may need those locks, so it is declined and left to the caller.
   */
  async #transact(
    title: string,
    body: TransactionFunction<unknown>,
    commitAlone: (proposal: Proposal<unknown>) => Promise<StepCommit | undefined> | undefined,
  ): Promise<Transacted<unknown>> {
    const { name, runBody, others } = this.#execution
    return transactStep(
      this.#execution,
      async (tx) => (await runBody(() => body(tx))) ?? undefined,
      async (proposal) => {
        checkUnambiguous(`${title} of ${name}`, proposal.result)
        const mayCommit = others().length === 0 && this.#commits < MAX_CONFLICTS
        return (mayCommit ? commitAlone(proposal) : undefined) ?? 'declined'
      },
    )
  }

  #known(proposal: Proposal<unknown>): Occurrence | undefined {
    return this.#dated.get(signatureOf(proposal)) ?? evidentOccurrence(this.#execution, proposal)
  }

  #isTimely({ atMs }: Occurrence): boolean {
    return atMs < this.#deadlineMs
  }

  async #commitEvent(
    proposal: Proposal<unknown>,
    occurrence: Occurrence,
    isAlone: boolean,
  ): Promise<StepCommit | undefined> {
    const written = await this.#commit(proposal, occurrence, isAlone)
    if (written !== undefined && this.#hasMissedWake(occurrence))
      this.#warnUnlessPolling('found its event only at the timeout: commit queue.op.wake(id) with the event')
    return written
  }

  /** `op.wake` leaves no trace on a job that is already due, so only an event from before that time proves its absence. */
  #hasMissedWake({ atMs, eventMs }: Occurrence): boolean {
    const { attempt, record } = this.#execution
    const { isWakeable, isPromoted, conflicts, dueMs = this.#deadlineMs } = attempt.claim.about?.value.suspension ?? {}
    const hasSlept = record.state === 'waiting' && isWakeable === true && (isPromoted ?? conflicts) === undefined
    if (!this.#isLast || !hasSlept) return false
    return atMs === 0 ? nowMsOf(this.#execution) - dueMs < DATING_ERROR_MS : eventMs < dueMs
  }

  /** `lateKey` is that of an event which the check has found too late. */
  async #timeOut(checked: Proposal<unknown>, lateKey: Uint8Array | undefined): Promise<Progress | undefined> {
    const execution = this.#execution
    const { onTimeout } = this.#awaited
    const timer = timerAt(execution, this.#deadlineMs)
    if (onTimeout !== undefined) {
      const outcome = await this.#transact('onTimeout', onTimeout, async (own) => this.#commit(own, timer, true))
      if (outcome.type !== 'declined') return this.#progressAfter(outcome)
      return this.#finished(await this.#commit(outcome.proposal, timer, false))
    }
    // The first commit compares, or an event that comes just before it would be ignored without a warning.
    const isSnapshot = checked.isSnapshot === true && (this.#commits > 0 || lateKey !== undefined)
    const nothing = { ...checked, operations: [], result: undefined, isSnapshot }
    const written = await this.#commit(nothing, timer, false, lateKey && { ignoredKey: text(lateKey) })
    const { warnSparingly, records } = execution.attempt.session
    if (written !== undefined && lateKey !== undefined)
      warnSparingly('event-ignored', ignoredEvent(records.name, execution.name))
    return this.#finished(written)
  }

  /** Without writes, a snapshot is as good as the latest state. Comparing a busy key would never succeed. */
  async #commit(
    proposal: Proposal<unknown>,
    occurrence: Occurrence,
    isAlone: boolean,
    notes?: Pick<StepRecord, 'ignoredKey'>,
  ): Promise<StepCommit | undefined> {
    const execution = this.#execution
    const { compares, operations, result, isSnapshot } = proposal
    const readOnly = isSnapshot === true ? NO_EFFECTS : { compares, operations: [] }
    const record: StepRecord = {
      ...completedRecord(execution, asJson(execution.name, result)),
      ...(result === undefined && { state: 'timed-out' }),
      ...(operations.length > 0 && { hasWritten: true }),
      ...notes,
    }
    this.#commits++
    return execution.commit(record, operations.length > 0 ? proposal : readOnly, { ...occurrence, isAlone })
  }

  async #progressAfter(outcome: Exclude<Transacted<unknown>, { type: 'declined' }>): Promise<Progress> {
    const execution = this.#execution
    return outcome.type === 'threw' ? recordFailure(execution, outcome, {}) : finished(execution, outcome.written)
  }

  #finished(written: StepCommit | undefined): Progress | undefined {
    return written && finished(this.#execution, written)
  }

  #warnUnlessPolling(problem: string): void {
    const { warnSparingly, records } = this.#execution.attempt.session
    if (this.#awaited.everyMs !== Infinity) return
    warnSparingly('step-delayed', `job.waitFor in the queue ${records.name} ${problem}, or poll with the option every`)
  }
}

/** These may mean that the event has not come, or be the event, such as a rejection. Either guess would harm some. */
function checkUnambiguous(source: string, result: unknown): void {
  const isEmptyList = Array.isArray(result) && result.every((item) => item === undefined)
  if (result !== false && !isEmptyList) return
  throw mistake(
    `${source} returned ${isEmptyList ? 'a list without values' : 'false'}, which is ambiguous`,
    'Return undefined if there is no event, or an object, such as { approved: false }, to end the wait with it.',
  )
}
