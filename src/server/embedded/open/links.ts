/** A process's link to its directory's server, which it either runs, or reaches through the directory's sockets. */
import type { ServerOptions } from '../../../cluster/member/index.ts'
import {
  concatBytes,
  EMPTY,
  MAX_SUPPORTED_LEVEL,
  failure,
  SkeinError,
  text,
  unsupportedLevel,
  type Result,
} from '../../../platform/base/index.ts'
import type { Address, Connection, Listener, SharedDirectory } from '../../../platform/world/index.ts'
import type { SharedCondition, StatusReport } from '../../index.ts'
import { launchServer, type Launched } from '../life-cycle.ts'
import { startError, type OnEvent, type Runtime } from '../runtime.ts'
import type { EmbeddedServer } from '../types.ts'
import { within } from '../waiting.ts'
import type { ResolvedOpenOptions } from './options.ts'

export type Link = {
  /** Undefined if another process runs it. */
  readonly server: EmbeddedServer | undefined
  /** Whether this process runs the server, which has no peers. */
  readonly isSingleServer: boolean
  /** Whether this process runs the server, and that has peers now. It may have gained them since it started. */
  readonly hasPeers: () => Promise<boolean>
  /** Tells a server that this process has started as a guest that the process has called `start` since. */
  readonly onStarted?: () => void
  /** Absent if another process runs the server. */
  readonly openLocalStore?: Launched['openLocalStore']
  readonly address: Address
  /** Where this process's client connects. */
  readonly via: Address
  readonly clusterId: bigint
  readonly awaitsRestore: boolean
  readonly condition: () => Promise<SharedCondition | undefined>
  /** Resolves once another server can start, or the link is closed. */
  readonly ended: Promise<void>
  /** Without limits, a server stops whatever that costs its cluster. */
  readonly close: (limits?: CloseLimits) => void
}

export type CloseLimits = {
  /** How long the server may wait until every quorum can spare it. */
  readonly keepQuorumMs: number
  readonly hurry: AbortSignal | undefined
}

export type LinkRequest = {
  readonly runtime: Runtime
  readonly options: ResolvedOpenOptions
  /** Whether the search began before this process called `start`. */
  readonly isGuest: boolean
  readonly isStandby: () => boolean
  readonly onEvent: OnEvent
  /** Receives what a starting server is doing, for `readiness`. */
  readonly onProgress: (progress: string) => void
  /** Resolves once this process has stopped its server, or has declined to. */
  readonly onYieldRequest: () => Promise<void>
  readonly signal: AbortSignal
}

const DIAL_TIMEOUT_MS = 2_000
const NEWLINE = 10

/** Starts the server in this process. `release` is called once it has stopped. */
export async function localLink(
  { runtime, options, isGuest, onEvent, onProgress, signal }: LinkRequest,
  claimed?: Pick<SharedDirectory, 'sockets'> & { readonly release: () => void },
): Promise<Link> {
  const awaitsRestore = options.awaitRestore
  const sharing = claimed && { ...claimed.sockets, awaitsRestore, isPortless: options.temporary?.hasPort === false }
  const listeners = { onEvent, onProgress }
  const launch = async (moved?: Partial<ServerOptions>): Promise<Launched> => {
    const shared = { ...options, isGuest, server: { ...options.server, ...moved, ...(sharing && { sharing }) } }
    return launchServer(runtime, shared, listeners, signal)
  }
  const { server, clusterId, condition, onStarted, openLocalStore } = await launch().catch(async (error: unknown) => {
    if (!options.mayChoosePort || !(error instanceof SkeinError) || error.code !== 'address-in-use') throw error
    // With port 0, the membership would name no address that a command can reach.
    const listen = await freeAddress(runtime)
    return launch({ listen, cluster: [{ name: options.server.name, address: listen }] })
  })
  const ended = new Promise<void>((resolve) => {
    if (server.signal.aborted) resolve()
    else server.signal.addEventListener('abort', () => resolve())
  })
    .then(async () => server.stop())
    .finally(claimed?.release)
  const { address } = server
  const close: Link['close'] = (limits) => void stopServer(runtime, server, limits)
  const hasPeers = async (): Promise<boolean> => (await condition())?.peers.length !== 0
  return {
    server,
    isSingleServer: !(await hasPeers()),
    hasPeers,
    onStarted,
    openLocalStore,
    address,
    via: sharing?.clients ?? address,
    clusterId,
    awaitsRestore,
    condition,
    ended,
    close,
  }
}

async function freeAddress(runtime: Runtime): Promise<Address> {
  const world = runtime.openWorld()
  const ignore = { onData() {}, onDrain() {}, onClose() {} }
  const listening = await new Promise<Result<Listener>>((done) =>
    world.network.listen('127.0.0.1:0', {}, () => ignore, done),
  )
  world.stop()
  if (!listening.ok) throw startError(listening.error)
  return listening.value.address
}

async function stopServer(runtime: Runtime, server: EmbeddedServer, limits: CloseLimits | undefined): Promise<void> {
  if (limits !== undefined) {
    const { keepQuorumMs, hurry } = limits
    const kept = server.stop({ keepQuorum: true, timeoutMs: keepQuorumMs, ...(hurry && { signal: hurry }) })
    // A call of `keepQuorum` can outlast its timeout. The plain stop warns if a quorum is lost.
    await within(runtime, keepQuorumMs, Promise.allSettled([kept]))
  }
  await server.stop()
}

/** Undefined unless a server answers. Rejects if this process could not take over from it. */
export async function remoteLink(
  { runtime, options, signal }: LinkRequest,
  { sockets }: SharedDirectory,
): Promise<Link | undefined> {
  const status = new StatusConnection(runtime, sockets.status)
  const close = (): void => status.close()
  signal.addEventListener('abort', close)
  const report = await status.request()
  signal.removeEventListener('abort', close)
  if (report?.condition === undefined) {
    close()
    return undefined
  }
  const { name, dataDirectory } = options.server
  if (report.name !== name || report.level > MAX_SUPPORTED_LEVEL) {
    status.close()
    if (report.name === name) throw startError(unsupportedLevel(report.level, dataDirectory))
    throw startError(failure('data-mismatch', `${dataDirectory} belongs to the server ${report.name}, not to ${name}`))
  }
  return {
    server: undefined,
    isSingleServer: false,
    hasPeers: async () => false,
    address: report.address,
    via: sockets.clients,
    clusterId: BigInt(report.clusterId),
    awaitsRestore: report.awaitsRestore || options.awaitRestore,
    condition: async () => (await status.request())?.condition,
    ended: status.closed,
    close,
  }
}

/** The client of `status-socket.ts`. Concurrent requests share one response. */
class StatusConnection {
  readonly closed: Promise<void>
  readonly #world: ReturnType<Runtime['openWorld']>
  #onClosed = (): void => {}
  #state: Connection | 'dialling' | 'closed' = 'dialling'
  #received: Uint8Array = EMPTY
  readonly #waiting: ((report: StatusReport | undefined) => void)[] = []

  constructor(runtime: Runtime, via: Address) {
    this.closed = new Promise((resolve) => (this.#onClosed = resolve))
    this.#world = runtime.openWorld()
    this.#world.network.dial('localhost:0', { via, timeoutMs: DIAL_TIMEOUT_MS }, (dialled) => {
      if (!dialled.ok) {
        this.close()
        return undefined
      }
      this.#state = dialled.value
      dialled.value.unref?.()
      if (this.#waiting.length > 0) this.#send()
      return { onData: (bytes) => this.#receive(bytes), onDrain() {}, onClose: () => this.close() }
    })
  }

  /** Resolves with undefined if the connection closes first. */
  async request(): Promise<StatusReport | undefined> {
    if (this.#state === 'closed') return undefined
    if (this.#waiting.length === 0) this.#send()
    return new Promise((resolve) => void this.#waiting.push(resolve))
  }

  close(): void {
    this.#state = 'closed'
    this.#world.stop()
    this.#respond(undefined)
    this.#onClosed()
  }

  #send(): void {
    if (typeof this.#state === 'object') this.#state.write(Uint8Array.of(MAX_SUPPORTED_LEVEL))
  }

  #receive(bytes: Uint8Array): void {
    const line = concatBytes([this.#received, bytes])
    const isWhole = line.at(-1) === NEWLINE
    this.#received = isWhole ? EMPTY : line
    if (isWhole) this.#respond(JSON.parse(text(line)) as StatusReport)
  }

  #respond(report: StatusReport | undefined): void {
    for (const resolve of this.#waiting.splice(0)) resolve(report)
  }
}
