/** The interface between the listener and the services that handle calls. */
import type { HistogramReader, Result } from '../../platform/base/index.ts'
import type { Address, Connection, ConnectionHandlers, TlsOptions, Validity } from '../../platform/world/index.ts'
import type {
  GrpcLimits,
  GrpcStatus,
  HttpExchange,
  HttpReply,
  HttpRequest,
  Metadata,
} from '../../protocol/http/index.ts'
import type { JsonWriter } from '../../protocol/etcd/index.ts'
import type { CallStatsSample, CallKind } from './call-stats.ts'
import type { ClientOrigin } from './client-origin.ts'

/** The properties of a gRPC call and its client that a handler can read. */
interface CallContext {
  readonly metadata: Metadata
  /** The common name of the client certificate, if the listener requires one. */
  readonly commonName?: string | undefined
  /** Only on the call that the listener hands over, not on one that a handler makes of it. */
  readonly origin?: ClientOrigin
  /** The call's deadline on the monotonic clock, or Infinity. Calls that arrive expired never reach a handler. */
  readonly deadlineMs: number
  /** True once the client is gone or the deadline has passed; the work may be abandoned. */
  readonly cancelled: boolean
}

/** A unary call in progress. Only the first `respond` or `fail` counts. At the deadline the listener fails it. */
export interface Call extends CallContext {
  /** An opaque object that identifies the client connection, shared by all its calls. */
  readonly client: object
  /** Whether the client's certificate is trusted, and valid for a server at this host. */
  isFromServerAt?(host: string): boolean
  /** Sends the response message, given as byte arrays that are concatenated. They must not change afterwards. */
  respond(parts: readonly Uint8Array[]): void
  fail(status: GrpcStatus): void
  /**
   * Whether the client has read enough earlier output for a large response to be built. If not, `callback` runs once it
   * has or is gone; then call `hasRoom` again.
   */
  hasRoom(callback: () => void): boolean
  /**
   * Instead of `respond`, starts a response message of `sizeBytes` that is too large to hold. `fail` still aborts it.
   * `onWritable` is called when backpressure ends, and when the call does. Absent for calls within the process.
   */
  readonly respondInSlices?: ((sizeBytes: number, onWritable: () => void) => SlicedResponse) | undefined
}

export interface SlicedResponse {
  /** Writes further bytes. Each part must consist of whole protobuf fields. Returns false under backpressure. */
  write(parts: readonly Uint8Array[]): boolean
  /** Completes the call, once all bytes are written. */
  end(): void
}

/**
 * Handles a unary gRPC request and responds through `call`, now or in a later turn. A thrown exception is a server bug.
 */
export type UnaryHandler = (message: Uint8Array, call: Call) => void

/** A bidirectional streaming call, such as a watch. After it completes, all methods are no-ops. */
export interface StreamCall extends CallContext {
  /** As in `Call`. Absent for calls within the process. */
  readonly client?: Call['client'] | undefined
  readonly hasRoom?: Call['hasRoom'] | undefined
  /**
   * Sends a message on the stream; its bytes must not change afterwards. Returns false under backpressure: then wait
   * for `onWritable`.
   */
  send(message: Uint8Array): boolean
  /**
   * Like `send`, for a message given as several byte arrays. They are copied if the message is written in this turn.
   */
  sendParts(parts: readonly Uint8Array[]): boolean
  /** Completes the call after any queued messages. */
  finish(status: GrpcStatus): void
  /** Backpressure: until `resume` is called, at most one more HTTP/2 flow-control window of messages arrives. */
  pause(): void
  resume(): void
}

export interface StreamHandlers {
  /** Called for each message from the client. The handler may retain the byte array. */
  onMessage(message: Uint8Array): void
  /** The client has half-closed. The call continues until `finish`. */
  onHalfClose(): void
  /** The stream is writable again after `send` returned false. */
  onWritable(): void
  /** Called when the client has gone, or the deadline has passed. Not called after `finish`. */
  onCancel(): void
}

/**
 * Called when a streaming gRPC call begins. It must not finish the call before returning, but `onMessage` and
 * `onHalfClose` may.
 */
export type StreamHandler = (call: StreamCall) => StreamHandlers

export type HttpResponse = HttpReply

/** Maps a JSON gateway path to a gRPC method. */
export type GatewayRoute = {
  /** The gRPC method's path, `/package.Service/Method`. */
  readonly path: string
  readonly isClientStreaming: boolean
  readonly isServerStreaming: boolean
  /** gRPC metadata implied by the URL path. */
  readonly metadata?: Metadata
  /**
   * Whether the route allows any CORS origin. Safe because its calls need a bearer token, which browsers never add
   * automatically.
   */
  readonly isForPages?: boolean
  /** Converts a JSON request body to its protobuf encoding. */
  readonly toMessage: (json: string) => Result<Uint8Array>
  readonly toJson: (message: Uint8Array) => Pick<JsonWriter, 'next' | 'append'>
}

/** The web console, an ordinary client that connects by WebSocket. Its requests always get the Host check. */
export type ConsolePage = {
  /** Answers HTTP requests for `/` and for paths under `/console/`. Returns undefined if there is no such file. */
  readonly answer: (method: string, path: string, fields: HttpRequest['fields']) => HttpResponse | undefined
  /** Member addresses, which are allowed as WebSocket origins. */
  readonly addresses: () => readonly Address[]
  /** Further host names under which members serve the console. */
  readonly names: readonly string[]
}

/** The response writer for one HTTP request. */
export type HttpOutput = {
  reply(reply: HttpReply): void
  /** Sends `100 Continue`. Needed only by request handlers that set `expectsContinue`. */
  sendContinue(): void
  /** Starts a streamed response. `lengthBytes`, if given, sets Content-Length. */
  begin(head: Omit<HttpReply, 'body'>): void
  /**
   * Writes a chunk of the response body. Returns false under backpressure: then wait for the request handler's
   * `onWritable`.
   */
  write(bytes: Uint8Array): boolean
  end(): void
  /** Aborts an incomplete response in a way that the client detects. */
  abort(): void
  /** Backpressure: pauses reading the request body until `resume`. */
  pause(): void
  resume(): void
  hasRoom(callback: () => void): boolean
}

export type ObjectService = {
  /** Whether the request is signed for S3. */
  readonly isFor: (request: HttpRequest) => boolean
  /** Starts an S3 request and returns the handlers for its body. It must not respond before returning. */
  readonly open: (request: HttpRequest, out: HttpOutput) => HttpExchange
  /** S3 requests without a signature in their headers or URL. The server's own routes win over them. */
  readonly unsigned?: UnsignedObjectService
}

export type UnsignedObjectService = {
  /** Whether the request is a form upload, or a CORS preflight for a form or an anonymous read. */
  readonly isFor: (request: HttpRequest) => boolean
  readonly open: (request: HttpRequest, out: HttpOutput) => HttpExchange
  /** Whether the host is a bucket name followed by one of the cluster's host names. */
  readonly isBucketHost: (host: string | undefined) => boolean
  /**
   * Starts an anonymous GET or HEAD, which responds with `notFound` unless the object is public. Returns undefined if
   * the request is not for the current version of an object.
   */
  readonly read: (request: HttpRequest, out: HttpOutput, notFound: () => HttpReply) => HttpExchange | undefined
}

/** Everything that the listener serves. */
export type Services = {
  /** The unary gRPC handlers by path, `/package.Service/Method`. */
  readonly unary: ReadonlyMap<string, UnaryHandler>
  readonly streaming?: ReadonlyMap<string, StreamHandler>
  /**
   * Answers plain (non-gRPC) HTTP/1.1 and HTTP/2 requests. `path` has no query. If it returns undefined, the listener
   * responds 404 to GET and HEAD, and 405 to other methods.
   */
  readonly http: (method: string, path: string, query: string) => HttpResponse | undefined
  /** Allowed CORS origins, or `*`. If undefined, no CORS headers are sent. */
  readonly cors?: readonly string[]
  /**
   * Host names of this server and its cluster, without ports. A plaintext loopback listener accepts only these, IP
   * addresses and non-public names.
   */
  readonly hosts?: () => readonly string[]
  /**
   * etcd's `--host-whitelist`: if set, plain HTTP is served only for these Host values, whatever the listen address.
   */
  readonly hostWhitelist?: readonly string[]
  /**
   * Routes a JSON gateway path: returns its gRPC method, `unknown`, or an HTTP error if the client certificate has a
   * common name that is not allowed. Returns undefined for paths outside the gateway.
   */
  readonly gateway?: (
    path: string,
    commonName: string | undefined,
  ) => GatewayRoute | HttpResponse | 'unknown' | undefined
  /** The web console, if this listener serves it. */
  readonly console?: ConsolePage | undefined
  /** The S3 API. Signed requests go to it first, because a bucket name can collide with any path. */
  readonly objects?: ObjectService
  /** Handles internal plain HTTP/2 requests, which never get CORS headers. Returns undefined for other paths. */
  readonly inner?: ((request: HttpRequest, out: HttpOutput) => HttpExchange | undefined) | undefined
  /** Whether `http` or `inner` serves this path, so that it cannot name an object in an unsigned request. */
  readonly isOwnPath?: (path: string) => boolean
  /** Whether this path is a health probe, which is served without a client certificate even under mTLS. */
  readonly isProbe?: (path: string) => boolean
  /** Set only for a client whose certificate was rejected: returns the status with which all its gRPC calls fail. */
  readonly refusal?: () => GrpcStatus
  /** Takes over a peer connection, with the bytes already read from it. */
  readonly peer: ((connection: Connection, firstBytes: Uint8Array) => ConnectionHandlers) | undefined
}

export type PortOptions = {
  readonly listen: Address
  /** Further addresses, which share the limits and statistics of `listen`. */
  readonly alsoListen?: readonly Address[]
  readonly tls: TlsOptions | undefined
  /** If true, the common name of a client's certificate is not passed on as its user. */
  readonly ignoresCommonNames?: boolean
  readonly grpc: GrpcLimits
  /** Maximum client connections. As many again may await protocol detection. Peer connections do not count. */
  readonly maxConnections: number
  /** Maximum unread response bytes across all clients. Above it, the longest-stalled client is disconnected. */
  readonly maxUnreadBytes: number
  /** Timeout for detecting a new connection's protocol. */
  readonly recogniseTimeoutMs: number
  /** Idle time after which a client is sent an HTTP/2 PING. The default is 60,000 ms. */
  readonly keepAliveMs?: number
  /**
   * A client that does not answer the PING, does not read, or sends a request too slowly is disconnected after this
   * time. The default is 20,000.
   */
  readonly timeoutMs?: number
}

/** Metrics of one gRPC method since the listener started. */
export type MethodStats = {
  /** The gRPC method's path, `/package.Service/Method`. */
  readonly path: string
  readonly type: 'unary' | 'bidi_stream'
  readonly started: number
  /** Completed calls by gRPC status code. */
  readonly handled: ArrayLike<number>
  /** Numbers of gRPC messages received and sent. */
  readonly received: number
  readonly sent: number
  /** Latency of unary calls. */
  readonly seconds: HistogramReader
}

export type PortStats = {
  readonly connections: number
  readonly accepted: number
  readonly refused: number
  readonly openCalls: number
  readonly calls: number
  /** Total response bytes that clients have not read yet. */
  readonly unreadBytes: number
  readonly receivedBytes: number
  readonly sentBytes: number
  /** Bytes received and sent on all gRPC connections, including HTTP/2 framing. */
  readonly grpcReceivedBytes: number
  readonly grpcSentBytes: number
  readonly methods: readonly MethodStats[]
  /** Validity periods of the certificates used for new connections. */
  readonly validities: readonly Validity[]
}

export interface Port {
  readonly address: Address
  stats(): PortStats
  /** Returns and resets the read and write statistics. For a single consumer. */
  takeWork(): Readonly<Record<CallKind, CallStatsSample>>
  /**
   * Stops accepting connections and tells clients to leave (GOAWAY). Calls `done` when all calls are answered, or after
   * `graceMs`.
   */
  drain(graceMs: number, done: () => void): void
  /** Closes all connections immediately. */
  close(done: () => void): void
}
