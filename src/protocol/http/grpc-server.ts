/**
 * gRPC's server side over one HTTP/2 connection. The contract is in grpc-types.ts, and grpc-responses.ts sends the
 * answers.
 */
import { utf8, type Failure } from '../../platform/base/index.ts'
import type { ResponseContext } from './grpc-responses.ts'
import {
  abortHttp,
  beginHttp,
  beginMessage,
  cancelled,
  continueHttp,
  endHttp,
  finish,
  abortCall,
  respond,
  respondHttp,
  sendParts,
  ServerCall,
  writeHttp,
  writeMessage,
} from './grpc-responses.ts'
import { http2LimitsOf, reassemblyBudgetOf } from './grpc-limits.ts'
import { MessageReader } from './grpc-message.ts'
import { readRequest, type RequestKind } from './grpc-request.ts'
import type { GrpcLimits, GrpcServerConnection, GrpcServerHandlers, GrpcStatus, HttpReply } from './grpc-types.ts'
import { GRPC_STATUS } from './grpc-types.ts'
import type { HeaderBlock } from './hpack.ts'
import type { RequestHead } from './http2-headers.ts'
import type { Stream } from './http2-stream.ts'
import { Http2Connection, type Http2Handlers } from './http2.ts'
import { SequencedMetadata } from './unary-frames.ts'

const TOO_LARGE: HttpReply = {
  status: 431,
  contentType: 'text/plain',
  body: utf8('the header list is too large\n'),
}

export function createGrpcServer(limits: GrpcLimits, handlers: GrpcServerHandlers): GrpcServerConnection {
  const waitingForPong: (() => void)[] = []
  const connection = new Http2Connection(
    'server',
    http2LimitsOf(limits),
    createHttp2Handlers(
      limits,
      handlers,
      () => answering,
      () => waitingForPong.shift()?.(),
    ),
  )
  const answering: ResponseContext = { connection, limits, handlers }
  return new GrpcServer(answering, waitingForPong)
}

/** The server side of a gRPC connection. A class, because V8 is slow with object literals that have accessors. */
class GrpcServer implements GrpcServerConnection {
  readonly #answering: ResponseContext
  readonly #connection: Http2Connection
  readonly #waitingForPong: (() => void)[]

  constructor(answering: ResponseContext, waitingForPong: (() => void)[]) {
    this.#answering = answering
    this.#connection = answering.connection
    this.#waitingForPong = waitingForPong
  }

  receive(bytes: Uint8Array, nowMs: number): void {
    this.#connection.receive(bytes, nowMs)
  }

  takeOutput(): Uint8Array | undefined {
    return this.#connection.takeOutput()
  }

  sendMessage(id: number, message: Uint8Array): boolean {
    return sendParts(this.#answering, id, [message])
  }

  sendParts(id: number, parts: readonly Uint8Array[]): boolean {
    return sendParts(this.#answering, id, parts)
  }

  respond(id: number, parts: readonly Uint8Array[]): void {
    respond(this.#answering, id, parts)
  }

  beginMessage(id: number, sizeBytes: number): void {
    beginMessage(this.#answering, id, sizeBytes)
  }

  writeMessage(id: number, parts: readonly Uint8Array[]): boolean {
    return writeMessage(this.#answering, id, parts)
  }

  finish(id: number, status: GrpcStatus): void {
    finish(this.#answering, id, status)
  }

  respondHttp(id: number, reply: HttpReply): void {
    respondHttp(this.#answering, id, reply)
  }

  continueHttp(id: number): void {
    continueHttp(this.#answering, id)
  }

  beginHttp(id: number, head: Omit<HttpReply, 'body'>): void {
    beginHttp(this.#answering, id, head)
  }

  writeHttp(id: number, bytes: Uint8Array): boolean {
    return writeHttp(this.#answering, id, bytes)
  }

  endHttp(id: number): void {
    endHttp(this.#answering, id)
  }

  abortHttp(id: number): void {
    abortHttp(this.#answering, id)
  }

  hold(): void {
    this.#connection.sender.hold()
  }

  release(): void {
    this.#connection.sender.release()
  }

  pause(id: number): void {
    const stream = this.#connection.streams.get(id)
    if (stream !== undefined) this.#connection.pause(stream)
  }

  resume(id: number): void {
    const stream = this.#connection.streams.get(id)
    if (stream !== undefined) this.#connection.resume(stream)
  }

  ping(onAlive: () => void): void {
    this.#waitingForPong.push(onAlive)
    this.#connection.ping()
  }

  drain(): void {
    this.#connection.drain()
  }

  get queuedBytes(): number {
    return this.#connection.sender.queuedBytes
  }

  get queuedResponseBytes(): number {
    return this.#connection.sender.queuedWholeBytes
  }

  get isDrained(): boolean {
    return this.#connection.isDrained
  }

  get openCalls(): number {
    return this.#connection.streams.size
  }

  get failed(): Failure | undefined {
    return this.#connection.failed
  }

  closed(): void {
    const { streams } = this.#connection
    const open = [...streams.values()]
    streams.clear()
    for (const stream of open) {
      const call = stream.state as ServerCall | undefined
      if (call !== undefined) cancelled(this.#answering, call)
    }
  }
}

/** Turns the events of an HTTP/2 connection into those of gRPC calls. */
function createHttp2Handlers(
  limits: GrpcLimits,
  handlers: GrpcServerHandlers,
  answering: () => ResponseContext,
  onPong: () => void,
): Http2Handlers {
  const partial = reassemblyBudgetOf(limits)

  const openCall = (stream: Stream, request: RequestKind): ServerCall => {
    const call = new ServerCall(stream.id, request, new MessageReader(limits.maxMessageBytes, partial))
    stream.state = call
    return call
  }

  const respondToHttp = (call: ServerCall): void => {
    if (call.exchange !== undefined) return call.exchange.onBodyEnd()
    const { answer } = call
    call.answer = undefined
    return answer?.()
  }

  /**
   * Discards the body of a non-gRPC request. Some clients treat an early response as a failure, so respond only when
   * the body ends, or after half a flow-control window of it.
   */
  const ignoreBody = (call: ServerCall, sizeBytes: number): void => {
    call.ignoredBytes += sizeBytes
    if (call.ignoredBytes >= limits.callWindowBytes / 2) respondToHttp(call)
  }

  /** Handles the client's half-close, at which its last gRPC message must be complete. */
  const halfClose = (call: ServerCall): void => {
    if (call.isOver) return
    if (call.kind !== 'call') return respondToHttp(call)
    if (call.reader.isWhole) return handlers.onHalfClose(call.id)
    const message = 'grpc: the body ends in the middle of a message'
    abortCall(answering(), call, { code: GRPC_STATUS.internal, message })
  }

  return {
    onHead(stream: Stream, block: HeaderBlock, ends: boolean) {
      const request = (block.grpcMemo ??= readRequest(block.headMemo as RequestHead, block.headers)) as RequestKind
      const call = openCall(stream, request)
      if (request.kind === 'refused') return finish(answering(), stream.id, request.status, request.fields)
      if (request.kind === 'http') {
        call.exchange = handlers.takeHttp?.(Object.assign({ id: stream.id }, request.request))
        if (call.exchange !== undefined) return ends ? respondToHttp(call) : undefined
      }
      if (request.kind !== 'call') {
        call.answer = () => {
          if (request.kind === 'http') handlers.onHttp(Object.assign({ id: stream.id }, request.request))
          else respondHttp(answering(), stream.id, request.reply)
        }
        return ends ? respondToHttp(call) : answering().connection.pause(stream)
      }
      const { timeoutMs = request.timeoutMs, sequence = 0 } = stream.callFields ?? {}
      const metadata = sequence === 0 ? request.metadata : new SequencedMetadata(request.metadata, sequence)
      handlers.onCall({ id: stream.id, path: request.path, metadata, timeoutMs })
      if (ends) halfClose(call)
    },
    onTrailers: (stream) => halfClose(stream.state as ServerCall),
    onData(stream, bytes, start, end, ends) {
      const call = stream.state as ServerCall
      if (call.isOver) return
      if (call.exchange !== undefined) {
        if (end > start) call.exchange.onBody(bytes.subarray(start, end))
        return ends && !call.isOver ? respondToHttp(call) : undefined
      }
      if (call.kind !== 'call') return ends ? respondToHttp(call) : ignoreBody(call, end - start)
      const problem = call.reader.push(bytes, start, end, (message) => {
        handlers.onMessage(call.id, message)
        return !call.isOver
      })
      if (problem !== undefined) abortCall(answering(), call, problem)
      else if (ends) halfClose(call)
    },
    onHeadTooLarge(stream) {
      const call = stream.state as ServerCall | undefined
      if (call === undefined) {
        openCall(stream, { kind: 'http', request: { method: '', path: '', fields: new Map() } })
        respondHttp(answering(), stream.id, TOO_LARGE)
      } else if (!call.isOver)
        abortCall(answering(), call, {
          code: GRPC_STATUS.resourceExhausted,
          message: 'grpc: the trailers are too large',
        })
    },
    onReset(stream) {
      const call = stream.state as ServerCall | undefined
      if (call !== undefined) cancelled(answering(), call)
    },
    onDrained(stream) {
      const call = stream.state as ServerCall
      if (call.isOver) return
      if (call.exchange === undefined) handlers.onWritable(stream.id)
      else call.exchange.onWritable()
    },
    onGoaway() {},
    onPong,
  }
}
