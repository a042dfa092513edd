/** Drives the run of one attempt: turns the handler's calls, timers and answers into events, and carries out the effects. */
import { handleRejection } from '../../../platform/base/index.ts'
import { bindContext, type Timer } from '../../../platform/world/index.ts'
import { lost } from '../claims.ts'
import type { AttemptDriver } from '../worker/attempt-driver.ts'
import type { Completion, FailedEnding } from '../worker/attempt.ts'
import { checkName } from './arguments.ts'
import { attemptEndingOf, faultOf } from './endings.ts'
import { mistake, StepError } from './errors.ts'
import { execute, type StepPlan } from './execution.ts'
import type { StepRecord } from './format.ts'
import type { Journal } from './journal.ts'
import { resumeLateHandler } from './late-handler.ts'
import { OPEN, transition, type RunEffect, type RunEnding, type RunEvent, type RunState } from './run.ts'
import { StepPromise } from './step-promise.ts'
import { watchWait } from './watch.ts'

const MAX_STEPS = 10_000
const MAX_PARALLEL_STEPS = 1_000
/** How long steps may still run after the handler has settled. The loser of a race may hang. */
const DRAIN_MS = 10_000
/** A shorter run learns of its cancellation at a checkpoint. */
const WATCH_CLAIM_AFTER_MS = 1_000
const STALLED_REPLAY_MS = 10_000
/** A deploy may well rename or remove this many steps. */
const TOLERATED_UNMATCHED_STEPS = 2

type PendingStep = {
  readonly plan: StepPlan
  readonly resolve: (result: unknown) => void
  readonly reject: (error: unknown) => void
}
/** The asynchronous context of a body. Sockets keep theirs, so it must not refer to the run. */
type BodyContext = { readonly name: string }

/** A shared promise would keep every suspended handler in memory. */
const never = async (): Promise<never> => new Promise(() => undefined)

export class RunDriver {
  readonly #attempt: AttemptDriver
  readonly #journal: Journal
  /** The names of the steps that earlier attempts have stored. */
  readonly #loaded: readonly string[]
  #state: RunState = OPEN
  readonly #promises = new Map<string, StepPromise<unknown>>()
  readonly #pending = new Map<string, PendingStep>()
  readonly #tentativeOrders = new Map<string, number>()
  readonly #bodies = new Set<BodyContext>()
  /** Stands in for the asynchronous context where the World has none, until a body's first `await`. */
  #startingBody: BodyContext | undefined
  /** Cancel the timers, watches and listeners that end with the run. */
  readonly #cleanups = new Set<() => void>()
  #turn: Timer | undefined
  #suspendedMs: number | undefined

  constructor(attempt: AttemptDriver, journal: Journal) {
    this.#attempt = attempt
    this.#journal = journal
    this.#loaded = journal.names()
    const { session, claim, owner } = attempt
    const onClaimDeleted = (): void => void (attempt.state.type === 'held' && attempt.lose(lost(claim.job.key)))
    this.#cleanups.add(
      watchWait(session, { untilMs: Infinity, guards: [claim.held] }, onClaimDeleted, WATCH_CLAIM_AFTER_MS),
    )
    if (journal.waiting().length > 0) this.#after(STALLED_REPLAY_MS, () => this.#warnIfStalled())
    this.#linger()
    this.#listen(owner?.stopping, () => this.#dispatch({ type: 'stopping' }))
    this.#listen(attempt.signal(), () => this.#onAborted())
  }

  /** Settles only with the step's outcome. */
  call(name: string, planOf: () => StepPlan): Promise<unknown> {
    const promise = StepPromise.following(this.#call(name, planOf))
    this.#promises.set(name, promise)
    return promise
  }

  async #call(name: string, planOf: () => StepPlan): Promise<unknown> {
    if (this.#state.status.type === 'ended') {
      this.#onLate(undefined)
      return never()
    }
    const outer = this.#enclosingBody()
    if (outer !== undefined)
      return this.#fault(
        mistake(
          `the step ${name} is inside the step ${outer.name}`,
          'Call steps from the handler, or from plain functions that it calls.',
        ),
        outer.name,
      )
    let plan: StepPlan
    try {
      checkName(name)
      plan = planOf()
      this.#admit(name, plan)
      plan = { ...plan, execute: bindContext(this.#attempt.session.world.asyncContext, plan.execute) }
    } catch (error) {
      return this.#fault(error)
    }
    const { order, deadlineMs: dueMs = 0 } = this.#journal.get(name) ?? {}
    return new Promise((resolve, reject) => {
      this.#pending.set(name, { plan, resolve, reject })
      this.#dispatch({ type: 'called', name, kind: plan.kind, order, dueMs })
    })
  }

  /** Inside a body, a call that completes the job would silently skip all later steps. Undefined elsewhere. */
  refuseInStep(method: string): Promise<never> | undefined {
    const body = this.#enclosingBody()
    if (body === undefined) return undefined
    const problem = `the step ${body.name} called ${method}, which completes the whole job`
    return this.#fault(mistake(problem, 'Return step.transact(…) instead.'), body.name)
  }

  #enclosingBody(): BodyContext | undefined {
    const body = this.#startingBody ?? (this.#attempt.session.world.asyncContext?.getStore() as BodyContext)
    return this.#bodies.has(body) ? body : undefined
  }

  /** Keeps the run from being suspended while the handler awaits one of the job's other calls. */
  hold(call: Promise<unknown>): void {
    const release = (): void => this.#dispatch({ type: 'released' })
    this.#dispatch({ type: 'held' })
    call.then(release, release)
  }

  /** The handler has returned or thrown. */
  onSettled(ending: Completion | FailedEnding): void {
    const error = ending.type === 'fail' ? ending.error : undefined
    this.#onLate(error)
    if (ending.type === 'complete') this.#warnIfUnawaited()
    // Another attempt would replay the same failure.
    this.#dispatch({
      type: 'settled',
      ending: error instanceof StepError ? { type: 'fail', error, isFinal: true } : ending,
    })
  }

  #warnIfStalled(): void {
    const { warnSparingly, records } = this.#attempt.session
    if (this.#pending.size > 0 || this.#journal.waiting().every((name) => this.#promises.has(name))) return
    const advice = 'any lock from before its suspension is still held, so take locks inside a step'
    warnSparingly('step-delayed', `a replay in the queue ${records.name} is blocked outside its steps: ${advice}`)
  }

  #warnIfUnawaited(): void {
    const { warnSparingly, records } = this.#attempt.session
    const [name] = [...this.#promises].find(([, { isAwaited }]) => !isAwaited) ?? []
    // As after `forEach(async …)`. A sleep or a wait that is left behind has merely lost a race.
    const [unfinished] = [...this.#pending].find(([, { plan }]) => plan.kind === 'step') ?? []
    const handler = `a handler of the queue ${records.name}`
    if (name !== undefined) warnSparingly('operation-dropped', `${handler} never awaited its step ${name}`)
    else if (unfinished !== undefined)
      warnSparingly('operation-dropped', `${handler} returned during its step ${unfinished}, so no later step runs`)
  }

  /** A follow-up and a suspended job share `later/ID`, so `afterActive` cannot wait for the end of the run. */
  #warnIfReplaceable(): void {
    const { session, claim } = this.#attempt
    if (claim.about?.value.afterActive !== true) return
    const problem = `a push with afterActive replaces a suspended job of the queue ${session.records.name}`
    session.warnSparingly('operation-dropped', `${problem}, and drops its later steps: use an ordered group instead`)
  }

  /** A name with a time or a random number in it repeats its step at every replay, and its wait never ends. */
  #warnIfRenamed(): void {
    const { warnSparingly, records } = this.#attempt.session
    const unmatched = this.#loaded.filter((name) => !this.#promises.has(name))
    const hasNewSteps = this.#journal.names().length > this.#loaded.length
    if (!hasNewSteps || unmatched.length <= TOLERATED_UNMATCHED_STEPS) return
    const problem = `a replay in the queue ${records.name} ran new steps instead of stored ones, such as ${unmatched[0]}`
    warnSparingly('step-delayed', `${problem}: a step’s name must be the same in every replay`)
  }

  #admit(name: string, { kind }: StepPlan): void {
    const storedKind = this.#journal.get(name)?.kind ?? kind
    if (this.#promises.has(name))
      throw mistake(`two steps have the name ${name}`, 'In a loop, add the index to the name.')
    if (storedKind !== kind)
      throw mistake(
        `the job has stored ${name} as a ${storedKind}, and now calls it as a ${kind}`,
        'Give the new step a new name.',
      )
    if (this.#promises.size === MAX_STEPS)
      throw mistake(`a job has at most ${MAX_STEPS} steps`, 'Return queue.op.push(…) to continue in another job.')
    if (this.#pending.size === MAX_PARALLEL_STEPS)
      throw mistake(`a job has at most ${MAX_PARALLEL_STEPS} unfinished steps at once`, 'Use job.map.')
  }

  #dispatch(event: RunEvent): void {
    const before = this.#state.status.type
    const [state, ...effects] = transition(this.#state, event)
    this.#state = state
    if (state.status.type === 'draining' && before === 'open')
      this.#after(DRAIN_MS, () => this.#dispatch({ type: 'drain-expired' }))
    for (const effect of effects) this.#perform(effect)
    const mayDecide = event.type !== 'turn' || effects[0]?.type === 'deliver'
    if (mayDecide && this.#state.status.type === 'open') this.#scheduleTurn()
  }

  #scheduleTurn(): void {
    this.#turn ??= this.#attempt.session.world.clock.setTimer(0, () => {
      this.#turn = undefined
      this.#dispatch({ type: 'turn' })
    })
  }

  #perform(effect: RunEffect): void {
    switch (effect.type) {
      case 'start':
        return void this.#start(effect.name).catch(async (error: unknown) => this.#fault(error, effect.name))
      case 'confirm':
        return void this.#confirm(effect.name).catch(async (error: unknown) => this.#fault(error))
      case 'deliver':
        return this.#deliver(effect.name)
      case 'end':
        return this.#end(effect.ending)
      default:
        return effect satisfies never
    }
  }

  async #start(name: string): Promise<void> {
    const attempt = this.#attempt
    const progress = await execute(
      {
        attempt,
        journal: this.#journal,
        name,
        runBody: (body) => this.#runBody({ name }, body),
        fault: async (error) => this.#fault(error, name),
        onCommitted: ({ order }) => this.#dispatch({ type: 'committed', name, order }),
      },
      (this.#pending.get(name) as PendingStep).plan,
    )
    if (progress.type === 'finished' && progress.isTentative) this.#tentativeOrders.set(name, progress.order)
    this.#dispatch(progress)
    if (progress.type !== 'blocked' || this.#state.status.type !== 'open') return
    const cancel = watchWait(attempt.session, progress.wait, () => {
      this.#cleanups.delete(cancel)
      this.#dispatch({ type: 'woken', name })
    })
    this.#cleanups.add(cancel)
  }

  async #runBody<R>(body: BodyContext, run: () => R): Promise<Awaited<R>> {
    const { session, claim } = this.#attempt
    const { asyncContext } = session.world
    const begin = async (): Promise<Awaited<R>> =>
      await (asyncContext === undefined ? run() : asyncContext.run(body, run))
    // Bodies that compute would keep the keep-alives from going out.
    claim.lease.renewIfBlocked?.()
    this.#bodies.add(body)
    this.#startingBody = body
    const running = begin()
    this.#startingBody = undefined
    try {
      return await running
    } finally {
      this.#bodies.delete(body)
    }
  }

  async #confirm(name: string): Promise<void> {
    const order = this.#tentativeOrders.get(name) as number
    await this.#journal.write(name, { ...(this.#journal.get(name) as StepRecord), order })
    this.#dispatch({ type: 'confirmed' })
  }

  #deliver(name: string): void {
    const { resolve, reject } = this.#pending.get(name) as PendingStep
    const { state, result, failures } = this.#journal.get(name) as StepRecord
    this.#pending.delete(name)
    this.#linger()
    if (state === 'failed') reject(new StepError(name, failures?.at(-1) ?? {}))
    else resolve(result)
  }

  /** The handler must not catch this: it would compensate for a step that may have committed. */
  async #fault(error: unknown, name?: string): Promise<never> {
    this.#dispatch({ type: 'faulted', ending: faultOf(error) })
    if (name !== undefined) this.#dispatch({ type: 'dropped', name })
    return never()
  }

  /** Only a body occupies the slot from now on. A checkpoint without an answer is no hung handler. */
  #onAborted(): void {
    this.#cleanUp()
    this.#dispatch({ type: 'aborted' })
    const inBody = new Set(Array.from(this.#bodies, ({ name }) => name))
    for (const name of this.#pending.keys()) if (!inBody.has(name)) this.#dispatch({ type: 'dropped', name })
  }

  #end(given: RunEnding): void {
    const attempt = this.#attempt
    const { world, pacer } = attempt.session
    const ending = attemptEndingOf(given)
    this.#cleanUp()
    if (given.type === 'suspend' || given.type === 'fail') this.#warnIfRenamed()
    if (given.type === 'suspend') this.#warnIfReplaceable()
    if (given.type === 'suspend' && ending.type === 'requeue') this.#suspendedMs = world.clock.monotonicMs()
    // The attempt may be in the middle of the transition that has aborted this run.
    void Promise.resolve().then(() => {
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
    for (const cleanup of this.#cleanups) cleanup()
    this.#cleanups.clear()
  }
}
