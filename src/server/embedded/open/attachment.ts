/**
 * Keeps a process linked to its directory's server. A standby links again as soon as that server ends, and so takes
 * over. Any other process does so at its next request.
 */
import type { ServerEvent } from '../../../cluster/member/index.ts'
import { failure, jitteredBackoffMs, messageOf, SkeinError, throttleWarnings } from '../../../platform/base/index.ts'
import type { SharedDirectory } from '../../../platform/world/index.ts'
import type { OnEvent } from '../runtime.ts'
import { sleep, within } from '../waiting.ts'
import { checkPort, findServer, NO_SERVER, prepareDirectory } from './find-server.ts'
import type { OpenHost } from './host.ts'
import { localLink, type Link } from './links.ts'
import type { ResolvedOpenOptions } from './options.ts'

type State =
  | { readonly type: 'unlinked' }
  | { readonly type: 'linking'; readonly linked: Promise<Link> }
  | { readonly type: 'linked'; readonly link: Link }
  /** Until `retryMs`, requests get the error, or each would start a thread. */
  | { readonly type: 'failed'; readonly error: SkeinError; readonly retryMs: number }
  /** Stopped, or removed from the cluster. */
  | { readonly type: 'closed'; readonly error: SkeinError }

const BACKOFF = { firstMs: 500, longestMs: 30_000 } as const
/** A server that has run this long resets the backoff. */
const STABLE_MS = 60_000

export const stoppedError = (): SkeinError =>
  new SkeinError({
    ...failure('stopping', 'the store was stopped'),
    retryable: false,
    hint: 'Call `Skein.open` again. Work that must finish during a shutdown belongs in `skein.onDrain`.',
  })

export class Attachment {
  readonly #host: OpenHost
  readonly #options: ResolvedOpenOptions
  readonly #onEvent: OnEvent
  readonly #onLink: () => void
  readonly #closing = new AbortController()
  /** Only for its time and randomness, so it has nothing to stop. */
  readonly #world: ReturnType<OpenHost['runtime']['openWorld']>
  #state: State = { type: 'unlinked' }
  #directory: { readonly shared: SharedDirectory | undefined } | undefined
  /** Aborted when this process ceases to be a standby. */
  #standby: AbortSignal | undefined
  #failures = 0
  /** Of the last link. */
  clusterId = 0n

  constructor(host: OpenHost, options: ResolvedOpenOptions, onEvent: OnEvent, onLink: () => void) {
    this.#host = host
    this.#options = options
    this.#onEvent = onEvent
    this.#onLink = onLink
    this.#world = host.runtime.openWorld()
  }

  get current(): Link | undefined {
    return this.#state.type === 'linked' ? this.#state.link : undefined
  }

  get isInUse(): boolean {
    return this.#state.type === 'linking' || this.clusterId !== 0n
  }

  get finalError(): SkeinError | undefined {
    return this.#state.type === 'closed' ? this.#state.error : undefined
  }

  /** Why no server can be reached, if that is known. */
  get problem(): string | undefined {
    const state = this.#state
    if ('error' in state) return state.error.message
    return state.type === 'linking' ? NO_SERVER.why : undefined
  }

  async link(): Promise<Link> {
    const state = this.#state
    if (state.type === 'linked') return state.link
    if (state.type === 'linking') return state.linked
    if (state.type === 'closed') throw state.error
    if (state.type === 'failed' && this.#world.clock.monotonicMs() < state.retryMs) throw state.error
    const linked = this.#find().then(
      async (link) => this.#onLinked(link),
      (error: unknown) => Promise.reject(this.#fail(error)),
    )
    this.#state = { type: 'linking', linked }
    return linked
  }

  /** Links, and takes over whenever the server ends, until `signal` aborts. */
  async standBy(signal: AbortSignal): Promise<void> {
    if (this.#standby !== undefined) return
    if (this.#state.type === 'failed') this.#state = { type: 'unlinked' }
    this.#standby = signal
    try {
      await checkPort(this.#host.runtime, this.#options.server.listen, await this.link())
      const withdraw = await this.#directory?.shared?.standBy()
      if (signal.aborted) return withdraw?.()
      signal.addEventListener('abort', () => withdraw?.())
    } catch (error) {
      this.#standby = undefined
      throw error
    }
    void this.#stayLinked(signal)
  }

  /** Stops the server if this process runs it, after it has tried for `keepQuorumMs` to leave every quorum intact. */
  async close(keepQuorumMs: number, hurry: AbortSignal | undefined): Promise<void> {
    const before = this.#state
    this.#state = { type: 'closed', error: stoppedError() }
    this.#closing.abort()
    if (before.type === 'linking') await before.linked.catch(() => undefined)
    if (before.type === 'linked') {
      const { server, close } = before.link
      const limits = { timeoutMs: keepQuorumMs, ...(hurry && { signal: hurry }) }
      // The plain stop warns if a quorum is lost. A call of `keepQuorum` can outlast its timeout.
      const kept = server?.stop({ keepQuorum: true, ...limits }).catch(() => undefined)
      await within(this.#host.runtime, keepQuorumMs, kept)
      await close()
    }
    this.#directory?.shared?.close()
  }

  async #prepare(): Promise<SharedDirectory | undefined> {
    const shared = await prepareDirectory(this.#host, this.#options)
    // The server would acknowledge writes to files that no restart finds.
    shared?.onRemoved(() => {
      const message = `the data directory ${this.#options.server.dataDirectory} was deleted or replaced while it was open`
      const reason = { ...failure('data-mismatch', message), hint: 'Restart the process.' }
      void this.current?.close()
      this.#onServerEvent({ type: 'removed', reason })
    })
    return shared
  }

  async #find(): Promise<Link> {
    const { shared } = (this.#directory ??= { shared: await this.#prepare() })
    const onEvent: OnEvent = (event) => this.#onServerEvent(event)
    const request = { runtime: this.#host.runtime, options: this.#options, onEvent, signal: this.#closing.signal }
    return shared === undefined
      ? localLink(request)
      : findServer(request, shared, () => this.#standby?.aborted === false)
  }

  async #onLinked(link: Link): Promise<Link> {
    const error = this.finalError
    if (error !== undefined) return link.close().then(() => Promise.reject(error))
    const { clock } = this.#world
    const linkedMs = clock.monotonicMs()
    this.#state = { type: 'linked', link }
    this.clusterId = link.clusterId
    void link.ended.then(() => {
      if (this.current !== link) return
      if (clock.monotonicMs() - linkedMs > STABLE_MS) this.#failures = 0
      if (link.server === undefined) this.#state = { type: 'unlinked' }
      else this.#fail(new SkeinError(failure('unreachable', 'the server has stopped, and restarts')))
    })
    this.#onLink()
    return link
  }

  #fail(thrown: unknown): SkeinError {
    if (this.#state.type === 'closed') return this.#state.error
    const error = thrown instanceof SkeinError ? thrown : new SkeinError(failure('internal', messageOf(thrown)))
    const { clock, random } = this.#world
    const retryMs = clock.monotonicMs() + jitteredBackoffMs(BACKOFF, this.#failures++, random.fraction())
    this.#state = { type: 'failed', error, retryMs }
    return error
  }

  /** The server has left its cluster, and must not start again. */
  retire(error: SkeinError): void {
    this.#state = { type: 'closed', error }
  }

  #onServerEvent(event: ServerEvent): void {
    if (event.type === 'removed') this.retire(new SkeinError(event.reason))
    this.#onEvent(event)
  }

  async #stayLinked(signal: AbortSignal): Promise<void> {
    const warn = throttleWarnings((_code, message) => this.#onEvent({ type: 'warning', message }))
    while (!signal.aborted && this.#state.type !== 'closed') {
      const state = this.#state
      const pauseMs = state.type === 'failed' ? state.retryMs - this.#world.clock.monotonicMs() : 0
      if (pauseMs > 0) await sleep(this.#host.runtime, pauseMs, signal)
      else
        await this.link().then(
          async ({ ended }) => ended,
          ({ code, message, hint }: SkeinError) =>
            this.finalError ?? warn(code, `this process cannot start the server, and retries: ${message}. ${hint}`),
        )
    }
  }
}
