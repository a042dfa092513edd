/** Checks a handler's calls: it refuses mistakes, and warns of code that will not do what it seems to say. */
import type { WarningCode } from '../../../platform/base/index.ts'
import { footprintOf, spanOf, WriteSet } from '../../keys/footprint.ts'
import { isPushOf } from '../producer/read-first.ts'
import type { AttemptDriver } from '../worker/attempt-driver.ts'
import { droppedSuccessor, ignoredEvent, mistake, withoutNumbers } from './errors.ts'
import type { StepPlan } from './execution.ts'
import type { StepKind } from './format.ts'
import type { Effects, Journal } from './journal.ts'
import type { RunEnding, RunState } from './run.ts'
import type { StepPromise } from './step-promise.ts'

const MAX_STEPS = 10_000
const MAX_PARALLEL_STEPS = 1_000
/** A deploy may well rename or remove this many steps. */
const TOLERATED_UNMATCHED_STEPS = 2
const CONTINUE = 'Return job.continue(value) to start a fresh journal.'

type Calls = RunState['calls']
type CheckedCall = {
  /** How many outcomes the handler had got when it made the call. */
  readonly deliveries: number
  promise?: StepPromise<unknown>
  /** What its check has last read. */
  reads?: Effects['compares']
  /** Whether a timer has gone before the event that it has found. */
  isOvertaken?: boolean
}

const isWait = ({ kind }: { readonly kind: StepKind }): boolean => kind === 'sleep' || kind === 'waitFor'

export class CallChecks {
  deliveries = 0
  readonly #attempt: AttemptDriver
  readonly #journal: Journal
  /** The names of the steps that earlier attempts have stored. */
  readonly #loaded: readonly string[]
  readonly #calls = new Map<string, CheckedCall>()
  /** Whether a wait has been unfinished beside another call. */
  #hasRaced = false

  constructor(attempt: AttemptDriver, journal: Journal) {
    this.#attempt = attempt
    this.#journal = journal
    this.#loaded = journal.names()
  }

  admit(name: string, { kind, compare }: Pick<StepPlan, 'kind' | 'compare'>, unfinished: Calls): void {
    const record = this.#journal.get(name)
    const stored = record?.isReset === true ? undefined : record
    if (this.#calls.has(name)) throw mistake(`two steps have the name ${name}`, 'In a loop, add the index to the name.')
    if (stored !== undefined && stored.kind !== kind)
      throw mistake(
        `the job has stored ${name} as a ${stored.kind}, and now calls it as a ${kind}`,
        'Give the new step a new name.',
      )
    this.#checkLimit(this.#calls.size, MAX_STEPS, 'steps', CONTINUE)
    this.#checkLimit(unfinished.length, MAX_PARALLEL_STEPS, 'unfinished steps at once', 'Use job.map.')
    const difference = stored && compare?.(name, stored)
    if (difference !== undefined) this.#warn('replay-diverged', 'a replay in', difference)
    this.#calls.set(name, { deliveries: this.deliveries })
  }

  track(name: string, promise: StepPromise<unknown>): void {
    const call = this.#calls.get(name)
    if (call !== undefined) call.promise ??= promise
  }

  onStart(name: string, { kind, skipIfPassed }: StepPlan): void {
    const isInserted = this.#journal.replay.expected() !== undefined && this.#journal.get(name) === undefined
    if (isInserted && skipIfPassed !== true && kind !== 'race' && kind !== 'all')
      this.#warn(
        'replay-diverged',
        'a replay in',
        `runs the new step ${withoutNumbers(name)} at a point that its job had passed, in a loop for every past turn: see the option skipIfPassed`,
      )
    if (kind === 'step' || kind === 'map') this.#warnIfLost(name)
  }

  onRead(name: string, reads: Effects['compares']): void {
    const call = this.#calls.get(name)
    if (call !== undefined && reads.length > 0) call.reads = reads
  }

  onCommitted(name: string, { operations }: Effects, unfinished: Calls): void {
    if (this.#journal.get(name)?.kind === 'sleep') this.#noteOvertaken(unfinished)
    if (operations.length === 0) return
    const { session, claim } = this.#attempt
    const requests = operations.map(({ request }) => request)
    if (requests.some((request) => isPushOf({ records: session.records, id: claim.job.key }, request)))
      session.warnSparingly('operation-dropped', droppedSuccessor(session.records.name))
    if (this.#journal.get(name)?.kind !== 'waitFor') return this.#warnIfLost(name)
    // An async function hides its race, but a wait that consumes the event of a later one was surely left behind.
    const written = new WriteSet()
    written.add(footprintOf(requests))
    const isRobbed = ({ name: other, kind }: Calls[number]): boolean => {
      const { deliveries = 0, reads = [] } = this.#calls.get(other) ?? {}
      const isLater = kind === 'waitFor' && deliveries > Number(this.#calls.get(name)?.deliveries)
      return isLater && reads.some(({ compare }) => written.overlaps(spanOf(compare)))
    }
    return this.#warnIfLost(name, unfinished.some(isRobbed))
  }

  #noteOvertaken(unfinished: Calls): void {
    for (const { name, kind, phase } of unfinished) {
      const call = this.#calls.get(name)
      const hasEvent = kind === 'waitFor' && phase.type === 'proposed' && Number(phase.occurrence?.revision) > 0
      if (call !== undefined && hasEvent) call.isOvertaken = true
    }
  }

  onInterrupted(name: string): void {
    const { warnSparingly, records } = this.#attempt.session
    if (this.#calls.get(name)?.isOvertaken === true) warnSparingly('event-ignored', ignoredEvent(records.name, name))
  }

  onDelivered(kind: StepKind, unfinished: Calls): void {
    this.deliveries++
    this.#hasRaced ||= unfinished.length > 0 && (isWait({ kind }) || unfinished.some(isWait))
    for (const call of unfinished)
      if (call.kind === 'step' && call.phase.type === 'running') this.#warnIfLost(call.name)
  }

  onGapPassed([missing = '']: readonly string[]): void {
    const advice = 'unless you have removed it, keep names stable, and move I/O and clocks into steps'
    this.#warn(
      'replay-diverged',
      'a replay in',
      `has not called its stored step ${withoutNumbers(missing)}, and continues without it: ${advice}`,
    )
  }

  /** Returns the unstarted calls that have lost a native race at once, unlike those whose `await` is missing. */
  onReturned(unfinished: Calls): ReadonlySet<string> {
    const [name] = [...this.#calls].find(([, { promise }]) => promise?.isAwaited === false) ?? []
    const promiseOf = (call: Calls[number]): CheckedCall['promise'] => this.#calls.get(call.name)?.promise
    // As after `forEach(async …)`. A sleep or a wait that is left behind has merely lost a race.
    const step = unfinished.find(({ kind }) => kind === 'step')
    if (name !== undefined) this.#warn('operation-dropped', 'a handler of', `never awaited its step ${name}`)
    else if (step !== undefined)
      this.#warn('operation-dropped', 'a handler of', `returned during its step ${step.name}, so no later step runs`)
    const hasLost = (call: Calls[number]): boolean =>
      promiseOf(call)?.hasLost() === true || (this.#hasRaced && promiseOf(call)?.isAwaited === true)
    return new Set(unfinished.filter((call) => call.phase.type === 'queued' && hasLost(call)).map((call) => call.name))
  }

  onContinueIgnored(): void {
    this.#warn('operation-dropped', 'a handler of', 'has not returned its job.continue, which replaces its result')
  }

  onStalled(): void {
    if (this.#journal.waiting().every((name) => this.#calls.has(name))) return
    const advice = 'any lock from before its suspension is still held, so take locks inside a step, or use job.defer'
    this.#warn('step-delayed', 'a replay in', `is blocked outside its steps: ${advice}`)
  }

  onEnded({ type }: RunEnding): void {
    if (type === 'suspend' || type === 'fail') this.#warnIfRenamed()
    // A follow-up and a suspended job share `later/ID`, so `afterActive` cannot wait for the end of the run.
    if (type === 'suspend' && this.#attempt.claim.about?.value.afterActive === true)
      this.#warn(
        'operation-dropped',
        'a push with afterActive replaces a suspended job of',
        'and drops its later steps: use an ordered group instead',
      )
  }

  #checkLimit(count: number, limit: number, what: string, remedy: string): void {
    if (count >= limit) throw mistake(`a job has at most ${limit} ${what}`, remedy)
    if (count === limit / 2) this.#warn('limit-near', 'a job of', `has half of at most ${limit} ${what}. ${remedy}`)
  }

  #warnIfLost(name: string, isLeftBehind = false): void {
    if (!isLeftBehind && this.#calls.get(name)?.promise?.hasLost() !== true) return
    const advice = 'use job.race or job.all, which end their other branches'
    this.#warn(
      'step-abandoned',
      'a handler of',
      `has left its step ${withoutNumbers(name)} behind, which still has effects: ${advice}`,
    )
  }

  /** A name with a time or a random number in it repeats its step at every replay, and its wait never ends. */
  #warnIfRenamed(): void {
    const unmatched = this.#loaded.filter((name) => !this.#calls.has(name) && this.#journal.get(name)?.isReset !== true)
    const hasNewSteps = this.#journal.names().length > this.#loaded.length
    if (!hasNewSteps || unmatched.length <= TOLERATED_UNMATCHED_STEPS) return
    const problem = `ran new steps instead of stored ones, such as ${unmatched[0]}`
    this.#warn('step-delayed', 'a replay in', `${problem}: a step’s name must be the same in every replay`)
  }

  #warn(code: WarningCode, subject: string, problem: string): void {
    const { warnSparingly, records } = this.#attempt.session
    warnSparingly(code, `${subject} the queue ${records.name} ${problem}`)
  }
}
