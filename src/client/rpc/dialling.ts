/** Dials an endpoint, runs the handshake, and queues calls until it is ready. `connection.ts` sends the calls. */
import { failure, TLS_CAUSES, type Failure, type Result, PHRASE } from '../../platform/base/index.ts'
import { GRPC_STATUS, type GrpcStatus } from '../../protocol/http/index.ts'
import { SPACE_METADATA } from '../../protocol/wire/index.ts'
import type { Address, Connection, TlsOptions, World } from '../../platform/world/index.ts'
import { handshake, type ServerIdentity, type HandshakeOptions, type HandshakeResult } from './handshake.ts'
import type { ClusterName } from './cluster-choice.ts'
import { classifyStatus } from './error-status.ts'
import { createTransport, type CallResult, type Transport } from './transport.ts'

/** The server counts as unreachable after this many consecutive connections close before any call. */
const MAX_REJECTED_CONNECTIONS = 3

/** Errors of a TLS handshake that the server has taken part in. */
const CERTIFICATE_CAUSES: readonly string[] = [
  TLS_CAUSES.expired,
  TLS_CAUSES.notYetValid,
  TLS_CAUSES.otherNames,
  TLS_CAUSES.notTrusted,
  TLS_CAUSES.refusesOurs,
]

/** A queued call or stream. `instead` is the proxy's or server's status that failed the handshake. */
export type Waiting = {
  readonly start: (transport: Transport) => boolean
  readonly fail: (cause: Failure, instead?: GrpcStatus) => void
}

type ConnectionState =
  | { readonly type: 'idle' }
  | { readonly type: 'dialling' }
  /** The handshake is in progress. `isSilent` is true if the server does not even answer an HTTP/2 PING. */
  | { readonly type: 'introducing'; readonly transport: Transport; readonly isSilent: boolean }
  | { readonly type: 'ready'; readonly transport: Transport; readonly server: ServerIdentity }
  | { readonly type: 'closed' }

/** Receives a server's handshake response, and the monotonic time at which it was requested. */
export type HandshakeListener = (server: ServerIdentity, beganMs: number) => void

/** Decides which endpoints may get calls. See `cluster-pin.ts`. */
export interface ClusterGate {
  /** The endpoint's calls wait for `done`. */
  onHandshake(address: Address, cluster: ClusterName, done: () => void): void
  admits(cluster: ClusterName): boolean
}

/** The client's state for one endpoint. */
export type Endpoint = {
  readonly world: World
  readonly address: Address
  readonly tls: TlsOptions | undefined
  /** The timeout for establishing the connection. The handshake that follows has its own. */
  readonly dialTimeoutMs: number
  readonly handshakeOptions: HandshakeOptions
  /** The state of the connection for new calls. */
  state: ConnectionState
  /** Unsent calls and streams, in FIFO order. */
  waiting: Waiting[]
  /** The endpoint's current HTTP/2 connection, and older ones that are still draining their calls. */
  readonly transports: Set<Transport>
  consecutiveRejections: number
  /** Whether a handshake with this endpoint has ever succeeded. */
  hasServed: boolean
  onHandshake: HandshakeListener | undefined
  gate: ClusterGate | undefined
  /** The cluster in the last handshake, if there is a gate and the server is Skein. */
  cluster: ClusterName | undefined
}

export const isForeign = ({ gate, cluster }: Endpoint): boolean =>
  cluster !== undefined && gate?.admits(cluster) === false

/** Starts queued calls until the connection's stream limit is reached. */
export function pump(endpoint: Endpoint): void {
  while (endpoint.state.type === 'ready') {
    const [first] = endpoint.waiting
    if (first === undefined || !first.start(endpoint.state.transport)) return
    // Dequeue the started call, unless it is a stream, which removes itself from the queue when it opens.
    if (endpoint.waiting[0] === first) endpoint.waiting.shift()
  }
}

export function failWaiting(endpoint: Endpoint, cause: Failure, instead?: GrpcStatus): void {
  const failed = endpoint.waiting
  endpoint.waiting = []
  for (const call of failed) call.fail(cause, instead)
}

export function dial(endpoint: Endpoint): void {
  const { world, address, tls, dialTimeoutMs } = endpoint
  endpoint.state = { type: 'dialling' }
  world.network.dial(address, { timeoutMs: dialTimeoutMs, ...(tls && { tls }) }, (result: Result<Connection>) => {
    if (endpoint.state.type === 'closed') {
      if (result.ok) result.value.reset()
      return undefined
    }
    if (!result.ok) {
      endpoint.state = { type: 'idle' }
      failWaiting(endpoint, result.error)
      return undefined
    }
    return connected(endpoint, result.value)
  })
}

function connected(endpoint: Endpoint, connection: Connection): Transport['handlers'] {
  const { world, address, tls } = endpoint
  const scheme = tls === undefined ? 'http' : 'https'
  const transport: Transport = createTransport(world, { address, scheme }, connection, {
    onRoom: () => pump(endpoint),
    onClosed: () => void endpoint.transports.delete(transport),
    onClosing(reason) {
      const { state: way } = endpoint
      if (way.type === 'introducing' && way.transport === transport) {
        if (reason === undefined) return onRejected(endpoint, transport)
        endpoint.state = { type: 'idle' }
        lose(endpoint, reason)
      } else if (way.type === 'ready' && way.transport === transport) {
        endpoint.state = { type: 'idle' }
        if (endpoint.waiting.length > 0) dial(endpoint)
      }
    },
  })
  endpoint.transports.add(transport)
  startHandshake(endpoint, transport, undefined)
  return transport.handlers
}

/**
 * Runs the handshake that identifies the server. Keeps the earlier identity `known` if there is no free HTTP/2 stream.
 */
export function startHandshake(endpoint: Endpoint, transport: Transport, known: ServerIdentity): void {
  endpoint.state = { type: 'introducing', transport, isSilent: false }
  const isCurrent = (): boolean => endpoint.state.type === 'introducing' && endpoint.state.transport === transport
  const onSilent = (): void => {
    if (isCurrent()) endpoint.state = { type: 'introducing', transport, isSilent: true }
  }
  const beganMs = endpoint.world.clock.monotonicMs()
  const wasRequested = gatedHandshake(
    endpoint,
    transport,
    { ...endpoint.handshakeOptions, onSilent },
    (handshakeOptions) => {
      if (!isCurrent()) return
      if (handshakeOptions.type === 'turned-away') return onRejected(endpoint, transport)
      if (handshakeOptions.type === 'serves') {
        endpoint.onHandshake?.(handshakeOptions.server, beganMs)
        return isReady(endpoint, transport, handshakeOptions.server)
      }
      endpoint.state = { type: 'idle' }
      transport.retire()
      const { why: cause, instead } = handshakeOptions
      lose(endpoint, cause, instead)
    },
  )
  if (!wasRequested) isReady(endpoint, transport, known)
}

/** A space's handshake has the id of its generation, or none, so a second one asks for the cluster at the same time. */
function gatedHandshake(
  endpoint: Endpoint,
  transport: Transport,
  options: HandshakeOptions,
  done: (result: HandshakeResult) => void,
): boolean {
  const { world, gate, address } = endpoint
  if (gate === undefined) return handshake(world, transport, options, done)
  const finish = (own: HandshakeResult, home: HandshakeResult): void => {
    if (own.type !== 'serves') return done(own)
    if (home.type !== 'serves') return done(home)
    if (endpoint.state.type !== 'introducing' || endpoint.state.transport !== transport) return undefined
    endpoint.cluster = home.server
    return home.server === undefined ? done(own) : gate.onHandshake(address, home.server, () => done(own))
  }
  if (!options.metadata.has(SPACE_METADATA)) return handshake(world, transport, options, (own) => finish(own, own))
  const results: { own?: HandshakeResult; home?: HandshakeResult } = {}
  const ask = (which: keyof typeof results, metadata: HandshakeOptions['metadata']): boolean =>
    handshake(world, transport, { ...options, metadata }, (result) => {
      results[which] = result
      if (results.own !== undefined && results.home !== undefined) finish(results.own, results.home)
    })
  return ask('home', new Map()) && ask('own', options.metadata)
}

function isReady(endpoint: Endpoint, transport: Transport, server: ServerIdentity): void {
  if (server !== undefined) transport.isSkein()
  endpoint.state = { type: 'ready', transport, server }
  endpoint.consecutiveRejections = 0
  endpoint.hasServed = true
  pump(endpoint)
}

/** Redials after a connection refused calls, as happens when a proxy recycles it. */
function onRejected(endpoint: Endpoint, transport: Transport): void {
  endpoint.state = { type: 'idle' }
  transport.retire()
  if (++endpoint.consecutiveRejections > MAX_REJECTED_CONNECTIONS)
    giveUp(endpoint, failure('connection-lost', `${endpoint.address} closes every connection before it serves a call`))
  else if (endpoint.waiting.length > 0) dial(endpoint)
}

/** Fails the queued calls. If the very first connection was closed silently, checks for a TLS mismatch first. */
function lose(endpoint: Endpoint, cause: Failure, instead?: GrpcStatus): void {
  if (instead === undefined && !endpoint.hasServed && cause.message.endsWith(PHRASE.connectionEnded))
    giveUp(endpoint, cause)
  else failWaiting(endpoint, cause, instead)
}

/**
 * Fails the queued calls after the server closed connections without a response. A TLS server does that to plaintext
 * clients, so probe with TLS to give a better error.
 */
function giveUp(endpoint: Endpoint, cause: Failure): void {
  const { world, address, tls, dialTimeoutMs: timeoutMs } = endpoint
  if (tls !== undefined) return failWaiting(endpoint, cause)
  endpoint.state = { type: 'dialling' }
  world.network.dial(address, { timeoutMs, tls: {} }, (result) => {
    if (result.ok) result.value.reset()
    if (endpoint.state.type !== 'dialling') return undefined
    endpoint.state = { type: 'idle' }
    // A certificate error also proves that the server speaks TLS.
    const speaksTls = result.ok || CERTIFICATE_CAUSES.some((text) => result.error.message.includes(text))
    failWaiting(endpoint, speaksTls ? failure('unreachable', `${address}: ${TLS_CAUSES.speaksTls}`) : cause)
    return undefined
  })
}

/**
 * The applied index of a space before its first election: entry 1 lists its replicas, and a leader appends another at
 * once.
 */
const FIRST_ENTRY = 1

/**
 * Flags a `no-leader` error from a new space, whose first election is worth waiting for. (Available spaces always
 * report index 0.) `server` is the handshake from when the call was sent, as another may have started since.
 */
export function flagNewSpace({ handshakeOptions }: Endpoint, server: ServerIdentity, ended: CallResult): CallResult {
  const isNew = server?.appliedIndex === FIRST_ENTRY
  if (!isNew || !handshakeOptions.metadata.has(SPACE_METADATA)) return ended
  return ended.status.metadata?.get('skein-code') === 'no-leader' ? { ...ended, isNew } : ended
}

/** Repeats the handshake after a proxy's error, since a different server may be behind it afterwards. */
export function repeatHandshakeIfNeeded(endpoint: Endpoint, transport: Transport, { status, isNew }: CallResult): void {
  if (status.code === GRPC_STATUS.ok) return
  const { isFromServer, code } = classifyStatus(status)
  // Also repeat the handshake for a missing or new space: the next write needs its current identity to open a session.
  const isUncertain = !isFromServer || code === 'space-unknown' || isNew === true
  if (isUncertain && endpoint.state.type === 'ready' && endpoint.state.transport === transport)
    startHandshake(endpoint, transport, endpoint.state.server)
}
