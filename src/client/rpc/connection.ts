/**
 * A lazy, shared, reconnecting connection to one server. Each new connection starts with a handshake
 * (`handshake.ts`). If that times out, the server is unreachable and all calls, being unsent, can fail over.
 */
import { failure, type Failure, PHRASE } from '../../platform/base/index.ts'
import { GRPC_STATUS, type GrpcStatus, type Metadata } from '../../protocol/http/index.ts'
import { SPACE_METADATA } from '../../protocol/wire/index.ts'
import { setLoopTimer, type Address, type Timer, type TlsOptions, type World } from '../../platform/world/index.ts'
import { isFromSkein, notFound, type ServerIdentity } from './handshake.ts'
import type { ClusterGate, Endpoint, HandshakeListener } from './dialling.ts'
import {
  dial,
  failWaiting,
  isForeign,
  repeatHandshakeIfNeeded,
  startHandshake,
  pump,
  flagNewSpace,
} from './dialling.ts'
import { isRefusedDial } from './opened-store.ts'
import type { CallResult, OpenStream, StreamHandlers, Transport } from './transport.ts'

export type { ServerIdentity } from './handshake.ts'
export type { CallResult, OpenStream, StreamHandlers } from './transport.ts'

export type UnaryRequest = {
  readonly path: string
  /** Builds the call's gRPC metadata once the server is identified. Returns undefined if it must not be sent there. */
  readonly metadata: (server: ServerIdentity) => Metadata | undefined
  readonly message: Uint8Array
  readonly deadlineMs: number
  /** Called at most once, if the call was sent and the server does not answer a PING. */
  readonly onSilent?: (() => void) | undefined
  /**
   * Called at most once, if the call is still unsent after `SLOW_AFTER_MS`, waiting for a connection or a free stream.
   * `searching` is set if the server responds, but has not found a replica of the space yet.
   */
  readonly onSlow?: ((searching: CallResult | undefined) => void) | undefined
}

export type StreamRequest = { readonly path: string; readonly metadata: Metadata; readonly deadlineMs: number }

export interface ServerConnection {
  readonly address: Address
  /**
   * Sends a unary call and calls `done` once, with `not-processed` if it was never sent. The returned function cancels
   * it without calling `done`, and returns whether the server may have received it.
   */
  call(request: UnaryRequest, done: (ended: CallResult) => void): () => boolean
  /**
   * Opens a stream, or fails at the deadline. `opened` precedes all handlers, and `onEnd` is called once unless the
   * stream is cancelled. Returns a cancel function, which also works before it is open.
   */
  stream(request: StreamRequest, opened: (stream: OpenStream) => void, handlers: StreamHandlers): () => void
  /**
   * Connects if needed and reports the server's identity: undefined on a timeout or a non-Skein server. Not reported to
   * `onCall`.
   */
  ensureHandshake(deadlineMs: number, done: (server: ServerIdentity) => void): void
  /** Repeats the handshake (identity and applied index) before the next call. */
  resetHandshake(): void
  close(): void
}

export interface DialledConnection extends ServerConnection {
  /** The server's identity if a call would be sent without waiting, otherwise undefined. Never dials. */
  ready(): ServerIdentity
  onHandshake(listener: HandshakeListener): void
  /** Returns this connection behind a gate: its calls fail unsent while the server is of another cluster. */
  behind(gate: ClusterGate): DialledConnection
}

/** The limit on calls queued for a connection; further ones are rejected. */
const MAX_WAITING = 16_384
/** How often a call that the server never processed is transparently resent, each time on a new connection. */
const MAX_RESENDS = 5
/** The handshake timeout for a named space. A server looks for the space's replicas for 7 s, since it may be new. */
const SPACE_MS = 8_000
const SLOW_AFTER_MS = 500

/** The result of a call or stream that was never sent. `instead` is the status that failed the handshake, if any. */
function unsent(cause: Failure, instead: GrpcStatus | undefined): CallResult {
  if (instead !== undefined && isFromSkein(instead)) return { status: instead, outcome: 'answered', message: undefined }
  const status = instead ?? { code: GRPC_STATUS.unavailable, message: cause.message }
  if (isRefusedDial(cause)) return { status, outcome: 'not-processed', message: undefined, refusal: cause }
  return { status, outcome: 'not-processed', message: undefined, isFromProxy: instead !== undefined }
}

export function createServerConnection(
  world: World,
  address: Address,
  tls: TlsOptions | undefined,
  dialTimeoutMs: number,
  /** The space that the connection's calls address, which the handshake asks the server about. */
  space?: string,
): DialledConnection {
  const metadata: Metadata = new Map(space === undefined ? [] : [[SPACE_METADATA, space]])
  const endpoint: Endpoint = {
    world,
    address,
    tls,
    dialTimeoutMs,
    handshakeOptions: { address, timeoutMs: space === undefined ? dialTimeoutMs : SPACE_MS, metadata },
    state: { type: 'idle' },
    waiting: [],
    transports: new Set(),
    consecutiveRejections: 0,
    hasServed: false,
    onHandshake: undefined,
    gate: undefined,
    cluster: undefined,
  }
  return connectionOf(endpoint, false)
}

const ofOtherCluster = (address: Address): Failure =>
  failure('unreachable', `${address} belongs to another cluster than the one that this client uses`)

function connectionOf(endpoint: Endpoint, isGated: boolean): DialledConnection {
  return {
    address: endpoint.address,
    behind(gate) {
      endpoint.gate = gate
      return connectionOf(endpoint, true)
    },
    call: (request, done) => call(endpoint, isGated, request, done),
    stream: (request, opened, handlers) => stream(endpoint, isGated, request, opened, handlers),
    ready: () => (endpoint.state.type === 'ready' && endpoint.waiting.length === 0 ? endpoint.state.server : undefined),
    onHandshake: (listener) => void (endpoint.onHandshake = listener),
    ensureHandshake: (deadlineMs, done) =>
      identify(endpoint, deadlineMs, (server) => done(isGated && isForeign(endpoint) ? undefined : server)),
    resetHandshake() {
      if (endpoint.state.type === 'ready') startHandshake(endpoint, endpoint.state.transport, endpoint.state.server)
    },
    close() {
      endpoint.state = { type: 'closed' }
      failWaiting(endpoint, failure('connection-lost', 'the client is closed'))
      for (const transport of endpoint.transports) transport.close(failure('connection-lost', 'the client was closed'))
    },
  }
}

/** The result of an unsent call, if the server responds and its handshake still waits for a replica of the space. */
function stillSearching({ state, address, handshakeOptions }: Endpoint): CallResult | undefined {
  const status =
    state.type === 'introducing' && !state.isSilent ? notFound(address, handshakeOptions.metadata) : undefined
  return status && { status, outcome: 'answered', message: undefined }
}

function call(
  endpoint: Endpoint,
  isGated: boolean,
  request: UnaryRequest,
  done: (ended: CallResult) => void,
): () => boolean {
  const { world, address } = endpoint
  let settled = false
  let cancel: (() => void) | undefined
  let slow: Timer | undefined
  let resends = 0
  const tracedMetadata = new Map<string, string>()
  const span = world.tracing?.client(request.path, address, (name, value) => void tracedMetadata.set(name, value))
  const settle = (ended: CallResult): void => {
    if (settled) return
    settled = true
    timer.cancel()
    slow?.cancel()
    span?.end(ended.status.code, ended.status.message)
    done(ended)
  }
  const fail = (cause: Failure, instead?: GrpcStatus): void => settle(unsent(cause, instead))
  const timer = world.clock.setTimer(Math.max(0, request.deadlineMs - world.clock.monotonicMs()), () => {
    const wasSent = cancel !== undefined
    cancel?.()
    endpoint.waiting = endpoint.waiting.filter((entry) => entry.fail !== fail)
    const searching = wasSent ? undefined : stillSearching(endpoint)
    if (searching !== undefined) return settle(searching)
    const whyHeld = wasSent ? undefined : world.network.whyHeld?.()
    if (whyHeld !== undefined) return fail(failure('unreachable', whyHeld))
    return settle({
      status: { code: GRPC_STATUS.deadlineExceeded, message: `it ${PHRASE.callTimeout}` },
      outcome: wasSent ? 'unknown' : 'not-processed',
      message: undefined,
    })
  })
  const start = (transport: Transport): boolean => {
    if (settled) return true
    if (isGated && isForeign(endpoint)) {
      fail(ofOtherCluster(address))
      return true
    }
    const server = endpoint.state.type === 'ready' ? endpoint.state.server : undefined
    const metadata = request.metadata(server)
    if (metadata === undefined) {
      fail(failure('unreachable', `${address} is not a server of the cluster that the write was first sent to`))
      return true
    }
    const timeoutMs = Math.max(1, request.deadlineMs - world.clock.monotonicMs())
    const { path, message, onSilent } = request
    const all = tracedMetadata.size === 0 ? metadata : new Map([...metadata, ...tracedMetadata])
    cancel = transport.open({ path, metadata: all, message, timeoutMs, onSilent }, (onResult) => {
      if (onResult.outcome === 'not-processed' && !settled && resends++ < MAX_RESENDS) return resend(transport)
      const ended = flagNewSpace(endpoint, server, onResult)
      repeatHandshakeIfNeeded(endpoint, transport, ended)
      settle(ended)
    })
    if (cancel !== undefined) slow?.cancel()
    return cancel !== undefined
  }
  const wait = (): void => {
    endpoint.waiting.push({ start, fail })
    const { onSlow } = request
    if (onSlow !== undefined) slow = world.clock.setTimer(SLOW_AFTER_MS, () => onSlow(stillSearching(endpoint)))
    if (endpoint.state.type === 'idle') dial(endpoint)
    else pump(endpoint)
  }
  /**
   * Proxies recycle connections and refuse calls that race with that. No server saw those, so even writes are resent
   * transparently.
   */
  const resend = (transport: Transport): void => {
    cancel = undefined
    transport.retire()
    wait()
  }
  const withdraw = (): boolean => {
    if (settled) return true
    settled = true
    timer.cancel()
    slow?.cancel()
    span?.end(GRPC_STATUS.cancelled, 'withdrawn')
    endpoint.waiting = endpoint.waiting.filter((entry) => entry.fail !== fail)
    cancel?.()
    return cancel !== undefined
  }
  if (endpoint.state.type === 'closed') fail(failure('connection-lost', 'the client is closed'))
  else if (endpoint.waiting.length >= MAX_WAITING)
    fail(failure('too-many-requests', `too many calls are queued for ${address}: the limit is ${MAX_WAITING}`))
  else if (endpoint.state.type !== 'ready' || endpoint.waiting.length > 0 || !start(endpoint.state.transport)) wait()
  return withdraw
}

function stream(
  endpoint: Endpoint,
  isGated: boolean,
  ...[request, opened, handlers]: Parameters<ServerConnection['stream']>
): () => void {
  const { world, address } = endpoint
  let isSettled = false
  let open: OpenStream | undefined
  const settle = (): boolean => {
    if (isSettled) return false
    isSettled = true
    timer.cancel()
    endpoint.waiting = endpoint.waiting.filter((entry) => entry.fail !== fail)
    return true
  }
  const fail = (cause: Failure, instead?: GrpcStatus): void => {
    if (settle()) handlers.onEnd(unsent(cause, instead))
  }
  const timer = setLoopTimer(world.clock, Math.max(0, request.deadlineMs - world.clock.monotonicMs()), () =>
    fail(failure('unreachable', `${address} ${PHRASE.callTimeout}`)),
  )
  const start = (transport: Transport): boolean => {
    if (isSettled) return true
    if (isGated && isForeign(endpoint)) {
      world.endOfTurn(() => fail(ofOtherCluster(address)))
      return true
    }
    open = transport.stream(request.path, request.metadata, {
      onMessage: handlers.onMessage,
      onWritable: handlers.onWritable,
      onEnd(ended) {
        repeatHandshakeIfNeeded(endpoint, transport, ended)
        handlers.onEnd(ended)
      },
    })
    if (open === undefined) return false
    settle()
    opened(open)
    return true
  }
  const isReady = endpoint.state.type === 'ready' && endpoint.waiting.length === 0 && start(endpoint.state.transport)
  if (!isReady) {
    // Report the closed client asynchronously: a stream's handlers are never called before `stream` has returned.
    if (endpoint.state.type === 'closed')
      world.endOfTurn(() => fail(failure('connection-lost', 'the client is closed')))
    else {
      endpoint.waiting.push({ start, fail })
      if (endpoint.state.type === 'idle') dial(endpoint)
    }
  }
  return () => {
    if (settle()) return
    open?.cancel()
  }
}

function identify(endpoint: Endpoint, deadlineMs: number, done: (server: ServerIdentity) => void): void {
  const { world } = endpoint
  const answering = (): ServerIdentity => (endpoint.state.type === 'ready' ? endpoint.state.server : undefined)
  if (endpoint.state.type === 'ready' || endpoint.state.type === 'closed') return done(answering())
  const settle = (server: ServerIdentity): void => {
    timer.cancel()
    endpoint.waiting = endpoint.waiting.filter((entry) => entry !== waits)
    done(server)
  }
  const waits = {
    start() {
      settle(answering())
      return true
    },
    fail: () => settle(undefined),
  }
  const timer = world.clock.setTimer(Math.max(0, deadlineMs - world.clock.monotonicMs()), () => settle(undefined))
  endpoint.waiting.push(waits)
  if (endpoint.state.type === 'idle') dial(endpoint)
  return undefined
}
