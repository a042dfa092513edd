/** Drives `state.ts` for one data directory. All calls of `Skein.open` on that directory in a process share it. */
import { boundToOpenedStore, type CallReport, type Client } from '../../../client/index.ts'
import type { WaitOptions } from '../../../client/index.ts'
import { advertisedBy, type ServerEvent } from '../../../cluster/member/index.ts'
import { exceptionReporter, failure, jitteredBackoffMs, messageOf } from '../../../platform/base/index.ts'
import { refuse, SkeinError, throttleWarnings, type Failure } from '../../../platform/base/index.ts'
import type { EventLoopHold, SharedDirectory, StopSignal, Timer, World } from '../../../platform/world/index.ts'
import { ConnectedClients, inBackground, type OnConnection } from '../background.ts'
import { Activities } from '../hot-reload/activities.ts'
import { clientOfCopy } from '../hot-reload/shared-server.ts'
import { conditionForProbe, readinessOf, runSetUp, type ReadyHost } from '../ready.ts'
import { clientOptionsOf } from '../start-options.ts'
import type { Readiness } from '../types.ts'
import { within } from '../waiting.ts'
import type { Deferred } from './deferred-queue.ts'
import { checkPort, findServer, NO_SERVER, prepareDirectory } from './find-server.ts'
import { Gate } from './gate.ts'
import { Hooks, type Hook, type HookArguments, type Opening } from './hooks.ts'
import type { OpenHost } from './host.ts'
import type { CloseLimits, Link } from './links.ts'
import { withOwnClientKey, type ResolvedOpenOptions } from './options.ts'
import { reportEvent } from './report-event.ts'
import { CallsInFlight, shutDown, type ShutdownSteps } from './shutdown.ts'
import { StartHooks } from './start-hooks.ts'
import { finalErrorOf, hasBegunToStop, holdsProcess, INITIAL, isStandby, stoppedError, transition } from './state.ts'
import type { Effect, Event, State } from './state.ts'
import { TableSetUps } from './table-set-ups.ts'
import { whyUnready } from './why-unready.ts'

const SLOW_START_MS = 15_000
/** How long a probe waits for a handover. */
const PROBE_MS = 3_000
/** How long a start waits for a guest to yield. One that is blocked yields later. */
const YIELD_MS = 5_000
const BACKOFF = { firstMs: 500, longestMs: 30_000 } as const
/** A server that has run this long resets the backoff. */
const STABLE_MS = 60_000

const isSettled = ({ link }: State): boolean => link.type !== 'linking' && link.type !== 'yielding'

export class OpenedDirectory {
  readonly options: ResolvedOpenOptions
  readonly activities: Activities
  readonly #host: OpenHost
  readonly #forget: () => void
  /** For its clock and randomness. */
  readonly #world: World
  readonly #gate: Gate
  readonly #calls = new CallsInFlight()
  readonly #connected = new ConnectedClients()
  readonly #clients = new Map<object, Client>()
  readonly #startHooks: StartHooks
  readonly #drainHooks: Hooks
  readonly #tables: TableSetUps
  /** The handles that are neither released nor replaced by a hot reload, oldest first. */
  readonly #handles = new Set<Opening>()
  /** Those whose caller needs the server to stay. */
  readonly #users = new Set<Opening>()
  readonly #deferred = new Set<Deferred>()
  readonly #stopping = new AbortController()
  readonly #search = new AbortController()
  readonly #warnOfRetry = throttleWarnings((_code, message) => this.#warn(message))
  /** Each sees every state, until it returns true. */
  readonly #observers = new Set<(state: State) => boolean>()
  #state: State = INITIAL
  /** The newest that a handle has. */
  #listeners: Opening['listeners'] = { onEvent: undefined, onCall: undefined }
  #prepared: { readonly shared: SharedDirectory | undefined } | undefined
  #hold: EventLoopHold | undefined
  #backoff: Timer | undefined
  #stopSignal: StopSignal | undefined
  #closeLimits: CloseLimits | undefined
  #releaseSignals: (() => void) | undefined
  /** Of the last link. */
  #clusterId = 0n
  #lastRefusal: Failure | undefined
  #lastFailure: string | undefined
  #lastObstacle = 'starting'
  /** From a handover until the next start. */
  #handover: { readonly drained: Promise<void>; readonly endIgnoring: (() => void) | undefined } | undefined
  /** Whether the application runs something that no start hook would bring back after a handover. */
  #isUnrepeatable = false

  /** `forget` makes the next `Skein.open` begin again. */
  constructor(host: OpenHost, options: ResolvedOpenOptions, forget: () => void) {
    this.#host = host
    this.#forget = forget
    this.#world = inBackground(host.runtime.openWorld())
    this.options = withOwnClientKey(options, this.#world)
    this.activities = new Activities(host.runtime)
    const links = {
      link: async () => this.link(),
      problem: () => this.#linkProblem(),
      onConnection: this.#onConnection,
      whileStarted: () => (isStandby(this.#state) ? this.signal : undefined),
    }
    this.#gate = new Gate(host.runtime, links, this.#address)
    this.#startHooks = new StartHooks(async (steps) => this.#setUp(steps), host.runtime.warn)
    this.#drainHooks = new Hooks('onDrain')
    this.#tables = new TableSetUps(this.#stopping.signal, host.runtime.warn)
  }

  get signal(): AbortSignal {
    return this.#stopping.signal
  }

  get isGuest(): boolean {
    return this.#state.phase.type === 'guest'
  }

  get isInUse(): boolean {
    return this.#state.link.type === 'linking' || this.#clusterId !== 0n
  }

  get hasHandedOver(): boolean {
    return this.#handover !== undefined
  }

  noteUnrepeatable(): void {
    this.#isUnrepeatable = true
  }

  get currentLink(): Link | undefined {
    const { link } = this.#state
    return link.type === 'linked' ? link.link : undefined
  }

  /** Whether the running code is that of `start`, or a hook of the module that has opened the store. */
  get isStartingUp(): boolean {
    return this.#state.phase.type === 'starting' || this.#startHooks.running?.isOfOwnModule === true
  }

  get #address(): string {
    return advertisedBy(this.options.server) ?? this.options.server.listen
  }

  clientFor({ connectThrough }: OpenHost): Client {
    return clientOfCopy(this.#clients, connectThrough, () => {
      const clusterId = (): bigint => this.#clusterId
      const options = clientOptionsOf(
        this.options,
        {
          address: this.#address,
          get clusterId() {
            return clusterId()
          },
        },
        async (space, metadata) => this.currentLink?.openLocalStore?.(space, metadata),
      )
      const onCall = (report: CallReport): void => this.#listeners.onCall?.(report)
      const bound = boundToOpenedStore(typeof options.onCall === 'function' ? { ...options, onCall } : options, {
        onCallBegin: () => this.#calls.onCallBegin(),
        onCallEnd: () => this.#calls.onCallEnd(),
        onTable: this.#tables.add,
      })
      const onFailed = ({ message }: Error): void => this.#warn(`the client has failed, and is closed: ${message}`)
      return connectThrough((world) => this.#gate.networkOf(world), bound, onFailed)
    })
  }

  addHandle(opening: Opening): void {
    this.#handles.add(opening)
    this.#adoptListeners(opening)
  }

  onStart(opening: Opening, given: HookArguments): void {
    const { type } = this.#state.phase
    const hook = this.#startHooks.hooks.add(opening, given)
    if (hook === undefined || type === 'guest' || hasBegunToStop(this.#state)) return
    const report = exceptionReporter(this.#host.runtime.warn, hook.label)
    const runHook = async (): Promise<void> => this.#startHooks.run([hook])
    // The caller of a running `start` gets its error.
    const running = type === 'starting' ? this.start().then(runHook, () => undefined) : this.start().then(runHook)
    running.catch((error: unknown) => this.signal.aborted || report(error))
  }

  onDrain(opening: Opening, given: HookArguments): void {
    if (this.#host.callContext.getStore()?.type !== 'onStart') this.noteUnrepeatable()
    this.#drainHooks.add(opening, given)
  }

  /** Drops the hooks of code that a hot reload has replaced. */
  retire(opening: Opening): void {
    if (this.signal.aborted) return
    this.#startHooks.hooks.retire(opening)
    this.#drainHooks.retire(opening)
    this.#handles.delete(opening)
  }

  removeHandle(opening: Opening): void {
    this.#handles.delete(opening)
  }

  isLastHandle(opening: Opening): boolean {
    return [...this.#handles].every((other) => other === opening)
  }

  /** Ends what one handle has started, and leaves the store to the others. */
  async release(opening: Opening, signal: AbortSignal): Promise<void> {
    const { evaluation } = opening
    const { runtime } = this.#host
    const hooks = this.#drainHooks.release(opening).map(async (hook) => this.#runDrainHook(hook, signal))
    await within(runtime, this.options.gracePeriodMs, Promise.all([evaluation.drain(Infinity), ...hooks]))
    await evaluation.drain(0)
    this.#startHooks.hooks.release(opening)
    await within(runtime, this.options.gracePeriodMs, this.#startHooks.cleanedUp())
    evaluation.end()
    for (const other of this.#handles) this.#adoptListeners(other)
    this.#users.delete(opening)
    this.#updateUse()
  }

  defer(deferred: Deferred): void {
    if (this.signal.aborted) deferred.cancel()
    else if (this.#state.phase.type === 'started' || this.#startHooks.running !== undefined) deferred.begin()
    else this.#deferred.add(deferred)
  }

  async start(): Promise<void> {
    if (this.#host.runningBuild() !== undefined) return
    this.#dispatch({ type: 'start' })
    // A rejection in the middle of a stop could end the process.
    const { phase } = await this.#until(({ phase: { type } }) => type !== 'starting' && type !== 'stopping')
    if (phase.type === 'stopped') throw stoppedError()
    if (phase.type !== 'failed') return
    // The caller may exit at once, and the archive must be closed by then.
    await this.#until(({ link }) => link.type !== 'yielding')
    throw phase.error
  }

  async stop(signal?: StopSignal): Promise<void> {
    if (!hasBegunToStop(this.#state)) this.#stopSignal = signal
    this.#dispatch({ type: 'stop', hasHandler: signal?.hasOtherHandler === true })
    void signal?.exiting.then(() => this.#dispatch({ type: 'stop', hasHandler: false }))
    await this.#until(({ phase }) => phase.type === 'stopped')
  }

  async link(): Promise<Link> {
    this.#dispatch({ type: 'link-wanted' })
    const { link } = await this.#until(isSettled)
    if (link.type === 'linked') return link.link
    if ('error' in link) throw link.error
    return this.link()
  }

  /** The link for a caller that needs the server to stay. */
  async use(opening: Opening): Promise<Link> {
    this.#users.add(opening)
    this.#updateUse()
    return this.link()
  }

  async leave(opening: Opening, options: WaitOptions | undefined): Promise<void> {
    const { server } = await this.use(opening)
    if (server === undefined)
      refuse('invalid-request', 'cannot leave: another process runs the server', 'Stop the others that have opened it.')
    await server.leave(options)
    this.#dispatch({ type: 'retired', error: stoppedError() })
    await this.stop()
  }

  async readiness(): Promise<Readiness> {
    const { type } = this.#state.phase
    if (type === 'failed') this.#dispatch({ type: 'link-wanted' })
    const probed = type === 'started' ? await within(this.#host.runtime, PROBE_MS, this.#probe()) : undefined
    return probed !== undefined && !this.signal.aborted ? probed : { isReady: false, reason: this.#whyUnready() }
  }

  #dispatch(event: Event): void {
    const { state, effects } = transition(this.#state, event)
    this.#state = state
    this.#holdProcess()
    for (const observer of this.#observers) if (observer(state)) this.#observers.delete(observer)
    for (const effect of effects) this.#perform(effect)
  }

  #adoptListeners({ listeners }: Opening): void {
    const { onEvent = this.#listeners.onEvent, onCall } = listeners
    this.#listeners = { onEvent, onCall }
  }

  #holdProcess(): void {
    const isHeld = holdsProcess(this.#state)
    // A build must not run the `onDrain` hooks at its end.
    if (isHeld && this.#host.runningBuild() === undefined)
      this.#hold ??= this.#host.holdEventLoop?.(() => this.#dispatch({ type: 'idle' }))
    this.#hold?.set(isHeld)
    if (isHeld || this.#state.phase.type !== 'stopped') return
    this.#hold?.close()
    this.#hold = undefined
  }

  readonly #onConnection: OnConnection = (change) => {
    this.#connected.update(change)
    if (!isStandby(this.#state)) this.#updateUse()
  }

  /** The clients of a cluster fail over, and its peers never disconnect. */
  #updateUse(): void {
    const hasClients = this.currentLink?.isSingleServer === true && this.#connected.hasAny
    this.#dispatch({ type: 'use-changed', isInUse: this.#users.size > 0 || hasClients })
  }

  /** Resolves with the first state that passes the test, however briefly it lasts. */
  async #until(test: (state: State) => boolean): Promise<State> {
    if (test(this.#state)) return this.#state
    return new Promise((resolve) => {
      this.#observers.add((state) => {
        if (test(state)) resolve(state)
        return test(state)
      })
    })
  }

  #perform(effect: Effect): void {
    switch (effect.type) {
      case 'run-start':
        return void this.#runStart(effect.isResumed)
      case 'find-server':
        return void this.#findServer(effect.isGuest)
      case 'cancel-search':
        return this.#search.abort()
      case 'close-link':
        return effect.link.close(this.#closeLimits)
      case 'request-server':
        return void this.#requestServer()
      case 'back-off':
        return this.#backOff(effect.failures)
      case 'warn-of-retry': {
        const { code, message, hint } = effect.error
        return this.#warnOfRetry(code, `this process cannot start the server, and retries: ${message}. ${hint}`)
      }
      case 'run-handover':
        return this.#handOver()
      case 'report-retirement':
        return this.#emit({ type: 'removed', reason: failure(effect.error.code, effect.error.message) })
      case 'run-stop':
        return void this.#runStop()
      default:
        return effect satisfies never
    }
  }

  async #runStart(isResumed: boolean): Promise<void> {
    const { runtime, handleStopSignals } = this.#host
    const { handleSignals, gracePeriodMs, server, handsOver } = this.options
    if (this.#handover !== undefined && this.#isUnrepeatable) return this.#exitForRestart()
    this.#handover?.endIgnoring?.()
    this.#handover = undefined
    this.activities.resume()
    const slow = this.#world.clock.setTimer(SLOW_START_MS, () => {
      if (!this.signal.aborted) this.#warn(`skein.start() still waits: ${this.#whyUnready()}`)
    })
    try {
      if (handleSignals)
        this.#releaseSignals ??= handleStopSignals?.(async (signal) => this.stop(signal), gracePeriodMs)
      const link = await this.link()
      if (!this.options.mayChoosePort) await checkPort(runtime, server.listen, link)
      const withdraw = await this.#prepared?.shared?.standBy()
      void this.#until((state) => !isStandby(state)).then(withdraw)
      await within(runtime, YIELD_MS, this.#requestServer(), this.signal)
      const { onStarted } = await this.link()
      onStarted?.()
      await this.#gate.open()
      await this.#setUp(async () => this.#tables.declare())
      await this.#startHooks.run(this.#startHooks.hooks.all)
      this.signal.throwIfAborted()
      for (const deferred of this.#deferred) {
        deferred.begin()
        this.#deferred.delete(deferred)
      }
      this.#dispatch({ type: 'start-succeeded' })
      this.#tables.migrate()
    } catch (error) {
      this.#dispatch({ type: 'start-failed', error, handsBack: handsOver })
      if (isResumed && !this.signal.aborted) this.#warn(this.#whyUnready())
    } finally {
      slow.cancel()
    }
  }

  async #setUp(steps: () => Promise<void>): Promise<void> {
    const readyHost: ReadyHost = {
      runtime: this.#host.runtime,
      client: this.clientFor(this.#host),
      awaitsRestore: false,
      condition: async () => this.currentLink?.condition(),
      stopError: () => finalErrorOf(this.#state),
      lastRefusal: () => this.#lastRefusal,
      onObstacle: (obstacle) => void (this.#lastObstacle = obstacle ? `${obstacle.why}. ${obstacle.hint}` : 'starting'),
    }
    return runSetUp(readyHost, steps, { signal: this.signal })
  }

  async #findServer(isGuest: boolean): Promise<void> {
    const { clock } = this.#world
    let link: Link
    try {
      const { shared } = (this.#prepared ??= { shared: await this.#prepare() })
      link = await findServer(shared, {
        runtime: this.#host.serverRuntime({ onConnection: this.#onConnection, onHung: (why) => this.#onHung(why) }),
        options: this.options,
        isGuest,
        isStandby: () => isStandby(this.#state),
        onEvent: (event) => this.#onServerEvent(event),
        onProgress: (progress) => this.#dispatch({ type: 'progress', progress }),
        onYieldRequest: async () => this.#yieldServer(),
        signal: this.#search.signal,
      })
    } catch (thrown) {
      const error = thrown instanceof SkeinError ? thrown : new SkeinError(failure('internal', messageOf(thrown)))
      return this.#dispatch({ type: 'link-failed', error })
    }
    const linkedMs = clock.monotonicMs()
    this.#clusterId = link.clusterId
    this.#dispatch({ type: 'linked', link })
    this.#updateUse()
    await link.ended
    this.#connected.onServerEnded()
    return this.#dispatch({ type: 'link-ended', wasStable: clock.monotonicMs() - linkedMs > STABLE_MS })
  }

  async #requestServer(): Promise<void> {
    if (this.currentLink?.server === undefined) await this.#prepared?.shared?.requestServer(this.signal)
  }

  async #yieldServer(): Promise<void> {
    await this.#until(isSettled)
    if ((await this.currentLink?.hasPeers()) === true) return
    this.#dispatch({ type: 'yield-requested' })
    await this.#until(({ link }) => link.type !== 'yielding')
  }

  async #prepare(): Promise<SharedDirectory | undefined> {
    const shared = await prepareDirectory(this.#host, this.options)
    // The server would acknowledge writes to files that no restart finds.
    shared?.onRemoved(() => {
      const message = `the data directory ${this.options.server.dataDirectory} was deleted or replaced while it was open`
      const reason = { ...failure('data-mismatch', message), hint: 'Restart the process.' }
      this.#onServerEvent({ type: 'removed', reason })
    })
    return shared
  }

  #backOff(failures: number): void {
    const { clock, random } = this.#world
    this.#backoff?.cancel()
    const pauseMs = jitteredBackoffMs(BACKOFF, failures, random.fraction())
    this.#backoff = clock.setTimer(pauseMs, () => this.#dispatch({ type: 'backoff-ended' }))
  }

  #handOver(): void {
    const drained = shutDown({
      ...this.#shutdownSteps(),
      isHandover: true,
      signal: undefined,
      drain: () => {
        this.#startHooks.interrupt()
        return this.#runDrainHooks(AbortSignal.abort())
      },
      awaitHandler: async () => undefined,
      close: async () => this.#dispatch({ type: 'handover-drained' }),
    })
    this.#handover = { drained, endIgnoring: this.#host.ignoreEndsOfStreams?.() }
  }

  async #exitForRestart(): Promise<void> {
    this.#warn(
      'the instance that took over has ended. This one exits, so that its supervisor restarts it. To serve again at once, start all servers, workers and watches in skein.onStart',
    )
    await this.stop()
    this.#host.exit()
  }

  #shutdownSteps(): Omit<ShutdownSteps, 'signal' | 'drain' | 'awaitHandler' | 'close'> {
    const { runtime, callContext } = this.#host
    return {
      runtime,
      gracePeriodMs: this.options.gracePeriodMs,
      hasBackup: this.options.hasBackup,
      activities: this.activities,
      calls: this.#calls,
      cleanUp: async () => callContext.run({ type: 'onDrain' }, async () => this.#startHooks.cleanUp()),
      unfinishedCleanUps: () => this.#startHooks.unfinished,
      warn: (message) => this.#warn(message),
    }
  }

  /** Each runs once. A start hook that runs again registers its own anew. */
  #runDrainHooks(signal: AbortSignal): ReadonlyMap<Hook, Promise<void>> {
    const hooks = [...this.#drainHooks.all]
    this.#drainHooks.all.clear()
    return new Map(hooks.map((hook) => [hook, this.#runDrainHook(hook, signal)]))
  }

  async #runStop(): Promise<void> {
    // After a signal, a bundle that a last request loads must not open the store again.
    if (this.#stopSignal === undefined) this.#forget()
    const endIgnoring = this.#host.ignoreEndsOfStreams?.()
    this.#stopping.abort()
    // The application's other signal handlers may still add hooks.
    await Promise.resolve()
    for (const deferred of this.#deferred) deferred.cancel()
    this.#startHooks.abort()
    if (this.#handover !== undefined) await this.#handover.drained
    await shutDown({
      ...this.#shutdownSteps(),
      signal: this.#stopSignal,
      drain: () => this.#runDrainHooks(this.signal),
      awaitHandler: async (limitMs) => this.#awaitHandler(limitMs),
      close: async (limits) => this.#close(limits),
    })
    this.#handover?.endIgnoring?.()
    this.activities.stop()
    for (const client of this.#clients.values()) client.close()
    this.#backoff?.cancel()
    this.#releaseSignals?.()
    endIgnoring?.()
    this.#forget()
    this.#dispatch({ type: 'stopped' })
  }

  async #runDrainHook({ run, label }: Hook, signal: AbortSignal): Promise<void> {
    try {
      await run(signal, { type: 'onDrain' })
    } catch (error) {
      exceptionReporter(this.#host.runtime.warn, label)(error)
    }
  }

  async #awaitHandler(limitMs: number): Promise<void> {
    const deadline = this.#world.clock.setTimer(limitMs, () => this.#dispatch({ type: 'stop', hasHandler: false }))
    this.#dispatch({ type: 'await-handler' })
    await this.#until(({ phase }) => phase.type === 'stopping' && phase.handler === 'none')
    deadline.cancel()
  }

  async #close(limits: CloseLimits): Promise<void> {
    this.#closeLimits = limits
    this.#dispatch({ type: 'drained' })
    await this.#until(({ link }) => link.type === 'closed')
    this.#prepared?.shared?.close()
    this.options.temporary?.remove()
  }

  async #probe(): Promise<Readiness | undefined> {
    const link = await this.link().catch(() => undefined)
    const condition = await conditionForProbe({ runtime: this.#host.runtime, condition: async () => link?.condition() })
    if (condition !== undefined) return readinessOf(condition, false)
    if (link === undefined || link.server !== undefined) return link?.server?.readiness()
    await this.#until(() => this.currentLink !== link)
    return this.#probe()
  }

  /** Why no server can be reached, if that is known. */
  #linkProblem(): string | undefined {
    const { link } = this.#state
    if ('error' in link) return link.error.message
    return link.type === 'linking' ? (link.progress ?? NO_SERVER.why) : undefined
  }

  #whyUnready(): string {
    const hook = this.#startHooks.running
    return whyUnready(
      this.#state.phase,
      this.#gate.problem,
      hook ? `${hook.label} has not returned` : this.#lastObstacle,
    )
  }

  #onServerEvent(event: ServerEvent): void {
    if (event.type === 'peer-refused') this.#lastRefusal = event.reason
    if (event.type === 'warning' && event.isFinal === true) this.#stopSignal?.fail?.()
    if (event.type === 'failed') this.#lastFailure = event.violation.message
    const mayReturn = event.type === 'removed' && event.reason.details?.['mayReturn'] === true
    if (event.type === 'handing-over' || mayReturn) this.#dispatch({ type: 'handover-requested' })
    if (mayReturn) return
    if (event.type === 'removed') this.#dispatch({ type: 'retired', error: new SkeinError(event.reason) })
    this.#emit(event)
  }

  #onHung(why: string): void {
    const cause = this.#lastFailure === undefined ? '' : `. It had failed: ${this.#lastFailure}`
    const message = `${why}, so this process ends, and a standby or its supervisor can take over${cause}`
    this.#warn(message)
    this.#host.kill(`SkeinWarning [server-hung]: ${message}`)
  }

  #warn(message: string): void {
    this.#emit({ type: 'warning', message })
  }

  #emit(event: ServerEvent): void {
    reportEvent(this.#host.runtime, this.#listeners.onEvent, event)
  }
}
