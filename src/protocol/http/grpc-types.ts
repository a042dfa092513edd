/**
 * gRPC over HTTP/2 as pure state machines, for clients and servers. `receive` takes bytes and calls the handlers before
 * it returns. Bytes to send are collected until `takeOutput` is called. There is no clock: `nowMs` (monotonic) comes
 * with the bytes. Sources: RFC 9113, RFC 7541, gRPC's PROTOCOL-HTTP2.md.
 */
import type { Failure } from '../../platform/base/index.ts'

export const GRPC_STATUS = {
  ok: 0,
  cancelled: 1,
  unknown: 2,
  invalidArgument: 3,
  deadlineExceeded: 4,
  notFound: 5,
  alreadyExists: 6,
  permissionDenied: 7,
  resourceExhausted: 8,
  failedPrecondition: 9,
  aborted: 10,
  outOfRange: 11,
  unimplemented: 12,
  internal: 13,
  unavailable: 14,
  dataLoss: 15,
  unauthenticated: 16,
} as const

/**
 * gRPC metadata. Names are lower-case, binary values (`-bin`) stay base64, and repeated values are joined with a comma.
 */
export type Metadata = ReadonlyMap<string, string>

export type GrpcStatus = {
  readonly code: number
  readonly message: string
  readonly metadata?: Metadata
  /**
   * The HTTP status of a response without `grpc-status`, from which `code` and `message` were then derived. Only a
   * proxy or a load balancer responds like this.
   */
  readonly httpStatus?: number
}

export type GrpcLimits = {
  /** Maximum size of a received gRPC message. A larger one fails its call with RESOURCE_EXHAUSTED. */
  readonly maxMessageBytes: number
  readonly maxConcurrentCalls: number
  readonly maxHeaderListBytes: number
  /** The HTTP/2 flow-control receive windows of one call and of the whole connection. */
  readonly callWindowBytes: number
  readonly connectionWindowBytes: number
  /** Maximum bytes, including control frames, that the peer may leave unread before the connection is closed. */
  readonly maxOutputBytes: number
  /**
   * The most bytes of incomplete messages over all calls of a connection. A call that exceeds it is refused with
   * resourceExhausted. The default is four times the larger of `connectionWindowBytes` and `maxMessageBytes`.
   */
  readonly maxPartialBytes?: number
}

export type GrpcCall = {
  /** The id of the HTTP/2 stream. */
  readonly id: number
  /** The method as `/package.Service/Method`. */
  readonly path: string
  readonly metadata: Metadata
  readonly timeoutMs: number | undefined
}

export interface GrpcServerHandlers {
  onCall(call: GrpcCall): void
  /** Called with each complete request message of a call. The handler may keep the array. */
  onMessage(id: number, message: Uint8Array): void
  /** The client has half-closed the call: it sends no more messages. */
  onHalfClose(id: number): void
  /**
   * The call was aborted, and no further handler runs for it: the client cancelled, violated the protocol or stopped
   * reading, or the connection closed. May be called from inside `sendMessage`.
   */
  onCancel(id: number): void
  /** The call is writable again after `sendMessage` returned false. */
  onWritable(id: number): void
  /**
   * A non-gRPC request, to be answered with `respondHttp`. Its body is discarded. Called when the request ends, or
   * earlier if the body is large.
   */
  onHttp(request: { readonly id: number } & HttpRequest): void
  /** May claim a non-gRPC request as its headers arrive, by returning a body handler. `onHttp` is then not called. */
  takeHttp?(request: { readonly id: number } & HttpRequest): HttpExchange | undefined
}

/** Methods shared by client and server connections. */
interface GrpcConnection {
  /** Feeds bytes from the socket and calls the handlers. On a protocol violation, sends GOAWAY and sets `failed`. */
  receive(bytes: Uint8Array, nowMs: number): void
  /** Returns the next bytes to write to the socket. Call it until it returns undefined, unless `hold` was called. */
  takeOutput(): Uint8Array | undefined
  /** Signals socket backpressure: messages queue and `sendMessage` returns false until `release`. */
  hold(): void
  release(): void
  /**
   * Back-pressure on one call: after `pause` at most `callWindowBytes` of messages still come, until `resume` is
   * called.
   */
  pause(id: number): void
  resume(id: number): void
  readonly openCalls: number
  /** A fatal protocol error. Once it is set, the caller must flush the remaining output and close the socket. */
  readonly failed: Failure | undefined
}

export type HttpReply = {
  readonly status: number
  /** The response's Content-Type. Empty to omit the header. */
  readonly contentType: string
  readonly body: Uint8Array
  /** The Content-Length to report when it differs from `body`, as in a response to HEAD. */
  readonly lengthBytes?: number
  /** The Allow header of a 405 response. */
  readonly allow?: string
  /** Further header fields, with names in lower case. */
  readonly fields?: readonly (readonly [name: string, value: string])[]
}

/**
 * A non-gRPC request. `path` includes the query, and header names are lower-case. `host` is also filled from
 * `:authority` or an absolute-form target.
 */
export type HttpRequest = {
  readonly method: string
  readonly path: string
  readonly fields: ReadonlyMap<string, string>
}

/** Receives the body of one HTTP request that is answered asynchronously. */
export interface HttpExchange {
  /**
   * Whether the request body may stay open during the response. The request's handler then enforces its own timeout.
   */
  readonly isOpenEnded: boolean
  /**
   * The request's handler sends `100 Continue` itself, so that it can reject the request first. Default: sent
   * immediately.
   */
  readonly expectsContinue?: boolean
  /** How long an HTTP/1.1 client may stall reading the response. Default: the listener's timeout. */
  readonly readTimeoutMs?: number
  onBody(bytes: Uint8Array): void
  onBodyEnd(): void
  /** The response is writable again after backpressure. */
  onWritable(): void
  /** The client disconnected or violated the protocol. Not called once the response is complete. */
  onCancel(): void
}

export interface GrpcServerConnection extends GrpcConnection {
  /**
   * Sends a response message, which must not be modified afterwards. On false, wait for `onWritable` before sending
   * more.
   */
  sendMessage(id: number, message: Uint8Array): boolean
  /** Like `sendMessage`, for a message that is the concatenation of `parts`. */
  sendParts(id: number, parts: readonly Uint8Array[]): boolean
  /** Completes the call with `status`, after any queued messages. Unknown ids are ignored. */
  finish(id: number, status: GrpcStatus): void
  /**
   * Sends one message, given in parts, and ends the call with status ok. Every unary answer takes this path, so it is
   * faster than `sendMessage` and `finish`. The parts must not be modified afterwards.
   */
  respond(id: number, parts: readonly Uint8Array[]): void
  /** Starts a message of `sizeBytes`, which `writeMessage` supplies. `finish` with an error may cut it short. */
  beginMessage(id: number, sizeBytes: number): void
  /** Writes further bytes of the begun message, which must not be modified afterwards. Returns false on backpressure. */
  writeMessage(id: number, parts: readonly Uint8Array[]): boolean
  /** Answers a request that `onHttp` has reported. An answer to HEAD is sent without its body. */
  respondHttp(id: number, reply: HttpReply): void
  /** Sends `100 Continue`. */
  continueHttp(id: number): void
  /** Starts a streamed response; write its body with `writeHttp` and `endHttp`. `lengthBytes` sets Content-Length. */
  beginHttp(id: number, head: Omit<HttpReply, 'body'>): void
  /** Writes response body bytes. Returns false on backpressure. */
  writeHttp(id: number, bytes: Uint8Array): boolean
  endHttp(id: number): void
  /** Resets the HTTP/2 stream of a streamed HTTP response that cannot be completed. */
  abortHttp(id: number): void
  /** Sends an HTTP/2 PING to the client. `onAlive` is called from `receive` when it is acknowledged. */
  ping(onAlive: () => void): void
  /** Starts a graceful shutdown with GOAWAY. Open calls continue. */
  drain(): void
  /** Bytes of response messages that are queued because the client has not read earlier ones. */
  readonly queuedBytes: number
  /** The part of `queuedBytes` that belongs to calls whose response is complete, and only waits to be sent. */
  readonly queuedResponseBytes: number
  /** Whether graceful shutdown is complete: after `drain`, all calls have finished and no new one can arrive. */
  readonly isDrained: boolean
  /** The socket has closed. Calls `onCancel` for every open call. */
  closed(): void
}

export interface GrpcClientHandlers {
  onMessage(id: number, message: Uint8Array): void
  /** The call completed. The status is the server's, or synthesized if the connection or stream broke. */
  onEnd(id: number, status: GrpcStatus, outcome: 'answered' | 'not-processed' | 'unknown'): void
  onWritable(id: number): void
  /** No further calls can be opened on this connection (GOAWAY or an error). Open ones may still be answered. */
  onClosing(reason: Failure | undefined): void
}

export interface GrpcClientConnection extends GrpcConnection {
  /**
   * Returns the id of the new call, or undefined if the server allows no more calls at once or the connection is
   * closing.
   */
  open(path: string, metadata: Metadata, timeoutMs: number | undefined): number | undefined
  /** Opens a unary call and sends its request, in one frame if it is small and the server allows that. */
  call(path: string, metadata: Metadata, timeoutMs: number | undefined, message: Uint8Array): number | undefined
  /**
   * Sends a request message, which must not be modified afterwards. On false, wait for `onWritable` before sending
   * more. `isLast` half-closes the call in the same frame.
   */
  sendMessage(id: number, message: Uint8Array, isLast?: boolean): boolean
  /** Half-closes the call. The server may keep sending. */
  halfClose(id: number): void
  /** Ends the call with RST_STREAM(CANCEL). `onEnd` is not called. */
  cancel(id: number): void
  /** Sends a PING. `onPong` is called from `receive` when the server answers. */
  ping(onPong: () => void): void
  /** The socket has closed. Calls `onEnd` for every open call. */
  closed(reason: Failure | undefined): void
}
