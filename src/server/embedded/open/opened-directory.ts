/** The life cycle of a data directory in one process. All calls of `Skein.open` on that directory share it. */
import { boundToOpenedStore, type CallReport, type Client, type WaitOptions } from '../../../client/index.ts'
import type { ClientOptions, OpenedStore } from '../../../client/index.ts'
import { advertisedBy, type ServerEvent } from '../../../cluster/member/index.ts'
import { callback, exceptionReporter, messageOf, refuse, type Failure } from '../../../platform/base/index.ts'
import type { StopSignal } from '../../../platform/world/index.ts'
import { Activities } from '../hot-reload/activities.ts'
import { clientOfCopy } from '../hot-reload/shared-server.ts'
import { readinessOf, runSetUp, type ReadyHost } from '../ready.ts'
import type { OnEvent } from '../runtime.ts'
import { clientOptionsOf } from '../start-options.ts'
import type { Readiness } from '../types.ts'
import { within } from '../waiting.ts'
import { Attachment, stoppedError } from './attachment.ts'
import type { Deferred } from './deferred-queue.ts'
import { Gate } from './gate.ts'
import { Hooks, isOfOwnModule, type Hook, type Opening } from './hooks.ts'
import type { OpenHost } from './host.ts'
import type { ResolvedOpenOptions } from './options.ts'
import { shutDown } from './shutdown.ts'
import { StartHooks } from './start-hooks.ts'

type State =
  | { readonly type: 'idle' }
  | { readonly type: 'starting'; readonly started: Promise<void> }
  /** The next `start`, hook or link tries again. */
  | { readonly type: 'failed'; readonly reason: string }
  | { readonly type: 'started' }
  | { readonly type: 'stopping'; readonly stopped: Promise<void> }

const SLOW_START_MS = 15_000
/** How long a probe waits for a handover. */
const PROBE_MS = 3_000

export class OpenedDirectory {
  readonly options: ResolvedOpenOptions
  readonly activities: Activities
  readonly attachment: Attachment
  /** Those of the newest call of `Skein.open`. */
  readonly listeners: { onEvent?: OnEvent | undefined; onCall?: ClientOptions['onCall'] } = {}
  readonly #host: OpenHost
  readonly #forget: () => void
  readonly #gate: Gate
  readonly #store: OpenedStore = { callsInFlight: 0 }
  readonly #clients = new Map<object, Client>()
  readonly #startHooks: StartHooks
  readonly #drainHooks = new Hooks('onDrain')
  readonly #deferred = new Set<Deferred>()
  readonly #stopping = new AbortController()
  #state: State = { type: 'idle' }
  #releaseSignals: (() => void) | undefined
  #lastRefusal: Failure | undefined
  #lastObstacle = 'starting'

  /** `forget` makes the next `Skein.open` begin again. */
  constructor(host: OpenHost, options: ResolvedOpenOptions, forget: () => void) {
    this.#host = host
    this.options = options
    this.#forget = forget
    this.activities = new Activities(host.runtime)
    this.attachment = new Attachment(
      host,
      options,
      (event) => this.#emit(event),
      () => this.#resumeStart(),
    )
    this.#gate = new Gate(host.runtime, this.attachment, this.#address)
    this.#startHooks = new StartHooks(async (steps) => this.#setUp(steps), host.runtime.warn)
  }

  get signal(): AbortSignal {
    return this.#stopping.signal
  }

  get isIdle(): boolean {
    return this.#state.type === 'idle'
  }

  /** Whether the running code is that of `start`, or a hook of the module that has opened the store. */
  get isStartingUp(): boolean {
    const hook = this.#startHooks.running
    return this.#state.type === 'starting' || (hook !== undefined && isOfOwnModule(hook))
  }

  get #isInHook(): boolean {
    return this.#startHooks.running !== undefined
  }

  get #address(): string {
    return advertisedBy(this.options.server) ?? this.options.server.listen
  }

  clientFor({ connectThrough }: OpenHost): Client {
    return clientOfCopy(this.#clients, connectThrough, () => {
      const { attachment } = this
      const options = clientOptionsOf(this.options, {
        address: this.#address,
        get clusterId() {
          return attachment.clusterId
        },
      })
      const onCall = (report: CallReport): void => this.listeners.onCall?.(report)
      const bound = boundToOpenedStore(
        typeof options.onCall === 'function' ? { ...options, onCall } : options,
        this.#store,
      )
      const onFailed = ({ message }: Error): void => this.#warn(`the client has failed, and is closed: ${message}`)
      return connectThrough((world) => this.#gate.networkOf(world), bound, onFailed)
    })
  }

  onStart(opening: Opening, run: Hook['run']): void {
    const { type } = this.#state
    const hook = this.#startHooks.hooks.add(opening, run, type === 'started')
    if (hook === undefined || type === 'idle' || type === 'stopping') return
    const report = exceptionReporter(this.#host.runtime.warn, 'an onStart hook')
    const runHook = async (): Promise<void> => this.#startHooks.run([hook])
    // The caller of a running `start` gets its error.
    const running = type === 'starting' ? this.start().then(runHook, () => undefined) : this.start().then(runHook)
    running.catch((error: unknown) => this.signal.aborted || report(error))
  }

  onDrain(opening: Opening, run: Hook['run']): void {
    // An application may add these at any time, so a later one is no sign of a reload.
    this.#drainHooks.add(opening, run, false)
  }

  /** Drops the hooks of code that a hot reload has replaced. */
  retire(opening: Opening): void {
    if (this.signal.aborted) return
    this.#startHooks.hooks.retire(opening)
    this.#drainHooks.retire(opening)
  }

  defer(deferred: Deferred): void {
    if (this.signal.aborted) deferred.cancel()
    else if (this.#state.type === 'started' || this.#isInHook) deferred.begin()
    else this.#deferred.add(deferred)
  }

  async start(): Promise<void> {
    const state = this.#state
    if (state.type === 'started' || this.#host.runningBuild() !== undefined) return undefined
    if (state.type === 'starting') return state.started
    // An earlier rejection could end the process in the middle of its stop.
    if (state.type === 'stopping') return state.stopped.then(() => Promise.reject(stoppedError()))
    const started = this.#start().catch(async (error: unknown) => {
      if (this.#state.type === 'stopping') return this.start()
      this.#state = { type: 'failed', reason: `the start has failed: ${messageOf(error)}` }
      throw error
    })
    this.#state = { type: 'starting', started }
    void this.#warnIfSlow(started)
    return started
  }

  async stop(signal?: StopSignal): Promise<void> {
    if (this.#state.type === 'stopping') return this.#state.stopped
    // After a signal, a bundle that a last request loads must not open the store again.
    if (signal === undefined) this.#forget()
    const stopped = Promise.resolve().then(async () => this.#stop(signal))
    this.#state = { type: 'stopping', stopped }
    this.#stopping.abort()
    return stopped
  }

  async leave(options: WaitOptions | undefined): Promise<void> {
    const { server } = await this.attachment.link()
    if (server === undefined)
      refuse('invalid-request', 'cannot leave: another process runs the server', 'Stop the others that have opened it.')
    await server.leave(options)
    this.attachment.retire(stoppedError())
    await this.stop()
  }

  async readiness(): Promise<Readiness> {
    if (this.#state.type === 'failed') this.attachment.link().catch(() => undefined)
    const probed =
      this.#state.type === 'started' ? await within(this.#host.runtime, PROBE_MS, this.#probe()) : undefined
    return probed !== undefined && !this.signal.aborted ? probed : { isReady: false, reason: this.#whyUnready() }
  }

  /** A framework may only log a failed start. Its requests would then push jobs that no worker runs. */
  #resumeStart(): void {
    if (this.#state.type === 'failed') this.start().catch(() => this.signal.aborted || this.#warn(this.#whyUnready()))
  }

  async #probe(): Promise<Readiness | undefined> {
    const link = await this.attachment.link().catch(() => undefined)
    const condition = await link?.condition()
    if (condition !== undefined) return readinessOf(condition, false)
    if (link === undefined || link.server !== undefined) return link?.server?.readiness()
    await link.ended
    return this.#probe()
  }

  #whyUnready(): string {
    const state = this.#state
    switch (state.type) {
      case 'idle':
        return 'skein.start() has not been called'
      case 'starting':
        return this.#gate.problem ?? (this.#isInHook ? 'an onStart hook has not returned' : this.#lastObstacle)
      case 'failed':
        return state.reason
      case 'started':
        return this.#gate.problem ?? 'the server does not respond'
      case 'stopping':
        return 'stopping'
      default:
        return state satisfies never
    }
  }

  async #start(): Promise<void> {
    if (this.options.handleSignals)
      this.#releaseSignals ??= this.#host.handleStopSignals?.(
        async (signal) => this.stop(signal),
        this.options.gracePeriodMs,
      )
    await this.attachment.standBy(this.signal)
    await this.#gate.open()
    await this.#setUp(async () => undefined)
    await this.#startHooks.run(this.#startHooks.hooks.all)
    this.signal.throwIfAborted()
    for (const deferred of this.#deferred) {
      deferred.begin()
      this.#deferred.delete(deferred)
    }
    this.#state = { type: 'started' }
  }

  async #setUp(steps: () => Promise<void>): Promise<void> {
    const { attachment, signal } = this
    const readyHost: ReadyHost = {
      runtime: this.#host.runtime,
      client: this.clientFor(this.#host),
      awaitsRestore: false,
      condition: async () => attachment.current?.condition(),
      stopError: () => attachment.finalError,
      lastRefusal: () => this.#lastRefusal,
      onObstacle: ({ why, hint }) => void (this.#lastObstacle = `${why}. ${hint}`),
    }
    return runSetUp(readyHost, steps, { signal })
  }

  async #warnIfSlow(started: Promise<void>): Promise<void> {
    const settled = await within(this.#host.runtime, SLOW_START_MS, Promise.allSettled([started]), this.signal)
    if (settled === undefined && !this.signal.aborted) this.#warn(`skein.start() still waits: ${this.#whyUnready()}`)
  }

  async #stop(signal: StopSignal | undefined): Promise<void> {
    const { runtime } = this.#host
    const report = exceptionReporter(runtime.warn, 'an onDrain hook')
    const drain = async ({ run }: Hook): Promise<unknown> => run(this.signal)
    for (const deferred of this.#deferred) deferred.cancel()
    this.#startHooks.abort()
    try {
      await shutDown({
        runtime,
        gracePeriodMs: this.options.gracePeriodMs,
        activities: this.activities,
        attachment: this.attachment,
        signal,
        drain: async () => Promise.all([...this.#drainHooks.all].map(async (hook) => drain(hook).catch(report))),
        cleanUp: async () => this.#host.callContext.run('onDrain', async () => this.#startHooks.cleanUp()),
        hasCalls: () => this.#store.callsInFlight > 0,
        warn: (message) => this.#warn(message),
      })
    } finally {
      this.activities.stop()
      for (const client of this.#clients.values()) client.close()
      this.#releaseSignals?.()
      this.#forget()
    }
  }

  #warn(message: string): void {
    this.#emit({ type: 'warning', message })
  }

  #emit(event: ServerEvent): void {
    const { onEvent } = this.listeners
    const { warn, guardExitHandler } = this.#host.runtime
    if (event.type === 'peer-refused') this.#lastRefusal = event.reason
    const isFinal = event.type === 'failed' || event.type === 'removed'
    if (onEvent !== undefined)
      (isFinal ? guardExitHandler(onEvent) : callback(warn, 'the function onEvent', onEvent))(event)
    else if (event.type === 'warning') warn(event.code ?? 'server-warning', event.message)
    else if (event.type === 'failed')
      warn('server-failed', `the server has failed, and restarts: ${event.violation.message}`)
    else if (event.type === 'removed') warn(event.reason.code, `${event.reason.message}. ${event.reason.hint}`)
  }
}
