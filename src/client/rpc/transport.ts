/** One HTTP/2 connection and its open calls. Output is flushed once per turn, and respects socket backpressure. */
import { failure, type Failure, PHRASE } from '../../platform/base/index.ts'
import type { GrpcClientConnection, GrpcStatus, Metadata } from '../../protocol/http/index.ts'
import { createGrpcClient, GRPC_STATUS } from '../../protocol/http/index.ts'
import type { Address, Connection, ConnectionHandlers, World } from '../../platform/world/index.ts'
import { createPingMonitor, type PingMonitor } from './keepalive-ping.ts'

/** `not-processed`: the server never read the call. `unknown`: it may have executed it. */
export type CallOutcome = 'answered' | 'not-processed' | 'unknown'

/** A call's final status and outcome. */
export type CallResult = {
  readonly status: GrpcStatus
  readonly outcome: CallOutcome
  /** A unary call's response, if the status is OK. */
  readonly message: Uint8Array | undefined
  /** The call was not sent, because the peer is a proxy with no backend. The status is the proxy's. */
  readonly isFromProxy?: boolean
  /** True if the call failed with `no-leader` because its space is new and has not elected its first leader yet. */
  readonly isNew?: boolean
  /** Why the client's own store cannot be opened. */
  readonly refusal?: Failure
}

export type Request = {
  readonly path: string
  readonly metadata: Metadata
  readonly message: Uint8Array
  readonly timeoutMs: number
  /** Called at most once, if the server does not answer a PING. */
  readonly onSilent?: (() => void) | undefined
}

/** A bidirectional gRPC stream. */
export interface OpenStream {
  /** Sends a message. Returns false if further messages should wait for `onWritable`. */
  send(message: Uint8Array): boolean
  /** Writes the connection's output now, instead of at the end of the turn. */
  flushNow?(): void
  /** Closes the sending side. The server may keep sending. */
  halfClose(): void
  /** Stops receiving, for backpressure: at most one more flow-control window arrives until `resume`. */
  pause(): void
  resume(): void
  /** Cancels the stream. No handler is called afterwards. */
  cancel(): void
}

export type StreamHandlers = {
  readonly onMessage: (message: Uint8Array) => void
  /** The send buffer has drained after `send` returned false. */
  readonly onWritable?: (() => void) | undefined
  readonly onEnd: (ended: CallResult) => void
}

export interface Transport {
  readonly handlers: ConnectionHandlers
  /**
   * Starts a unary call. Returns a function that cancels it without calling `done`, or undefined at the stream limit.
   */
  open(request: Request, done: (ended: CallResult) => void): (() => void) | undefined
  /** Opens a stream; undefined at the concurrent stream limit. */
  stream(path: string, metadata: Metadata, handlers: StreamHandlers): OpenStream | undefined
  /** Marks the server as Skein, which does not rate-limit PINGs. */
  isSkein(): void
  /** Drains the connection: takes no new calls, and closes after the open ones. */
  retire(): void
  /** Closes the connection now. Open calls get an unknown outcome. */
  close(reason: Failure): void
}

export type TransportHandlers = {
  /** Called when a call completes and frees an HTTP/2 stream. */
  readonly onRoom: () => void
  /** The connection is draining: no new calls, but open ones may complete. Called once. */
  readonly onClosing: (reason: Failure | undefined) => void
  /** The connection is closed and all its calls have completed. Called once. */
  readonly onClosed: () => void
}

const LIMITS = {
  maxMessageBytes: 64 * 1024 * 1024,
  maxConcurrentCalls: 1_000,
  maxHeaderListBytes: 64 * 1024,
  callWindowBytes: 8 * 1024 * 1024,
  connectionWindowBytes: 16 * 1024 * 1024,
  maxOutputBytes: 64 * 1024 * 1024,
} as const

type SentCall = {
  readonly isUnary: boolean
  readonly onSilent: (() => void) | undefined
  readonly onMessage: (message: Uint8Array) => void
  readonly onWritable: (() => void) | undefined
  readonly onEnd: (status: GrpcStatus, outcome: CallOutcome) => void
}

type TransportState = {
  readonly world: World
  readonly address: Address
  readonly connection: Connection
  readonly on: TransportHandlers
  readonly http2: GrpcClientConnection
  readonly pingMonitor: PingMonitor
  readonly calls: Map<number, SentCall>
  /** True if a flush of the output is scheduled for the end of this event-loop turn. */
  isFlushing: boolean
  /** The socket's send buffer is full. */
  isHeld: boolean
  isClosing: boolean
  isClosed: boolean
}

/** Wraps an open `connection`. The caller must route its events to the result's `handlers`. */
export function createTransport(
  world: World,
  { address, scheme }: { readonly address: Address; readonly scheme: 'http' | 'https' },
  connection: Connection,
  on: TransportHandlers,
): Transport {
  const open: TransportState = {
    world,
    address,
    connection,
    on,
    http2: createGrpcClient(
      LIMITS,
      {
        onMessage(id, message) {
          open.pingMonitor.sent()
          open.calls.get(id)?.onMessage(message)
        },
        onEnd: (id, status, outcome) => ended(open, id, status, outcome),
        onWritable: (id) => open.calls.get(id)?.onWritable?.(),
        onClosing(reason) {
          stopAccepting(open, reason)
          flush(open)
        },
      },
      address,
      scheme,
    ),
    pingMonitor: createPingMonitor(world, {
      ping() {
        open.http2.ping(() => {})
        flush(open)
      },
      onSuspect() {
        for (const { onSilent } of Array.from(open.calls.values())) onSilent?.()
      },
      onDead(silentMs) {
        connection.reset()
        end(open, failure('connection-lost', `${address} has been silent for ${Math.round(silentMs)} ms`))
      },
    }),
    calls: new Map(),
    isFlushing: false,
    isHeld: false,
    isClosing: false,
    isClosed: false,
  }
  return {
    handlers: handlersOf(open),
    open: (request, done) => openCall(open, request, done),
    stream: (path, metadata, handlers) => openStream(open, path, metadata, handlers),
    isSkein: () => open.pingMonitor.isSkein(),
    retire() {
      stopAccepting(open, undefined)
      flush(open)
    },
    close(reason) {
      if (open.isClosed) return
      connection.close()
      end(open, reason)
    },
  }
}

function handlersOf(open: TransportState): ConnectionHandlers {
  const { world, address, http2, pingMonitor } = open
  return {
    onData(bytes) {
      if (open.isClosed) return
      const nowMs = world.clock.monotonicMs()
      pingMonitor.received(nowMs)
      http2.receive(bytes, nowMs)
      flush(open)
    },
    onDrain() {
      if (!open.isHeld || open.isClosed) return
      open.isHeld = false
      http2.release()
      flush(open)
    },
    onClose: (reason) => end(open, reason ?? failure('connection-lost', `${address} ${PHRASE.connectionEnded}`)),
  }
}

function stopAccepting(open: TransportState, reason: Failure | undefined): void {
  if (open.isClosing) return
  open.isClosing = true
  open.on.onClosing(reason)
}

function end(open: TransportState, reason: Failure): void {
  if (open.isClosed) return
  open.isClosed = true
  open.pingMonitor.stop()
  stopAccepting(open, reason)
  open.http2.closed(reason)
  open.on.onClosed()
}

/** Flushes output at the end of the turn, and closes the connection if it has failed or drained. */
function flush(open: TransportState): void {
  if (open.isFlushing || open.isClosed) return
  open.isFlushing = true
  open.world.endOfTurn(() => {
    open.isFlushing = false
    if (open.isClosed) return
    writeOut(open)
    const { http2, connection, address } = open
    if (http2.failed === undefined && (!open.isClosing || http2.openCalls > 0)) return
    connection.close()
    end(open, http2.failed ?? failure('connection-lost', `${address} accepts no more calls on this connection`))
  })
}

function writeOut(open: TransportState): void {
  const { http2, connection } = open
  if (open.isHeld) return
  for (let output = http2.takeOutput(); output !== undefined; output = http2.takeOutput()) {
    if (connection.write(output) || open.isHeld) continue
    open.isHeld = true
    http2.hold()
  }
}

/**
 * Opens an HTTP/2 stream for a call, and sends the message of a unary one. Returns its id, or undefined if the connection
 * is closing or at its stream limit.
 */
function begin(
  open: TransportState,
  { path, metadata, timeoutMs, message }: Pick<Request, 'path' | 'metadata'> & Partial<Request>,
  call: SentCall,
): number | undefined {
  if (open.isClosing || open.isClosed) return undefined
  const { http2 } = open
  const id = message ? http2.call(path, metadata, timeoutMs, message) : http2.open(path, metadata, timeoutMs)
  if (id === undefined) return undefined
  open.calls.set(id, call)
  open.pingMonitor.opened(call.isUnary)
  return id
}

function ended(open: TransportState, id: number, status: GrpcStatus, outcome: CallOutcome): void {
  const call = open.calls.get(id)
  if (call === undefined) return
  open.pingMonitor.sent()
  forget(open, id, call)
  call.onEnd(status, outcome)
  open.on.onRoom()
  flush(open)
}

function cancel(open: TransportState, id: number): void {
  const call = open.calls.get(id)
  if (call === undefined) return
  forget(open, id, call)
  open.http2.cancel(id)
  open.on.onRoom()
  flush(open)
}

function forget({ calls, pingMonitor }: TransportState, id: number, call: SentCall): void {
  calls.delete(id)
  pingMonitor.ended(call.isUnary)
}

function openCall(open: TransportState, request: Request, done: (ended: CallResult) => void): (() => void) | undefined {
  let message: Uint8Array | undefined
  const id = begin(open, request, {
    isUnary: true,
    onSilent: request.onSilent,
    onMessage: (received) => (message = received),
    onWritable: undefined,
    onEnd: (status, outcome) =>
      done({ status, outcome, message: status.code === GRPC_STATUS.ok ? message : undefined }),
  })
  if (id === undefined) return undefined
  flush(open)
  return () => cancel(open, id)
}

function openStream(
  open: TransportState,
  path: string,
  metadata: Metadata,
  handlers: StreamHandlers,
): OpenStream | undefined {
  const { http2, calls } = open
  const id = begin(
    open,
    { path, metadata },
    {
      isUnary: false,
      onSilent: undefined,
      onMessage: handlers.onMessage,
      onWritable: handlers.onWritable,
      onEnd: (status, outcome) => handlers.onEnd({ status, outcome, message: undefined }),
    },
  )
  if (id === undefined) return undefined
  flush(open)
  return {
    send(message) {
      if (!calls.has(id)) return true
      const hasRoom = http2.sendMessage(id, message)
      flush(open)
      return hasRoom
    },
    flushNow() {
      if (!open.isClosed) writeOut(open)
    },
    halfClose() {
      if (!calls.has(id)) return
      http2.halfClose(id)
      flush(open)
    },
    pause: () => http2.pause(id),
    resume() {
      http2.resume(id)
      flush(open)
    },
    cancel: () => cancel(open, id),
  }
}
