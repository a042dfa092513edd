/** The interface between the port and the services that answer calls. */
import type { HistogramReader, Result } from '../base/index.ts'
import type { Address, Connection, ConnectionHandlers, TlsOptions, Validity } from '../world/index.ts'
import type { GrpcLimits, GrpcStatus, HttpExchange, HttpReply, HttpRequest, Metadata } from '../http/index.ts'
import type { JsonWriter } from '../messages/index.ts'
import type { WorkDone, WorkKind } from './client-work.ts'

/** What a service knows of a call and its client. */
interface CallContext {
  readonly metadata: Metadata
  /** The common name in the client's certificate, if the port demands certificates. */
  readonly commonName?: string | undefined
  /**
   * A time of the monotonic clock, or Infinity if the client has set no deadline. Calls that come after their deadline
   * never reach a service.
   */
  readonly deadlineMs: number
  /** True if the client has gone or the deadline has passed. The work for this call may be dropped then. */
  readonly cancelled: boolean
}

/**
 * One unary call in progress. Call `respond` or `fail` once. Further calls of them are ignored. At the deadline the
 * port answers the call itself, and `respond` does nothing after that.
 */
export interface Call extends CallContext {
  /** An object that all calls of one connection share. */
  readonly client: object
  /** Answers with a message, whose parts are joined. */
  respond(parts: readonly Uint8Array[]): void
  fail(status: GrpcStatus): void
  /**
   * Whether the client has read most of its earlier answers, so that a large one can be made. If not, `callback` is
   * called when it has, or when it is gone. Ask again then.
   */
  hasRoom(callback: () => void): boolean
}

/**
 * Decodes the message, acts, and answers through `call`, now or in a later turn. If it throws, that is a bug in the
 * server.
 */
export type UnaryHandler = (message: Uint8Array, call: Call) => void

/** One call with any number of messages in both directions, such as a watch. After its end everything is ignored. */
export interface StreamCall extends CallContext {
  /**
   * Returns false if the client reads too slowly. Send no more until `onWritable` is called. The array must not change
   * afterwards.
   */
  send(message: Uint8Array): boolean
  /** Sends a message in parts, which are copied if it leaves in this turn. */
  sendParts(parts: readonly Uint8Array[]): boolean
  /** Ends the call after the messages that wait. */
  finish(status: GrpcStatus): void
  /** Back-pressure: at most one window of messages still comes until `resume` is called. */
  pause(): void
  resume(): void
}

export interface StreamHandlers {
  /** Called for each message of the client. The receiver may keep the array. */
  onMessage(message: Uint8Array): void
  /** Called when the client sends no more messages. The call goes on until `finish`. */
  onHalfClose(): void
  /** Called when there is room again after a `send` that returned false. */
  onWritable(): void
  /** Called when the client has gone, or the deadline has passed. Not called after `finish`. */
  onCancel(): void
}

/**
 * Called when the call begins. It must not finish the call before it has returned, but `onMessage` and `onHalfClose`
 * may.
 */
export type StreamHandler = (call: StreamCall) => StreamHandlers

export type HttpAnswer = HttpReply

/** The gRPC call that a path of the JSON gateway stands for. */
export type GatewayRoute = {
  /** The method, `/package.Service/Method`. */
  readonly path: string
  /** Whether the client may send any number of messages. */
  readonly takesMany: boolean
  /** Whether the answer is a stream of messages. */
  readonly answersMany: boolean
  /** What the path says beside the call. */
  readonly metadata?: Metadata
  /**
   * Pages of every origin may make the call, because it does nothing without a token, which no browser adds by itself.
   */
  readonly isForPages?: boolean
  /** Encodes the JSON text of a request. */
  readonly toMessage: (json: string) => Result<Uint8Array>
  readonly toJson: (message: Uint8Array) => Pick<JsonWriter, 'next'>
}

/**
 * A page for people that uses this server over a WebSocket, as any other client does. Its requests must name a host of
 * this server, whatever address the server listens at.
 */
export type ConsolePage = {
  /** Answers requests for `/` and for what is below `/console/`. Undefined if nothing is there. */
  readonly answer: (method: string, path: string, fields: HttpRequest['fields']) => HttpAnswer | undefined
  /**
   * Says why no page may connect now, as a sentence. It is asked each time, because users can be turned on at any time.
   */
  readonly refusal: () => string | undefined
  /** The addresses of the members, whose pages may connect here. */
  readonly addresses: () => readonly Address[]
  /** Further names under which members serve their pages. */
  readonly names: readonly string[]
}

/** A service writes the answer to one request here. */
export type HttpOutput = {
  reply(reply: HttpReply): void
  /** Tells a client that waits with its body to send it, if the exchange `asksForBody`. */
  askForBody(): void
  /** Begins an answer whose body comes in pieces. It has `lengthBytes`, or any length if that is left out. */
  begin(head: Omit<HttpReply, 'body'>): void
  /** Returns false if the client reads too slowly. `onWritable` of the exchange follows then. */
  write(bytes: Uint8Array): boolean
  end(): void
  /** Ends an answer that cannot be completed, so that the client notices. */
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

/** Everything that the port serves. */
export type Services = {
  /** The handlers by path, `/package.Service/Method`. */
  readonly unary: ReadonlyMap<string, UnaryHandler>
  readonly streaming?: ReadonlyMap<string, StreamHandler>
  /**
   * Answers plain HTTP, which is version 1.1, or 2 without gRPC. `path` has no query. If it returns undefined, the port
   * answers 404, or 405 to other methods.
   */
  readonly http: (method: string, path: string, query: string) => HttpAnswer | undefined
  /**
   * The origins whose pages may read answers to plain HTTP in a browser, or `*` for all. If it is undefined, nothing is
   * said about that.
   */
  readonly cors?: readonly string[]
  /**
   * Returns the hosts by which this server and its cluster are known, without ports. On a loopback address without TLS,
   * plain HTTP is answered for these only, and for addresses and names that no web page can have.
   */
  readonly hosts?: () => readonly string[]
  /** If it is given, plain HTTP is answered for these hosts only, on any address. */
  readonly hostWhitelist?: readonly string[]
  /**
   * Returns the call that a path of the JSON gateway stands for, `unknown` if there is none, or an answer that refuses
   * a client with this common name. Returns undefined for all other paths.
   */
  readonly gateway?: (path: string, commonName: string | undefined) => GatewayRoute | HttpAnswer | 'unknown' | undefined
  /** The console. It is left out if this port has none. */
  readonly console?: ConsolePage | undefined
  /** S3's API, which is asked before everything else, because buckets may have any name. */
  readonly objects?: ObjectService
  /**
   * Answers plain requests of HTTP/2 that no web page of another origin may read, whatever `cors` says. Undefined if
   * the path is for another service.
   */
  readonly inner?: ((request: HttpRequest, out: HttpOutput) => HttpExchange | undefined) | undefined
  /** Whether this path is for probes. They are answered without a certificate even if clients must have one. */
  readonly isProbe?: (path: string) => boolean
  /** The status with which every gRPC call of a refused client is answered. */
  readonly refusal?: () => GrpcStatus
  /** Takes over a connection that begins like a member's, with the bytes that were read from it. */
  readonly peer: ((connection: Connection, firstBytes: Uint8Array) => ConnectionHandlers) | undefined
}

export type PortOptions = {
  readonly listen: Address
  readonly tls: TlsOptions | undefined
  /** If true, the common name of a client's certificate is not passed on as its user. */
  readonly ignoresCommonNames?: boolean
  readonly grpc: GrpcLimits
  /**
   * The most connections of clients. As many again may be waiting to be recognised. Members' connections do not count.
   */
  readonly maxConnections: number
  /**
   * The most bytes that all clients together may leave unread. If there are more, the client that has read nothing for
   * the longest time is disconnected.
   */
  readonly maxUnreadBytes: number
  /** If a connection has not shown its protocol after this time, it is ended. */
  readonly recogniseTimeoutMs: number
  /** A client that was silent for this long is sent a PING. The default is 60,000. */
  readonly keepAliveMs?: number
  /**
   * A client that does not answer the PING, does not read, or sends a request too slowly is disconnected after this
   * time. The default is 20,000.
   */
  readonly patienceMs?: number
}

/** The counters of one gRPC method since the port was opened. */
export type MethodStats = {
  /** The path, `/package.Service/Method`. */
  readonly path: string
  readonly type: 'unary' | 'bidi_stream'
  readonly started: number
  /** The number of calls that have ended, by gRPC status code. */
  readonly handled: ArrayLike<number>
  /** The number of messages. */
  readonly received: number
  readonly sent: number
  /** The time from the arrival of a unary call to its end. */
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
  /** How long the certificates are valid that new connections get. */
  readonly validities: readonly Validity[]
}

export interface Port {
  readonly address: Address
  stats(): PortStats
  /** Returns what clients have waited for since the last call of this function. Only one caller may use it. */
  takeWork(): Readonly<Record<WorkKind, WorkDone>>
  /**
   * Stops accepting connections and tells clients to leave (GOAWAY). Calls `done` when all calls are answered, or after
   * `graceMs`.
   */
  drain(graceMs: number, done: () => void): void
  /** Ends every connection now. */
  close(done: () => void): void
}
