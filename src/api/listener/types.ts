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

/** What a service knows of a call and its client. */
interface CallContext {
  readonly metadata: Metadata
  /** The common name of the client certificate, if the listener requires one. */
  readonly commonName?: string | undefined
  /** Monotonic deadline, or Infinity. Calls that arrive expired never reach a service. */
  readonly deadlineMs: number
  /** True once the client is gone or the deadline has passed; the work may be abandoned. */
  readonly cancelled: boolean
}

/** A unary call in progress. Only the first `respond` or `fail` counts. At the deadline the listener fails it. */
export interface Call extends CallContext {
  /** An identity shared by all calls of one connection. */
  readonly client: object
  /** Answers with a message, whose parts are joined. */
  respond(parts: readonly Uint8Array[]): void
  fail(status: GrpcStatus): void
  /**
   * Whether the client has read enough for a large response to be built. If not, `callback` runs once it has or is
   * gone; then ask again.
   */
  hasRoom(callback: () => void): boolean
}

/**
 * Decodes the message, acts, and answers through `call`, now or in a later turn. If it throws, that is a bug in the
 * server.
 */
export type UnaryHandler = (message: Uint8Array, call: Call) => void

/** A bidirectional streaming call, such as a watch. After it completes, all methods are no-ops. */
export interface StreamCall extends CallContext {
  /**
   * Returns false if the client reads too slowly. Send no more until `onWritable` is called. The array must not change
   * afterwards.
   */
  send(message: Uint8Array): boolean
  /** Sends a message in parts, which are copied if it leaves in this turn. */
  sendParts(parts: readonly Uint8Array[]): boolean
  /** Completes the call after any queued messages. */
  finish(status: GrpcStatus): void
  /** Back-pressure: at most one window of messages still comes until `resume` is called. */
  pause(): void
  resume(): void
}

export interface StreamHandlers {
  /** Called for each message of the client. The receiver may keep the array. */
  onMessage(message: Uint8Array): void
  /** The client has half-closed. The call continues until `finish`. */
  onHalfClose(): void
  /** The stream is writable again after `send` returned false. */
  onWritable(): void
  /** Called when the client has gone, or the deadline has passed. Not called after `finish`. */
  onCancel(): void
}

/**
 * Called when the call begins. It must not finish the call before it has returned, but `onMessage` and `onHalfClose`
 * may.
 */
export type StreamHandler = (call: StreamCall) => StreamHandlers

export type HttpResponse = HttpReply

/** Maps a JSON gateway path to a gRPC method. */
export type GatewayRoute = {
  /** The method, `/package.Service/Method`. */
  readonly path: string
  /** Whether the client may send any number of messages. */
  readonly isClientStreaming: boolean
  /** Whether the answer is a stream of messages. */
  readonly isServerStreaming: boolean
  /** gRPC metadata implied by the URL path. */
  readonly metadata?: Metadata
  /** Allow any CORS origin. Safe because the call needs a token, which browsers never add automatically. */
  readonly isForPages?: boolean
  /** Encodes the JSON text of a request. */
  readonly toMessage: (json: string) => Result<Uint8Array>
  readonly toJson: (message: Uint8Array) => Pick<JsonWriter, 'next'>
}

/** The web console, an ordinary client that connects by WebSocket. Its requests always get the Host check. */
export type ConsolePage = {
  /** Answers requests for `/` and for what is below `/console/`. Undefined if nothing is there. */
  readonly answer: (method: string, path: string, fields: HttpRequest['fields']) => HttpResponse | undefined
  /** Why the console may not connect now, if so. Evaluated per request, because auth can be enabled at any time. */
  readonly refusal: () => string | undefined
  /** Member addresses, which are allowed as WebSocket origins. */
  readonly addresses: () => readonly Address[]
  /** Further host names under which members serve the console. */
  readonly names: readonly string[]
}

/** The response writer for one HTTP request. */
export type HttpOutput = {
  reply(reply: HttpReply): void
  /** Sends `100 Continue`, for exchanges that set `asksForBody`. */
  sendContinue(): void
  /** Starts a streamed response. `lengthBytes`, if given, sets Content-Length. */
  begin(head: Omit<HttpReply, 'body'>): void
  /** Returns false if the client reads too slowly. `onWritable` of the exchange follows then. */
  write(bytes: Uint8Array): boolean
  end(): void
  /** Aborts an incomplete response in a way that the client detects. */
  abort(): void
  /** Back-pressure on the body of the request. */
  pause(): void
  resume(): void
  hasRoom(callback: () => void): boolean
}

export type ObjectService = {
  /** Whether the request is signed for S3. */
  readonly isFor: (request: HttpRequest) => boolean
  /**
   * Begins a request and returns the handlers for its body. The answer must not come before this function has returned.
   */
  readonly open: (request: HttpRequest, out: HttpOutput) => HttpExchange
}

/** Everything that the listener serves. */
export type Services = {
  /** The handlers by path, `/package.Service/Method`. */
  readonly unary: ReadonlyMap<string, UnaryHandler>
  readonly streaming?: ReadonlyMap<string, StreamHandler>
  /**
   * Answers plain HTTP, which is version 1.1, or 2 without gRPC. `path` has no query. If it returns undefined, the port
   * answers 404, or 405 to other methods.
   */
  readonly http: (method: string, path: string, query: string) => HttpResponse | undefined
  /** Allowed CORS origins, or `*`. If undefined, no CORS headers are sent. */
  readonly cors?: readonly string[]
  /**
   * Host names of this server and its cluster, without ports. A plaintext loopback listener accepts only these, IP
   * addresses and non-public names.
   */
  readonly hosts?: () => readonly string[]
  /** If set, plain HTTP is served only for these hosts, on any address. */
  readonly hostWhitelist?: readonly string[]
  /**
   * Routes a JSON gateway path: returns its method, `unknown`, or a response that rejects this common name. Returns
   * undefined for paths outside the gateway.
   */
  readonly gateway?: (
    path: string,
    commonName: string | undefined,
  ) => GatewayRoute | HttpResponse | 'unknown' | undefined
  /** The web console, if this listener serves it. */
  readonly console?: ConsolePage | undefined
  /** The S3 API. Consulted first, because a bucket name can collide with any path. */
  readonly objects?: ObjectService
  /** Handles internal plain HTTP/2 requests, which never get CORS headers. Returns undefined for other paths. */
  readonly inner?: ((request: HttpRequest, out: HttpOutput) => HttpExchange | undefined) | undefined
  /** Whether this path is a health probe, which is served without a client certificate even under mTLS. */
  readonly isProbe?: (path: string) => boolean
  /** For a rejected client: the status with which every gRPC call fails. */
  readonly refusal?: () => GrpcStatus
  /** Takes over a peer connection, with the bytes already read from it. */
  readonly peer: ((connection: Connection, firstBytes: Uint8Array) => ConnectionHandlers) | undefined
}

export type PortOptions = {
  readonly listen: Address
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
  /** A client that was silent for this long is sent a PING. The default is 60,000. */
  readonly keepAliveMs?: number
  /**
   * A client that does not answer the PING, does not read, or sends a request too slowly is disconnected after this
   * time. The default is 20,000.
   */
  readonly patienceMs?: number
}

/** Metrics of one gRPC method since the listener started. */
export type MethodStats = {
  /** The path, `/package.Service/Method`. */
  readonly path: string
  readonly type: 'unary' | 'bidi_stream'
  readonly started: number
  /** Completed calls by gRPC status code. */
  readonly handled: ArrayLike<number>
  /** Message counts. */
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
  /** The bytes of answers that clients have not read yet. */
  readonly unreadBytes: number
  readonly receivedBytes: number
  readonly sentBytes: number
  /** The bytes of all gRPC connections, with the framing. */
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
