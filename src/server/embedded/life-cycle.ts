/** An embedded server from its start to its stop. One that replaces its former self is restarted behind the same handle. */
import type { Client, LocalServer, WaitOptions } from '../../client/index.ts'
import { peerTlsOf, type ServerCondition, type ServerEvent, type ServerOptions } from '../../cluster/member/index.ts'
import {
  callback,
  failure,
  messageOf,
  refuse,
  SkeinError,
  unknownOption,
  type Failure,
} from '../../platform/base/index.ts'
import { keepOutOfGit } from '../../platform/world/index.ts'
import { withLibraryWording } from './hints.ts'
import { stopKeepingQuorum } from './keep-quorum.ts'
import { leaveCluster } from './leave.ts'
import { awaitReady, conditionForProbe, readinessOf, REPLACING, runSetUp } from './ready.ts'
import { isReplaceable, prepareReplacement } from './replace-lost-disk.ts'
import { startInProcess, type Hosted, type OnEvent, type Runtime } from './runtime.ts'
import { serializable } from './serializable.ts'
import { clientOptionsOf, resolveStartOptions, type ResolvedOptions } from './start-options.ts'
import type { EmbeddedServer, Readiness, ServerStopOptions, SingleServerOptions, StartOptions } from './types.ts'
import { listOf, waitFor } from './waiting.ts'

type State =
  | { readonly type: 'running' }
  | { readonly type: 'replacing'; readonly finished: Promise<void>; readonly cancel: AbortController }
  /** `settled`: the member is removed, or its drain undone. `finished` also waits for the stop. */
  | {
      readonly type: 'leaving'
      readonly settled: Promise<void>
      readonly finished: Promise<void>
      readonly cancel: AbortController
    }
  /** `hasLeft`: by `leave`. */
  | { readonly type: 'stopped'; readonly error: SkeinError; readonly hasLeft: boolean }

const stoppedError = (cause?: Error): SkeinError =>
  new SkeinError(failure('stopping', `the server has stopped${cause ? `: ${cause.message}` : ''}`), cause && { cause })

export function startEmbedded(
  runtime: Runtime,
  given: StartOptions | SingleServerOptions,
  onEvent: OnEvent | undefined,
): Promise<EmbeddedServer> {
  return startLifeCycle(runtime, given, { onEvent })
}

/** A hot reload replaces `onEvent`. */
export type Listeners = {
  readonly onEvent: OnEvent | undefined
  /** Receives what a server that restores itself is doing. */
  readonly onProgress?: (progress: string) => void
}

export async function startLifeCycle(
  runtime: Runtime,
  given: StartOptions | SingleServerOptions,
  listeners: Listeners,
): Promise<EmbeddedServer> {
  const options = resolveStartOptions(given)
  // Invalid options of the client must not leave a server running. It does not connect before its first call.
  if (given.client !== undefined) runtime.connect({ endpoints: ['127.0.0.1:1'], ...options.client }).close()
  return (await launchServer(runtime, options, listeners)).server
}

export type Launched = Pick<Hosted, 'clusterId' | 'condition' | 'onStarted'> & {
  readonly server: EmbeddedServer
  readonly openLocalStore: LocalServer['open']
}

/** `signal` cancels the start. */
export async function launchServer(
  runtime: Runtime,
  options: ResolvedOptions,
  listeners: Listeners,
  signal?: AbortSignal,
): Promise<Launched> {
  const started = await new LifeCycle(runtime, options, listeners).start(signal)
  await waitFor(
    runtime,
    'writing .gitignore',
    {},
    ({ world }) => new Promise<void>((done) => keepOutOfGit(world.disk, options.server.dataDirectory, done)),
  )
  return started
}

class LifeCycle {
  readonly #runtime: Runtime
  readonly #options: ResolvedOptions
  readonly #listeners: Listeners
  readonly #stopped = new AbortController()
  #state: State = { type: 'running' }
  /** Set by `start`, before any method can be called. */
  #hosted!: Hosted
  #client!: Client
  #lastRefusal: Failure | undefined
  #stopping: Promise<void> | undefined

  constructor(runtime: Runtime, options: ResolvedOptions, listeners: Listeners) {
    this.#runtime = runtime
    this.#options = options
    this.#listeners = listeners
  }

  async start(signal: AbortSignal | undefined): Promise<Launched> {
    const { server, replaceLostDisk, awaitRestore } = this.#options
    this.#hosted = await this.#launch(server, signal).catch(async (error: unknown) => {
      if (!replaceLostDisk || !(error instanceof SkeinError) || !isReplaceable(error)) throw error
      return this.#launchReplacement(signal)
    })
    const { address, clusterId } = this.#hosted
    const openLocalStore: LocalServer['open'] = async (space, metadata) =>
      this.#hosted.openLocalStore?.(space, metadata)
    const client = (this.#client = this.#runtime.connect(clientOptionsOf(this.#options, this.#hosted, openLocalStore)))
    const readyHost = {
      runtime: this.#runtime,
      client,
      awaitsRestore: awaitRestore,
      condition: () => this.#condition(),
      stopError: () => (this.#state.type === 'stopped' ? this.#state.error : undefined),
      lastRefusal: () => this.#lastRefusal,
    }
    const handle: EmbeddedServer = {
      address,
      client,
      status: () => serializable(this.#hosted.status()),
      ready: (options) => awaitReady(readyHost, options),
      setUp: (steps, options) => runSetUp(readyHost, steps, options),
      signal: this.#stopped.signal,
      readiness: () => this.#readiness(),
      stop: (options) => this.#stop(options),
      leave: (options) => this.#leave(options),
      [Symbol.asyncDispose]: () => this.#stopNow(),
    }
    return {
      server: handle,
      clusterId,
      openLocalStore,
      condition: readyHost.condition,
      onStarted: () => this.#hosted.onStarted(),
    }
  }

  #launch(given: ServerOptions, signal?: AbortSignal): Promise<Hosted> {
    signal?.throwIfAborted()
    const { thread, awaitRestore, isGuest = false } = this.#options
    const onEmptyDirectory = awaitRestore ? 'awaits-restore' : isGuest ? 'guest' : undefined
    const server: ServerOptions = { ...given, isGuest, onEmptyDirectory }
    const onEvent: OnEvent = (event) => this.#onServerEvent(withLibraryWording(event))
    const here = (): Promise<Hosted> => startInProcess(this.#runtime, server, onEvent, signal)
    const { startInThread } = this.#runtime
    if (thread === false || startInThread === undefined) return here()
    const fallback = (why: string): Promise<Hosted> => {
      const message = `the server runs in the application's thread, where a blocked event loop stalls it, because its own cannot start (${why}). Leave the package out of the bundle, or set thread: false`
      this.#runtime.warn('no-thread', message)
      return here()
    }
    return startInThread(server, onEvent, thread ? undefined : fallback, signal)
  }

  async #launchReplacement(signal?: AbortSignal): Promise<Hosted> {
    const { server } = this.#options
    const joining = await prepareReplacement(this.#runtime, server, signal)
    this.#emit({
      type: 'warning',
      message: `${server.name} has an empty data directory, and joins as a new member in the place of its former self`,
    })
    return this.#launch(joining, signal)
  }

  #onServerEvent(event: ServerEvent): void {
    if (event.type === 'peer-refused') this.#lastRefusal = event.reason
    if (event.type === 'restoring') this.#listeners.onProgress?.(event.message)
    if (event.type !== 'failed' && event.type !== 'removed') return this.#emit(event)
    const { type } = this.#state
    if (event.type === 'removed' && type === 'running' && this.#options.replaceLostDisk && isReplaceable(event.reason))
      return this.#replace()
    const hasLeft = event.type === 'removed' && (type === 'leaving' || this.#hasLeft())
    const cause = event.type === 'failed' ? event.violation : new SkeinError(event.reason)
    const isRefused = cause instanceof SkeinError && ['wrong-instance', 'wrong-cluster'].includes(cause.code)
    this.#state = { type: 'stopped', error: isRefused ? cause : stoppedError(cause), hasLeft }
    // The application has asked to leave, and must not take that for a failure.
    if (!hasLeft) this.#emit(event)
    this.#stopped.abort()
  }

  #hasLeft(): boolean {
    return this.#state.type === 'stopped' && this.#state.hasLeft
  }

  #emit(event: ServerEvent): void {
    const { onEvent } = this.#listeners
    const { guardExitHandler, warn } = this.#runtime
    if (onEvent === undefined && event.type === 'warning' && event.code !== undefined) warn(event.code, event.message)
    if (onEvent === undefined) return
    const isFinal = event.type === 'failed' || event.type === 'removed'
    const guarded = isFinal ? guardExitHandler(onEvent) : callback(warn, 'the function onEvent', onEvent)
    guarded(serializable(event))
  }

  #replace(): void {
    const cancel = new AbortController()
    const replace = async (): Promise<void> => {
      try {
        await this.#hosted.stop()
        this.#hosted = await this.#launchReplacement(cancel.signal)
        this.#lastRefusal = undefined
        if (this.#state.type === 'replacing') this.#state = { type: 'running' }
      } catch (thrown) {
        if (this.#state.type !== 'replacing') return
        const error = thrown instanceof SkeinError ? thrown : new SkeinError(failure('internal', messageOf(thrown)))
        const { code, message, retryable, hint } = error
        this.#state = { type: 'stopped', error, hasLeft: false }
        this.#emit({ type: 'removed', reason: { code, message, retryable, hint } })
        this.#stopped.abort()
      }
    }
    this.#state = { type: 'replacing', finished: replace(), cancel }
  }

  async #condition(): Promise<ServerCondition | undefined> {
    const { type } = this.#state
    return type === 'running' || type === 'leaving' ? this.#hosted.condition() : undefined
  }

  async #readiness(): Promise<Readiness> {
    const condition = await conditionForProbe({ runtime: this.#runtime, condition: () => this.#condition() })
    if (condition !== undefined) return readinessOf(condition, this.#options.awaitRestore)
    return { isReady: false, reason: this.#state.type === 'replacing' ? REPLACING.why : 'stopping' }
  }

  /** Programs pass `stop` as a listener, so its argument may be a signal's name or a test's context. */
  #stop(options: ServerStopOptions | undefined): Promise<void> {
    const isPlain =
      typeof options === 'object' && options !== null && Object.getPrototypeOf(options) === Object.prototype
    const unknown = isPlain ? unknownOption('server.stop', options, ['keepQuorum', 'timeoutMs', 'signal']) : undefined
    if (unknown !== undefined) this.#runtime.warn('unknown-option', unknown)
    if (options?.keepQuorum !== true) return this.#stopNow()
    const tls = peerTlsOf(this.#options.server)
    return stopKeepingQuorum(
      { runtime: this.#runtime, tls, condition: () => this.#condition(), stopNow: () => this.#stopNow() },
      options,
    )
  }

  #stopNow(hasLeft = false): Promise<void> {
    const before = this.#state
    if (before.type !== 'stopped') this.#state = { type: 'stopped', error: stoppedError(), hasLeft }
    this.#client.close()
    const stop = async (): Promise<void> => {
      if (before.type === 'replacing') {
        before.cancel.abort()
        await before.finished
      }
      if (before.type === 'leaving') {
        before.cancel.abort()
        await before.settled.catch(() => undefined)
      }
      const lost = await this.#hosted.stop()
      if (lost.length === 0 || hasLeft) return
      const spaces = listOf(lost.map(({ space }) => space))
      const message = `the stop of ${this.#options.server.name} leaves ${spaces} without a quorum. In a deploy, call stop({ keepQuorum: true }); to scale down, call leave()`
      if (this.#listeners.onEvent === undefined) this.#runtime.warn('quorum-lost', message)
      else this.#emit({ type: 'warning', message })
    }
    this.#stopping ??= stop()
    this.#stopped.abort()
    return this.#stopping
  }

  async #leave(options: WaitOptions = {}): Promise<void> {
    const unknown = unknownOption('server.leave', options, ['timeoutMs', 'signal'])
    if (unknown !== undefined) refuse('invalid-request', unknown)
    if (this.#state.type === 'leaving') return this.#state.finished
    if (this.#hasLeft()) return this.#stopNow(true)
    if (this.#state.type !== 'running') refuse('stopping', 'cannot leave: the server is not running')
    const tls = peerTlsOf(this.#options.server)
    const cancel = new AbortController()
    const signal = options.signal === undefined ? cancel.signal : AbortSignal.any([options.signal, cancel.signal])
    const host = { runtime: this.#runtime, tls, condition: () => this.#condition(), isRemoved: () => this.#hasLeft() }
    const settled = leaveCluster(host, { ...options, signal })
    const leave = async (): Promise<void> => {
      try {
        await settled
      } catch (error) {
        if (this.#state.type === 'leaving') this.#state = { type: 'running' }
        throw error
      }
      await this.#stopNow(true)
    }
    const finished = leave()
    this.#state = { type: 'leaving', settled, finished, cancel }
    return finished
  }
}
