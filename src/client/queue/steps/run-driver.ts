/** Drives the run of one attempt: turns the handler's calls, timers and answers into events, and carries out the effects. */
import { failure, handleRejection, invariant, SkeinError } from '../../../platform/base/index.ts'
import { bindContext, type Timer } from '../../../platform/world/index.ts'
import type { AttemptDriver } from '../worker/attempt-driver.ts'
import type { Ending } from '../worker/attempt.ts'
import { checkName } from './arguments.ts'
import { CallChecks } from './call-checks.ts'
import { concludeIfCancelled, mayHaveCancelledCompensation } from './cancellation.ts'
import { cancelLostChildren, combine, type Combination, type Interrupted } from './combinators.ts'
import { Deferred } from './deferred.ts'
import { Divergence } from './divergence.ts'
import { attemptEndingOf, faultOf } from './endings.ts'
import { mistake, StepError } from './errors.ts'
import { EventClock, type Occurrence } from './event-clock.ts'
import { execute, type DatedOutcome, type StepPlan } from './execution.ts'
import { isDecision, type StepKind, type StepRecord } from './format.ts'
import { Withheld, type Effects, type Journal, type StepCommit } from './journal.ts'
import { resumeLateHandler } from './late-handler.ts'
import { never, stopLoser, type Loss } from './losers.ts'
import { OPEN, transition } from './run.ts'
import type { RunEffect, RunEnding, RunEvent, RunState, Wait } from './run.ts'
import { BODY, BRANCH, isWithin, type Body, type Branch } from './scopes.ts'
import { ShortWaits } from './short-waits.ts'
import { StepPromise, type CalledReactions } from './step-promise.ts'
import { outdatedWaits, watchDelayMs, watchWait } from './watch.ts'

/** How long steps may still run after the handler has settled. The loser of a native race may hang. */
const DRAIN_MS = 10_000
const STALLED_REPLAY_MS = 10_000
/** How long a commit keeps its key locks without a permit, which may wait for a body that needs them. */
const LOCKED_WAIT_MS = 250

type StepRequest = {
  readonly name: string
  /** The name by which the handler knows it, if `name` is its former one. */
  readonly calledAs?: string
  readonly kind: StepKind
  readonly branch: Branch | undefined
  readonly onStart: () => StepPlan
}
type PendingStep = StepRequest & {
  readonly resolve: (result: unknown) => void
  readonly reject: (error: unknown) => void
  readonly controller: AbortController
  /** When it first started, in this attempt or an earlier one. */
  readonly startedMs: number
  checks: number
  hasRunBody?: boolean
  running?: Promise<void>
  onPermit?: () => void
  unwatch?: () => void
}

export class RunDriver {
  readonly #attempt: AttemptDriver
  readonly #journal: Journal
  readonly #clock: EventClock
  readonly #checks: CallChecks
  readonly #divergence: Divergence
  readonly #deferred: Deferred
  /** The errors with which the job's cancellation has reached the handler. */
  readonly #cancellations = new Set<unknown>()
  readonly #shortWaits = new ShortWaits()
  /** A mistake may be found inside a transaction function, where the worker's own writes would be refused. */
  readonly #dispatchOutside: (event: RunEvent) => void
  #state: RunState = OPEN
  readonly #pending = new Map<string, PendingStep>()
  readonly #tentativeOrders = new Map<string, number>()
  readonly #reactions: CalledReactions = new WeakSet()
  readonly #bodies = new Map<Body, AbortSignal>()
  /** A handler that a branch has started with `work` inherits a branch that is not among these. */
  readonly #branches = new WeakSet<Branch>()
  /** Cancel the timers and listeners that end with the run. */
  readonly #cleanups = new Set<() => void>()
  #turn: Timer | undefined
  #gap: Timer | undefined
  #hold: Timer | undefined
  #suspendedMs: number | undefined
  #isContinued = false
  /** The last call of `job.continue`, until its promise is followed. */
  #prepared: { readonly nextValue: Uint8Array; readonly branch: Branch | undefined } | undefined

  constructor(attempt: AttemptDriver, journal: Journal) {
    this.#attempt = attempt
    this.#journal = journal
    this.#clock = new EventClock(() => attempt.session.world.clock.wallMs(), journal.written())
    this.#checks = new CallChecks(attempt, journal)
    this.#divergence = new Divergence(attempt, journal)
    this.#dispatchOutside = bindContext(attempt.session.world.asyncContext, (event: RunEvent) => this.#dispatch(event))
    this.#deferred = new Deferred(attempt.session)
    if (journal.waiting().length > 0)
      this.#after(STALLED_REPLAY_MS, () => void (this.#pending.size === 0 && this.#checks.onStalled()))
    this.#linger()
    this.#listen(attempt.owner?.stopping, () => this.#dispatch({ type: 'stopping' }))
    this.#listen(attempt.signal(), () => this.#onAborted())
  }

  /** Settles only with the step's outcome. */
  call(given: string, planOf: () => StepPlan | Combination): Promise<unknown> {
    const branch = this.#enclosingBranch()
    const promise = StepPromise.following(this.#call(given, branch, planOf), this.#reactions)
    const name = this.#checks.storedName(given)
    this.#checks.track(name, promise)
    if (branch !== undefined) promise.onAwaited = () => this.#refuseIfInterrupted(name, branch)
    return promise
  }

  async #call(given: string, branch: Branch | undefined, planOf: () => StepPlan | Combination): Promise<unknown> {
    if (isWithin(branch, 'ended')) return never()
    if (this.#state.status.type === 'ended') {
      this.#onLate(undefined)
      return never()
    }
    const outer = this.#enclosingBody()
    const remedy = 'Call steps from the handler, or from plain functions that it calls.'
    if (outer !== undefined)
      return this.#fault(mistake(`the step ${given} is inside the step ${outer.name}`, remedy), outer.name)
    let plan: StepPlan | Combination
    let name: string
    try {
      checkName(given)
      plan = planOf()
      name = this.#checks.admit(given, plan, this.#state.calls)
    } catch (error) {
      return this.#fault(error)
    }
    this.#divergence.onCalled(name)
    if (!isWithin(branch, 'replaying')) this.#journal.replay.onCalled(name)
    if ('bodies' in plan) return this.#combine(name, branch, plan)
    const bound = { ...plan, execute: bindContext(this.#attempt.session.world.asyncContext, plan.execute) }
    return this.#enqueue({ name, calledAs: given, kind: plan.kind, branch, onStart: () => bound }, false)
  }

  async #combine(name: string, parent: Branch | undefined, combination: Combination): Promise<unknown> {
    const enter = (branch: Branch, body: () => unknown): unknown => {
      this.#branches.add(branch)
      return BRANCH.run(this.#attempt.session.world, branch, body)
    }
    return combine(
      {
        journal: this.#journal,
        name,
        parent,
        enter,
        deliveries: () => this.#checks.deliveries,
        cleanUp: () => void this.#deferred.runDue(),
        interrupt: () => this.#interrupt(),
        decide: async (onStart, isRethrow) =>
          this.#enqueue({ name, kind: combination.kind, branch: parent, onStart }, isRethrow),
      },
      combination,
    )
  }

  async #enqueue(request: StepRequest, isRethrow: boolean): Promise<unknown> {
    const { name, kind, branch } = request
    const stored = this.#journal.get(name)
    const { order, deadlineMs: dueMs = 0 } = stored ?? {}
    const nowMs = this.#attempt.session.world.clock.wallMs()
    const startedMs = stored === undefined || stored.isReset === true ? nowMs : stored.startedMs
    if (isWithin(branch, 'ended') || (order === undefined && isWithin(branch, 'replaying'))) return never()
    this.#onLate(undefined)
    const isResumed = this.#journal.replay.isResumed(name)
    return new Promise((resolve, reject) => {
      this.#pending.set(name, { ...request, resolve, reject, startedMs, controller: new AbortController(), checks: 0 })
      this.#dispatch({ type: 'called', name, kind, order, dueMs, isResumed, isRethrow })
    })
  }

  defer(cleanup: () => unknown): () => Promise<void> {
    return this.#deferred.add(cleanup, this.#enclosingBranch())
  }

  callersLoss(): Loss | undefined {
    const [branch, body] = [this.#enclosingBranch(), this.#enclosingBody()]
    const signal = body && this.#bodies.get(body)
    // An attempt that is aborted as a whole answers for itself.
    if (signal?.aborted === true && signal.reason !== this.#attempt.signal().reason)
      return { type: 'aborted', reason: signal.reason }
    if (isWithin(branch, 'ended')) return { type: 'ended' }
    return isWithin(branch, 'replaying') ? { type: 'replaying' } : undefined
  }

  /** In a body or a lost branch, a call that completes the job would silently skip all later steps. Undefined elsewhere. */
  refuseInStep(method: string): Promise<never> | undefined {
    const [loss, body] = [this.callersLoss(), this.#enclosingBody()]
    if (loss !== undefined || body === undefined) return stopLoser(loss)
    const problem = `the step ${body.name} called ${method}, which completes the whole job`
    return this.#fault(mistake(problem, 'Call it from the handler, or return step.transact(…).'), body.name)
  }

  /** The handler would wait for ever. */
  #refuseIfInterrupted(name: string, branch: Branch): void {
    const isInterrupted = isWithin(branch, 'ended') && this.#journal.get(name)?.order === undefined
    if (!isInterrupted || isWithin(this.#enclosingBranch(), 'ended')) return
    void this.#fault(mistake(`the step ${name} is awaited after its branch has ended`, 'Call it before the race.'))
  }

  #enclosingBody(): Body | undefined {
    const body = BODY.get(this.#attempt.session.world)
    return body !== undefined && this.#bodies.has(body) ? body : undefined
  }

  #enclosingBranch(): Branch | undefined {
    const branch = BRANCH.get(this.#attempt.session.world)
    return branch !== undefined && this.#branches.has(branch) ? branch : undefined
  }

  /** Keeps the run from being suspended while the handler awaits one of the job's other calls. */
  hold(call: Promise<unknown>): void {
    const release = (): void => this.#dispatch({ type: 'released' })
    this.#dispatch({ type: 'held' })
    call.then(release, release)
  }

  get isContinued(): boolean {
    return this.#isContinued
  }

  /** Returns the function by which `job.continue` acts. A branch that has lost meanwhile stops there. */
  prepareContinuation(nextValue: Uint8Array): () => Promise<void> {
    const branch = this.#enclosingBranch()
    this.#prepared = { nextValue, branch }
    return async () => (isWithin(branch, 'ended') ? never() : this.#continue(nextValue))
  }

  #continue(nextValue: Uint8Array): void {
    this.#prepared = undefined
    this.onSettled({ type: 'requeue', atMs: Math.floor(this.#attempt.session.world.clock.wallMs()), nextValue })
  }

  /** The handler has returned, thrown or followed `job.continue`. */
  onSettled(ending: Ending): void {
    const prepared = this.#prepared
    if (ending.type === 'complete' && prepared !== undefined && !isWithin(prepared.branch, 'ended')) {
      const problem = 'the handler has called job.continue, but returned something else'
      if (ending.operations.length === 0 && ending.result === undefined) this.#continue(prepared.nextValue)
      else return void this.#fault(mistake(problem, 'Return job.continue(value).'))
    }
    const error = ending.type === 'fail' ? ending.error : undefined
    this.#onLate(error)
    if (this.#isContinued && ending.type === 'fail') this.#attempt.notify({ type: 'threw-late', error })
    if (this.#isContinued && ending.type === 'complete' && ending.operations.length > 0)
      this.#attempt.notify({ type: 'operations-dropped' })
    this.#isContinued ||= ending.type === 'requeue'
    if (ending.type !== 'fail' && this.#state.status.type === 'open') {
      this.#dispatch({ type: 'interrupted', names: this.#checks.unstartedLosers(this.#state.calls) })
      const dropped = this.#checks.droppedStep(this.#state.calls)
      if (dropped !== undefined) return void this.#fault(dropped)
    }
    if (this.#cancellations.has(error) && !mayHaveCancelledCompensation(this.#journal))
      return this.#dispatch({ type: 'settled', ending: { type: 'complete', operations: [], isCancelled: true } })
    // Another attempt would replay the same failure.
    return this.#dispatch({
      type: 'settled',
      ending: error instanceof StepError ? { type: 'fail', error, isFinal: true } : ending,
    })
  }

  #dispatch(event: RunEvent): void {
    const before = this.#state.status.type
    const [state, ...effects] = transition(this.#state, event)
    this.#state = state
    if (state.status.type === 'draining' && before === 'open')
      this.#after(DRAIN_MS, () => this.#dispatch({ type: 'drain-expired' }))
    for (const effect of effects) this.#perform(effect)
    const mayDecide = event.type !== 'turn' || effects[0]?.type === 'deliver' || effects[0]?.type === 'start'
    if (mayDecide) this.#scheduleTurn()
  }

  #scheduleTurn(): void {
    if (this.#state.status.type !== 'open') return
    this.#turn ??= this.#attempt.session.world.clock.setTimer(0, () => {
      this.#turn = undefined
      this.#dispatch({ type: 'turn', expected: this.#journal.replay.expected(), early: this.#earlyProposals() })
    })
  }

  /** Those that are ahead of event time. Also schedules the turn at which that reaches the first. */
  #earlyProposals(): ReadonlySet<string> {
    const early = new Set<string>()
    let soonestMs = Infinity
    for (const { name, phase } of this.#state.calls) {
      if (phase.type !== 'proposed' || phase.occurrence === undefined) continue
      const holdMs = this.#clock.holdMs(phase.occurrence, (this.#pending.get(name) as PendingStep).startedMs)
      if (holdMs === 0) continue
      early.add(name)
      soonestMs = Math.min(soonestMs, Math.ceil(holdMs))
    }
    const { clock } = this.#attempt.session.world
    this.#hold?.cancel()
    if (early.size > 0) this.#hold = clock.setTimer(soonestMs, () => this.#scheduleTurn())
    return early
  }

  #perform(effect: RunEffect): void {
    switch (effect.type) {
      case 'start':
        this.#onBusy()
        return this.#start(this.#pending.get(effect.name) as PendingStep)
      case 'permit':
        return this.#pending.get(effect.name)?.onPermit?.()
      case 'confirm':
        return void this.#confirm(effect.name).catch(async (error: unknown) => this.#fault(error))
      case 'deliver':
        this.#onBusy()
        return this.#deliver(effect.name)
      case 'rest':
        return this.#attempt.pauseTimeLimit()
      case 'gap':
        return this.#onGap()
      case 'end':
        return this.#end(effect.ending)
      default:
        return effect satisfies never
    }
  }

  #onGap(): void {
    const { replay } = this.#journal
    this.#attempt.pauseTimeLimit()
    this.#gap ??= this.#attempt.session.world.clock.setTimer(replay.gapMs([...this.#pending.keys()]), () => {
      const missing = replay.passGap([...this.#pending.keys()])
      if (missing.length > 0) this.#checks.onGapPassed(missing)
      this.#onBusy()
      this.#scheduleTurn()
    })
  }

  #onBusy(): void {
    this.#gap?.cancel()
    this.#gap = undefined
    this.#attempt.resumeTimeLimit()
  }

  #start(step: PendingStep): void {
    const { name } = step
    const plan = step.onStart()
    const isPending = (): boolean => this.#pending.has(name)
    const fault = async (error: unknown): Promise<never> => (isPending() ? this.#fault(error, name) : never())
    step.unwatch?.()
    this.#checks.onStart(name, plan)
    const progress = execute(
      {
        attempt: this.#attempt,
        journal: this.#journal,
        clock: this.#clock,
        divergence: this.#divergence,
        name,
        branch: step.branch?.path,
        signal: step.controller.signal,
        others: () => [...this.#pending.keys()].filter((other) => other !== name),
        runBody: (body, signal = step.controller.signal) => this.#runBody(step, body, signal),
        awaitBackoff: async (occurrence) => this.#awaitBackoff(step, occurrence),
        commit: async (...outcome) => this.#commit(step, ...outcome),
        concludeIfCancelled,
        fault,
      },
      plan,
    )
    step.running = progress.then(
      (event) => {
        if (!isPending()) return undefined
        if (event.type === 'blocked') return this.#onBlocked(step, event.wait)
        if (event.isTentative) this.#tentativeOrders.set(name, event.order)
        return this.#dispatch(event)
      },
      (error: unknown) => void fault(error),
    )
  }

  #onBlocked(step: PendingStep, wait: Wait): void {
    const { session } = this.#attempt
    const { name } = step
    const isShort = this.#shortWaits.admit(wait, this.#journal.get(name), session.world.clock.wallMs())
    this.#checks.onRead(name, wait.guards ?? [])
    this.#dispatch({ type: 'blocked', wait, isShort, isWork: isShort && step.hasRunBody === true })
    if (this.#state.status.type !== 'open') return
    step.unwatch = watchWait(session, wait, () => this.#dispatch({ type: 'woken', name }), watchDelayMs(step.checks++))
  }

  /** A backoff that has begun in this attempt is part of the step's work. */
  async #awaitBackoff(step: PendingStep, occurrence: Occurrence): Promise<void> {
    if (step.hasRunBody === true) return
    await this.#awaitPermit(step, occurrence)
    this.#clock.advanceTo(occurrence.eventMs)
    this.#dispatch({ type: 'withdrawn', name: step.name })
  }

  async #runBody<R>(step: PendingStep, run: () => R, signal: AbortSignal): Promise<Awaited<R>> {
    const { session, claim } = this.#attempt
    const body = { name: step.name, queue: session.records.name, id: claim.job.key }
    step.hasRunBody = true
    // Bodies that compute would keep the keep-alives from going out.
    claim.lease.renewIfBlocked?.()
    this.#bodies.set(body, signal)
    try {
      return await BODY.run(session.world, body, run)
    } finally {
      this.#bodies.delete(body)
    }
  }

  async #commit(
    step: PendingStep,
    record: StepRecord,
    effects: Effects,
    dated?: DatedOutcome,
  ): Promise<StepCommit | undefined> {
    const { name } = step
    this.#checks.checkEffects(effects)
    const occurrence = dated?.isAlone === true ? undefined : dated
    if (step.kind === 'waitFor') this.#checks.onRead(name, effects.compares)
    const unlock =
      effects.releaseLocks && this.#attempt.session.world.clock.setTimer(LOCKED_WAIT_MS, effects.releaseLocks)
    await this.#awaitPermit(step, occurrence).finally(() => unlock?.cancel())
    // Another wait may have been checked just before its event, which then precedes this outcome.
    const rivals =
      occurrence === undefined ? [] : this.#state.calls.flatMap(({ phase }) => ('wait' in phase ? phase.wait : []))
    const outdated = await this.#journal.retrying(async () => outdatedWaits(this.#attempt.session, rivals))
    if (outdated.length > 0) {
      for (const rival of outdated) this.#dispatch({ type: 'woken', name: rival.name })
      await this.#awaitPermit(step, occurrence)
    }
    const written = await this.#journal.commit(name, { ...record, ...this.#clock.fieldFor(dated) }, effects)
    if (written !== undefined && dated !== undefined) this.#clock.advanceTo(dated.eventMs)
    if (written !== undefined) this.#checks.onCommitted(name, effects, this.#state.calls)
    this.#dispatch(
      written === undefined ? { type: 'withdrawn', name } : { type: 'committed', name, order: written.order },
    )
    return written
  }

  async #awaitPermit(step: PendingStep, occurrence: Occurrence | undefined): Promise<void> {
    const { signal } = step.controller
    if (!signal.aborted)
      await new Promise<void>((resolve) => {
        step.onPermit = resolve
        this.#dispatch({ type: 'proposed', name: step.name, occurrence })
      })
    if (signal.aborted) throw new Withheld()
  }

  #interrupt(): Interrupted {
    const lost = [...this.#pending.values()].filter(({ branch }) => isWithin(branch, 'ended'))
    const names = lost.map(({ name }) => name)
    for (const step of lost) {
      this.#pending.delete(step.name)
      this.#journal.replay.onInterrupted(step.name)
      this.#checks.onInterrupted(step.name)
      abort(step, new SkeinError(failure('cancelled', `the branch of the step ${step.name} has ended`)))
    }
    this.#dispatch({ type: 'interrupted', names: new Set(names) })
    const returned = Promise.all(lost.flatMap(({ running }) => running ?? []))
    return { names, returned }
  }

  async #confirm(name: string): Promise<void> {
    const order = this.#tentativeOrders.get(name) as number
    const record = this.#journal.get(name) as StepRecord
    await cancelLostChildren({ attempt: this.#attempt, journal: this.#journal }, record.interrupted ?? [])
    await this.#journal.write(name, { ...record, order })
    this.#dispatch({ type: 'confirmed' })
  }

  #deliver(name: string): void {
    const step = this.#pending.get(name) as PendingStep
    const record = this.#journal.get(name) as StepRecord
    const { state, result, failures, order = this.#tentativeOrders.get(name) } = record
    invariant(order !== undefined, 'delivered-outcome-has-an-order')
    this.#pending.delete(name)
    this.#journal.replay.onDelivered(name, order)
    this.#checks.onDelivered(step.kind, this.#state.calls)
    this.#linger()
    if (state !== 'failed' || isDecision(step)) return step.resolve(result)
    const error = new StepError(step.calledAs ?? name, failures?.at(-1) ?? {})
    if (record.isCancelled === true) this.#cancellations.add(error)
    return step.reject(error)
  }

  /** The handler must not catch this: it would compensate for a step that may have committed. */
  async #fault(error: unknown, name?: string): Promise<never> {
    this.#dispatchOutside({ type: 'faulted', ending: faultOf(error) })
    if (name !== undefined) this.#dispatchOutside({ type: 'dropped', name })
    return never()
  }

  /** Only a body occupies the slot from now on. A checkpoint without an answer is no hung handler. */
  #onAborted(): void {
    this.#cleanUp()
    this.#dispatch({ type: 'aborted' })
    const inBody = new Set(Array.from(this.#bodies.keys(), ({ name }) => name))
    for (const name of this.#pending.keys()) if (!inBody.has(name)) this.#dispatch({ type: 'dropped', name })
  }

  #end(given: RunEnding): void {
    const attempt = this.#attempt
    const { world, pacer } = attempt.session
    const ending = attemptEndingOf(given, this.#journal, this.#state.unconfirmed)
    this.#cleanUp()
    if (given.type === 'suspend' && ending.type === 'requeue') this.#suspendedMs = world.clock.monotonicMs()
    // The attempt may be in the middle of the transition that has aborted this run.
    void Promise.resolve().then(() => {
      void this.#deferred.runAll()
      attempt.dispatch({ type: 'settled', ending })
      if (ending.type !== 'requeue') return
      if (attempt.state.type === 'ended' && attempt.state.by === 'loss') attempt.notify({ type: 'lost' })
      pacer.onSettled()
    })
  }

  #onLate(thrown: unknown): void {
    if (this.#suspendedMs === undefined) return
    const lateMs = this.#attempt.session.world.clock.monotonicMs() - this.#suspendedMs
    this.#suspendedMs = undefined
    handleRejection(resumeLateHandler(this.#attempt, lateMs, thrown))
  }

  #linger(): void {
    const lingerMs = this.#attempt.claim.about?.value.lingerMs
    if (lingerMs === undefined) return
    this.#dispatch({ type: 'held' })
    this.#after(lingerMs, () => this.#dispatch({ type: 'released' }))
  }

  #after(delayMs: number, callback: () => void): void {
    const timer = this.#attempt.session.world.clock.setTimer(delayMs, callback)
    this.#cleanups.add(() => timer.cancel())
  }

  #listen(signal: AbortSignal | undefined, onAbort: () => void): void {
    if (signal?.aborted === true) onAbort()
    else this.#cleanups.add(this.#attempt.session.world.signals.on(signal, onAbort))
  }

  #cleanUp(): void {
    this.#turn?.cancel()
    this.#hold?.cancel()
    this.#gap?.cancel()
    for (const step of this.#pending.values()) abort(step, this.#attempt.signal().reason)
    for (const cleanup of this.#cleanups) cleanup()
    this.#cleanups.clear()
  }
}

function abort({ controller, unwatch, onPermit }: PendingStep, reason: unknown): void {
  unwatch?.()
  controller.abort(reason)
  onPermit?.()
}
