/** Checks a handler's calls: it refuses mistakes, and warns of code that will not do what it seems to say. */
import type { SkeinError, WarningCode } from '../../../platform/base/index.ts'
import { footprintOf, spanOf, WriteSet } from '../../keys/footprint.ts'
import { isPushOf } from '../producer/read-first.ts'
import type { AttemptDriver } from '../worker/attempt-driver.ts'
import { droppedSuccessor, ignoredEvent, mistake, withoutNumbers } from './errors.ts'
import type { StepPlan } from './execution.ts'
import type { StepKind } from './format.ts'
import type { Effects, Journal } from './journal.ts'
import type { RunState } from './run.ts'
import type { StepPromise } from './step-promise.ts'

const MAX_STEPS = 10_000
const MAX_PARALLEL_STEPS = 1_000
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
  /** The stored name of each call that has two, by the one that the journal does not use. */
  readonly #aliases = new Map<string, string>()
  readonly #calls = new Map<string, CheckedCall>()
  /** Whether a wait has been unfinished beside another call. */
  #hasRaced = false

  constructor(attempt: AttemptDriver, journal: Journal) {
    this.#attempt = attempt
    this.#journal = journal
  }

  /** Returns the name under which the call is stored: its former one, in a job that has used that. */
  admit(given: string, { kind, compare, was }: Pick<StepPlan, 'kind' | 'compare' | 'was'>, unfinished: Calls): string {
    const names = was === undefined || was === given ? [given] : [given, was]
    const name =
      names.find((one) => this.#journal.get(one) !== undefined || this.#journal.replay.isResumed(one)) ?? given
    const taken = names.find((one) => this.#calls.has(one) || this.#aliases.has(one))
    if (taken !== undefined) throw mistake(`two steps have the name ${taken}`, 'In a loop, add the index to the name.')
    const record = this.#journal.get(name)
    const stored = record?.isReset === true ? undefined : record
    if (stored !== undefined && stored.kind !== kind)
      throw mistake(
        `the job has stored ${name} as a ${stored.kind}, and now calls it as a ${kind}`,
        'Give the new step a new name.',
      )
    this.#checkLimit(this.#calls.size, MAX_STEPS, 'steps', CONTINUE)
    this.#checkLimit(unfinished.length, MAX_PARALLEL_STEPS, 'unfinished steps at once', 'Use job.map.')
    if (stored !== undefined) compare?.(name, stored)
    this.#calls.set(name, { deliveries: this.deliveries })
    for (const other of names) if (other !== name) this.#aliases.set(other, name)
    return name
  }

  storedName(given: string): string {
    return this.#aliases.get(given) ?? given
  }

  track(name: string, promise: StepPromise<unknown>): void {
    const call = this.#calls.get(name)
    if (call !== undefined) call.promise ??= promise
  }

  onStart(name: string, { kind }: StepPlan): void {
    if (kind === 'step' || kind === 'map') this.#warnIfLost(name)
  }

  onRead(name: string, reads: Effects['compares']): void {
    const call = this.#calls.get(name)
    if (call !== undefined && reads.length > 0) call.reads = reads
  }

  /** Call before the commit. */
  checkEffects({ operations }: Effects): void {
    const { session, claim } = this.#attempt
    const own = { records: session.records, id: claim.job.key }
    if (operations.some(({ request }) => isPushOf(own, request))) throw droppedSuccessor()
  }

  onCommitted(name: string, { operations }: Effects, unfinished: Calls): void {
    if (this.#journal.get(name)?.kind === 'sleep') this.#noteOvertaken(unfinished)
    if (operations.length === 0) return
    const requests = operations.map(({ request }) => request)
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

  /** The unstarted calls that have lost a native race at once, unlike those whose `await` is missing. */
  unstartedLosers(unfinished: Calls): ReadonlySet<string> {
    const losers = unfinished.filter(({ name, phase }) => phase.type === 'queued' && this.#hasLost(name))
    return new Set(losers.map(({ name }) => name))
  }

  /** The mistake of a handler that has returned, if completing its job would drop a step or its failure. */
  droppedStep(unfinished: Calls): SkeinError | undefined {
    // The run itself refuses to end before a call has started.
    if (unfinished.some(({ phase }) => phase.type === 'queued' && phase.isNew)) return undefined
    const isPending = (name: string): boolean => unfinished.some((call) => call.name === name)
    for (const [name, { promise }] of this.#calls)
      if (promise?.isAwaited === false && (isPending(name) || this.#journal.get(name)?.state === 'failed'))
        return mistake(`the handler returned without awaiting its step ${name}`, 'Await every step.')
    // As after `forEach(async …)`. A sleep or a wait that is left behind has merely lost a race.
    const step = unfinished.find(({ name, kind }) => kind === 'step' && !this.#hasLost(name))
    return step && mistake(`the handler returned during its step ${step.name}`, 'Await every step, or use job.race.')
  }

  #hasLost(name: string): boolean {
    const promise = this.#calls.get(name)?.promise
    return promise?.hasLost() === true || (this.#hasRaced && promise?.isAwaited === true)
  }

  onStalled(): void {
    if (this.#journal.waiting().every((name) => this.#calls.has(name))) return
    const advice = 'any lock from before its suspension is still held, so take locks inside a step, or use job.defer'
    this.#warn('step-delayed', 'a replay in', `is blocked outside its steps: ${advice}`)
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

  #warn(code: WarningCode, subject: string, problem: string): void {
    const { warnSparingly, records } = this.#attempt.session
    warnSparingly(code, `${subject} the queue ${records.name} ${problem}`)
  }
}
