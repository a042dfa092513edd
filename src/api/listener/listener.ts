/**
 * The listener. One port serves gRPC, plain HTTP and peer connections: it detects the protocol from a connection's
 * first bytes and hands the connection to the matching session.
 */
import { concatBytes, EMPTY, err, ok, utf8, type Result } from '../../platform/base/index.ts'
import type { Address, Connection, ConnectionHandlers, Listener, World } from '../../platform/world/index.ts'
import { isLoopback } from '../../platform/world/index.ts'
import { type DetectedProtocol, detectProtocol } from '../../protocol/http/index.ts'
import { detectChecksumPreamble, CHECKSUM_PREAMBLE } from '../../protocol/wire/index.ts'
import { Backlog } from './output-backlog.ts'
import { ClientOrigin } from './client-origin.ts'
import { createFlusher } from './flusher.ts'
import { GrpcSession } from './grpc-session.ts'
import { Http1Session } from './http1-session.ts'
import { CallStats, type CallStatsByKind } from './call-stats.ts'
import { methodsOf } from './methods.ts'
import { createUntrustedClients } from './untrusted-clients.ts'
import { createRejectionLog } from './rejection-log.ts'
import type { PortSession, SessionContext, SessionCounters } from './session.ts'
import { tunnelOverWebSocket } from './websocket-connection.ts'
import { wrapChecksummed } from './checksummed-connection.ts'
import type { Port, PortOptions, Services } from './types.ts'

/** Maximum bytes needed to detect the protocol. */
const MAX_PREFIX_BYTES = 64
/** Maximum connections with a rejected certificate. The oldest is evicted, so they never displace valid clients. */
const MAX_UNTRUSTED = 256
const DEFAULT_KEEP_ALIVE_MS = 60_000
const DEFAULT_CLIENT_TIMEOUT_MS = 20_000

type Protocol = Exclude<DetectedProtocol, 'need-more' | 'tls' | 'unknown'>

/** The session class for each protocol that `detectProtocol` can return. A missing entry is a compile error. */
const SESSIONS: Readonly<Record<Protocol, new (context: SessionContext) => PortSession>> = {
  http1: Http1Session,
  http2: GrpcSession,
}

const NO_TLS: Uint8Array = utf8('HTTP/1.1 400 Bad Request\r\nconnection: close\r\ncontent-length: 0\r\n\r\n')
/**
 * Delay between telling a TLS client that the port is plaintext and resetting the connection. An immediate reset would
 * drop the response.
 */
const NO_TLS_MS = 20
const NOOP_HANDLERS: ConnectionHandlers = { onData() {}, onDrain() {}, onClose() {} }

type PortState = {
  readonly world: World
  readonly options: PortOptions
  readonly services: Services
  readonly recognisePeer: (bytes: Uint8Array) => 'yes' | 'no' | 'need-more'
  /** The part of `SessionContext` that is the same for all sessions of this listener. */
  readonly shared: Pick<SessionContext, 'world' | 'limits' | 'times' | 'checksHost' | 'demandsCertificates'> &
    Pick<SessionContext, 'methods' | 'flusher' | 'backlog' | 'logRejection' | 'compressed'>
  readonly counters: Readonly<Record<Protocol, SessionCounters>>
  readonly sessions: Set<PortSession>
  /** Sessions of clients whose certificate was rejected. */
  readonly untrustedSessions: Set<PortSession>
  readonly untrustedClients: ReturnType<typeof createUntrustedClients>
  /** Connections whose protocol is not yet detected, oldest first. */
  readonly undetected: Set<Connection>
  readonly peers: Set<Connection>
  accepted: number
  refused: number
  isDraining: boolean
  /** Set during a drain: called when the last client session has closed. */
  onIdle: (() => void) | undefined
}

export function openPort(
  world: World,
  options: PortOptions,
  services: Services,
  recognisePeer: PortState['recognisePeer'],
  done: (result: Result<Port>) => void,
): void {
  const noCalls: SessionCounters = { openCalls: 0, calls: 0, receivedBytes: 0, sentBytes: 0 }
  const addresses = [options.listen, ...(options.alsoListen ?? [])]
  const logRejection = createRejectionLog(world)
  const callStats: CallStatsByKind = { writes: new CallStats(), reads: new CallStats() }
  const port: PortState = {
    world,
    options,
    services,
    recognisePeer,
    shared: {
      world,
      limits: options.grpc,
      times: {
        keepAliveMs: options.keepAliveMs ?? DEFAULT_KEEP_ALIVE_MS,
        timeoutMs: options.timeoutMs ?? DEFAULT_CLIENT_TIMEOUT_MS,
      },
      // The DNS rebinding check applies only to plaintext loopback. Other listeners are exposed deliberately, and with
      // TLS the browser rejects the certificate for a foreign name.
      checksHost: options.tls === undefined && addresses.every(isLoopback),
      demandsCertificates: options.tls?.requestClientCert === true,
      methods: methodsOf(services, callStats),
      flusher: createFlusher(world),
      compressed: new WeakMap(),
      backlog: new Backlog(world.clock, options.maxUnreadBytes),
      logRejection,
    },
    counters: { http1: { ...noCalls }, http2: { ...noCalls } },
    sessions: new Set(),
    untrustedSessions: new Set(),
    untrustedClients: createUntrustedClients(services, logRejection),
    undetected: new Set(),
    peers: new Set(),
    accepted: 0,
    refused: 0,
    isDraining: false,
    onIdle: undefined,
  }
  listenAt(port, addresses, [], (all) => done(all.ok ? ok(createPortHandle(port, callStats, all.value)) : all))
}

/** Listens at every address, or at none. */
function listenAt(
  port: PortState,
  [address, ...rest]: readonly Address[],
  opened: readonly Listener[],
  done: (result: Result<readonly Listener[]>) => void,
): void {
  if (address === undefined) return done(ok(opened))
  const { tls } = port.options
  return port.world.network.listen(
    address,
    tls === undefined ? {} : { tls },
    (connection) => accept(port, connection),
    (result) => {
      if (result.ok) return listenAt(port, rest, [...opened, result.value], done)
      closePort(port, opened)
      return done(err(result.error))
    },
  )
}

function accept(port: PortState, connection: Connection): ConnectionHandlers {
  const { world, options, undetected } = port
  port.accepted++
  if (port.isDraining) {
    world.endOfTurn(() => reject(port, connection, 'the server is stopping'))
    return NOOP_HANDLERS
  }
  let handlers: ConnectionHandlers | undefined
  let prefix: Uint8Array = EMPTY
  const origin = new ClientOrigin(connection)
  evictOldestUndetected(port)
  undetected.add(connection)
  const timer = world.clock.setTimer(options.recogniseTimeoutMs, () => {
    if (undetected.delete(connection))
      handlers = reject(port, connection, 'the client did not identify its protocol in time')
  })
  return {
    onData(bytes) {
      if (handlers !== undefined) {
        handlers.onData(bytes)
        return
      }
      // Ignore data from a connection that was evicted before its protocol was detected.
      if (!undetected.has(connection)) return
      prefix = prefix.length === 0 ? bytes : concatBytes([prefix, bytes])
      handlers = dispatchByProtocol(port, connection, origin, prefix)
      if (handlers === undefined) return
      prefix = EMPTY
      timer.cancel()
      undetected.delete(connection)
    },
    onDrain() {
      handlers?.onDrain()
    },
    onClose(reason) {
      timer.cancel()
      undetected.delete(connection)
      handlers?.onClose(reason)
    },
  }
}

/** When too many connections await protocol detection, evicts the oldest, so that peer servers can always connect. */
function evictOldestUndetected(port: PortState): void {
  const { undetected, options } = port
  if (undetected.size < options.maxConnections) return
  const [oldest] = undetected
  if (oldest === undefined) return
  undetected.delete(oldest)
  reject(port, oldest, 'the client has not identified its protocol, and other connections are waiting')
}

function reject(port: PortState, connection: Connection, reason: string): ConnectionHandlers {
  port.refused++
  port.world.diagnostics.log('info', 'client-refused', { client: connection.remoteAddress, reason })
  connection.reset()
  return NOOP_HANDLERS
}

/** Answers in plaintext, so that a TLS client can tell that this port has no TLS. A bare reset would be ambiguous. */
function rejectTls(port: PortState, connection: Connection): ConnectionHandlers {
  port.refused++
  const reason = 'it speaks TLS, and this port does not'
  port.world.diagnostics.log('info', 'client-refused', { client: connection.remoteAddress, reason })
  connection.write(NO_TLS)
  port.world.clock.setTimer(NO_TLS_MS, () => connection.reset())
  return NOOP_HANDLERS
}

/**
 * Detects the protocol from a connection's first bytes and starts its session. Returns undefined if more bytes are
 * needed.
 */
function dispatchByProtocol(
  port: PortState,
  connection: Connection,
  origin: ClientOrigin,
  bytes: Uint8Array,
): ConnectionHandlers | undefined {
  const { options, services, sessions, untrustedSessions, untrustedClients } = port
  const peer = services.peer === undefined ? 'no' : port.recognisePeer(bytes)
  if (peer === 'yes' && services.peer !== undefined) return servePeer(port, connection, bytes, services.peer)
  const summed = detectChecksumPreamble(bytes)
  if (summed === 'yes') return beginChecksummed(port, connection, origin, bytes)
  const protocol = detectProtocol(bytes)
  if (peer === 'need-more' || summed === 'need-more' || protocol === 'need-more') {
    return bytes.length < MAX_PREFIX_BYTES
      ? undefined
      : reject(port, connection, 'the client uses a protocol that this port does not serve')
  }
  if (protocol === 'tls') return rejectTls(port, connection)
  if (protocol === 'unknown')
    return reject(port, connection, 'the client uses a protocol that this port does not serve')
  const problem = options.tls === undefined ? undefined : connection.certificateProblem(options.tls)
  if (problem !== undefined) {
    const [oldest] = untrustedSessions
    if (untrustedSessions.size >= MAX_UNTRUSTED) oldest?.end()
    const served = untrustedClients.servicesFor(connection.remoteAddress, problem)
    return begin(port, connection, protocol, bytes, { served, among: untrustedSessions, origin })
  }
  if (sessions.size >= options.maxConnections) return reject(port, connection, 'there are too many connections')
  return begin(port, connection, protocol, bytes, { served: services, among: sessions, origin })
}

/** Starts an HTTP/2 session inside the checksummed stream that servers use without TLS. */
function beginChecksummed(
  port: PortState,
  connection: Connection,
  origin: ClientOrigin,
  bytes: Uint8Array,
): ConnectionHandlers {
  const { world, options, services, sessions } = port
  if (options.tls !== undefined)
    return reject(port, connection, 'the peer connected without TLS, which this port requires')
  if (sessions.size >= options.maxConnections) return reject(port, connection, 'there are too many connections')
  const kind = { served: services, among: sessions, origin }
  const handlers =
    wrapChecksummed(world, connection, (inner) => begin(port, inner, 'http2', EMPTY, kind)) ?? NOOP_HANDLERS
  const rest = bytes.subarray(CHECKSUM_PREAMBLE.length)
  if (rest.length > 0) handlers.onData(rest)
  return handlers
}

type SessionKind = { readonly served: Services; readonly among: Set<PortSession>; readonly origin: ClientOrigin }

function begin(
  port: PortState,
  connection: Connection,
  protocol: Protocol,
  bytes: Uint8Array,
  kind: SessionKind,
): ConnectionHandlers {
  const { world, shared, counters } = port
  const namesUser = shared.demandsCertificates && port.options.ignoresCommonNames !== true
  const session: PortSession = new SESSIONS[protocol]({
    ...shared,
    connection,
    // Trust the client certificate's common name only if the listener requires certificates; otherwise it is
    // unverified.
    commonName: namesUser ? connection.tlsIdentity?.commonName : undefined,
    origin: kind.origin,
    services: kind.served,
    counters: counters[protocol],
    openWebSocket(rest) {
      const handlers = tunnelOverWebSocket(world, connection, (inner) => begin(port, inner, 'http2', EMPTY, kind))
      if (rest.length > 0) handlers.onData(rest)
      return handlers
    },
    onEnd() {
      port.sessions.delete(session)
      port.untrustedSessions.delete(session)
      if (isIdle(port)) port.onIdle?.()
    },
  })
  kind.among.add(session)
  session.handlers.onData(bytes)
  return session.handlers
}

function servePeer(
  { peers }: PortState,
  connection: Connection,
  bytes: Uint8Array,
  take: NonNullable<Services['peer']>,
): ConnectionHandlers {
  peers.add(connection)
  const handlers = take(connection, bytes)
  return {
    onData: (more) => handlers.onData(more),
    onDrain: () => handlers.onDrain(),
    onClose: (reason) => {
      peers.delete(connection)
      handlers.onClose(reason)
    },
  }
}

function isIdle({ sessions, untrustedSessions }: PortState): boolean {
  return sessions.size + untrustedSessions.size === 0
}

function stopListening(port: PortState, listeners: readonly Listener[]): void {
  port.isDraining = true
  for (const listener of listeners) listener.close(() => {})
  for (const connection of port.undetected) connection.reset()
  port.undetected.clear()
}

function closePort(port: PortState, listeners: readonly Listener[]): void {
  stopListening(port, listeners)
  for (const session of [...port.sessions, ...port.untrustedSessions]) session.end()
  for (const peer of port.peers) peer.reset()
}

function createPortHandle(port: PortState, { writes, reads }: CallStatsByKind, listeners: readonly Listener[]): Port {
  const { world, sessions, untrustedSessions, counters, shared } = port
  const listener = listeners[0] as Listener
  return {
    address: listener.address,
    stats: () => ({
      connections: sessions.size,
      accepted: port.accepted,
      refused: port.refused,
      openCalls: counters.http2.openCalls,
      calls: counters.http2.calls,
      unreadBytes: shared.backlog.totalBytes,
      receivedBytes: counters.http2.receivedBytes + counters.http1.receivedBytes,
      sentBytes: counters.http2.sentBytes + counters.http1.sentBytes,
      grpcReceivedBytes: counters.http2.receivedBytes,
      grpcSentBytes: counters.http2.sentBytes,
      methods: Array.from(shared.methods.values(), ({ counters }) => counters),
      validities: listener.validities?.() ?? [],
    }),
    takeWork: () => ({ writes: writes.take(), reads: reads.take() }),
    drain(graceMs, drained) {
      stopListening(port, listeners)
      const timer = world.clock.setTimer(graceMs, () => port.onIdle?.())
      port.onIdle = () => {
        port.onIdle = undefined
        timer.cancel()
        drained()
      }
      for (const session of [...sessions, ...untrustedSessions]) session.drain()
      // Even with no open sessions, report the end of the drain asynchronously.
      if (isIdle(port)) world.endOfTurn(() => port.onIdle?.())
    },
    close(closed) {
      closePort(port, listeners)
      world.endOfTurn(closed)
    },
  }
}
