/**
 * Sends a gRPC server's responses on one HTTP/2 connection: messages, trailers, and plain HTTP for non-gRPC requests.
 * Small responses are written directly into the connection's buffer.
 */
import { concatBytes } from '../../platform/base/index.ts'
import { encodeGrpcMessage, PREFIX_BYTES, prefixOf, type MessageReader } from './grpc-message.ts'
import type { RequestKind } from './grpc-request.ts'
import type { GrpcLimits, GrpcServerHandlers, GrpcStatus, HttpExchange, HttpReply } from './grpc-types.ts'
import { GRPC_STATUS } from './grpc-types.ts'
import { encodeHeaders } from './hpack-encode.ts'
import type { Header } from './hpack.ts'
import { ERROR, FRAME } from './http2-constants.ts'
import { isBodiless } from './http-status.ts'
import type { Stream } from './http2-stream.ts'
import type { Http2Connection } from './http2.ts'

const GRPC_HEAD: readonly Header[] = [
  [':status', '200'],
  ['content-type', 'application/grpc'],
]
/** The parts of a larger unary response are queued as they are, which costs a few short frames and saves a copy. */
const MAX_JOINED_BYTES = 65_536
const CONTINUE: Uint8Array = encodeHeaders([[':status', '100']])
const ENCODED_HEAD: Uint8Array = encodeHeaders(GRPC_HEAD)
const OK_TRAILERS: Uint8Array = encodeHeaders([['grpc-status', '0']])

/** The state of one request, from its headers until its stream closes. */
export class ServerCall {
  readonly id: number
  readonly kind: RequestKind['kind']
  readonly isHead: boolean
  readonly reader: MessageReader
  headSent = false
  /** Bytes that `beginMessage` has announced and `writeMessage` has not supplied yet. */
  owedBytes = 0
  /** Sends the plain HTTP response, which is deferred until the request ends. */
  answer: (() => void) | undefined = undefined
  /** Reads the body of a plain HTTP request, if a service has accepted the request. */
  exchange: HttpExchange | undefined = undefined
  ignoredBytes = 0
  /** The response is complete or the call was cancelled. Further input is ignored. */
  isOver = false

  constructor(id: number, request: RequestKind, reader: MessageReader) {
    this.id = id
    this.kind = request.kind
    this.isHead = request.kind === 'http' && request.request.method === 'HEAD'
    this.reader = reader
  }
}

/** The HTTP/2 connection, limits and handlers that a gRPC server needs to send responses. */
export type ResponseContext = {
  readonly connection: Http2Connection
  readonly limits: GrpcLimits
  readonly handlers: GrpcServerHandlers
}

/** Looks up a call and its stream by id. Undefined if the call has completed or was cancelled. */
function openCall({ connection }: ResponseContext, id: number): { stream: Stream; call: ServerCall } | undefined {
  const stream = connection.streams.get(id)
  const call = stream?.state as ServerCall | undefined
  return stream === undefined || call === undefined || call.isOver ? undefined : { stream, call }
}

function end({ connection }: ResponseContext, stream: Stream, call: ServerCall): void {
  call.isOver = true
  call.reader.release()
  connection.abandon(stream)
}

function sendHead({ connection }: ResponseContext, stream: Stream, call: ServerCall): void {
  if (call.headSent) return
  call.headSent = true
  connection.sender.headers(stream, ENCODED_HEAD, false)
}

/** Completes a gRPC call with `status`. `fields` are added to the trailers. */
export function finish(on: ResponseContext, id: number, status: GrpcStatus, fields: readonly Header[] = []): void {
  const open = openCall(on, id)
  if (open === undefined) return
  const { stream, call } = open
  const { sender } = on.connection
  // The client cannot use a partial message, and if it has stalled, the trailers would wait behind the queued bytes.
  if (call.owedBytes > 0) sender.discard(stream)
  const trailers: Header[] = [['grpc-status', String(status.code)], ...fields]
  if (status.message !== '') trailers.push(['grpc-message', encodeGrpcMessage(status.message)])
  for (const [name, value] of status.metadata ?? []) trailers.push([name, value])
  if (call.headSent) sender.end(stream, encodeHeaders(trailers))
  else {
    call.headSent = true
    sender.headers(stream, encodeHeaders([...GRPC_HEAD, ...trailers]), true)
  }
  end(on, stream, call)
}

/** Fails a call whose client violated the protocol or stopped reading, and calls `onCancel`. */
export function abortCall(on: ResponseContext, call: ServerCall, status: GrpcStatus): void {
  finish(on, call.id, status)
  on.handlers.onCancel(call.id)
}

/** Handles a call that the client cancelled or whose connection closed. */
export function cancelled({ handlers }: ResponseContext, call: ServerCall): void {
  call.reader.release()
  if (call.isOver) return
  call.isOver = true
  if (call.kind === 'call') handlers.onCancel(call.id)
  else call.exchange?.onCancel()
}

/** Fails the call and returns true if this message would push the unread output over `maxOutputBytes`. */
function isOverfull(on: ResponseContext, stream: Stream, sizeBytes: number): boolean {
  const { sender } = on.connection
  if (sender.queuedBytes === 0 || sender.queuedBytes + sizeBytes <= on.limits.maxOutputBytes) return false
  sender.discard(stream)
  abortCall(on, stream.state as ServerCall, {
    code: GRPC_STATUS.resourceExhausted,
    message: 'grpc: the client does not read what it has been sent',
  })
  return true
}

/** Writes a gRPC message straight to the connection's buffer if flow control allows it. Returns whether it did. */
function writeAtOnce(
  { connection: { sender } }: ResponseContext,
  stream: Stream,
  parts: readonly Uint8Array[],
): boolean {
  const length = lengthOf(parts)
  if (!sender.maySend(stream, PREFIX_BYTES + length)) return false
  const output = sender.beginData(stream, PREFIX_BYTES + length)
  output.u8(0)
  output.u32(length)
  for (const part of parts) output.raw(part)
  return true
}

/** Writes a whole response as a REPLY frame, if the client expects one and flow control allows it. */
function writeReply(on: ResponseContext, stream: Stream, call: ServerCall, parts: readonly Uint8Array[]): boolean {
  const { sender } = on.connection
  const length = lengthOf(parts)
  if (stream.callFields === undefined || call.headSent || !sender.maySend(stream, PREFIX_BYTES + length)) return false
  const output = sender.beginUnary(stream, FRAME.reply, 0, PREFIX_BYTES + length)
  output.u8(0)
  output.u32(length)
  for (const part of parts) output.raw(part)
  sender.ended(stream)
  return true
}

/** Sends one message, given in parts. Returns false if flow control queued it. */
export function sendParts(on: ResponseContext, id: number, parts: readonly Uint8Array[]): boolean {
  const open = openCall(on, id)
  if (open === undefined) return true
  const { stream, call } = open
  sendHead(on, stream, call)
  if (writeAtOnce(on, stream, parts) || isOverfull(on, stream, PREFIX_BYTES + lengthOf(parts))) return true
  return on.connection.sender.data(stream, framed(parts))
}

export function beginMessage(on: ResponseContext, id: number, sizeBytes: number): void {
  const open = openCall(on, id)
  if (open === undefined) return
  sendHead(on, open.stream, open.call)
  open.call.owedBytes = sizeBytes
  on.connection.sender.data(open.stream, prefixOf(sizeBytes))
}

export function writeMessage(on: ResponseContext, id: number, parts: readonly Uint8Array[]): boolean {
  const open = openCall(on, id)
  const sizeBytes = lengthOf(parts)
  if (open === undefined || isOverfull(on, open.stream, sizeBytes)) return true
  open.call.owedBytes -= sizeBytes
  let hasRoom = true
  for (const part of parts) hasRoom = on.connection.sender.data(open.stream, part)
  return hasRoom
}

/** Sends a unary response and completes the call. */
export function respond(on: ResponseContext, id: number, parts: readonly Uint8Array[]): void {
  const open = openCall(on, id)
  if (open === undefined) return
  const { stream, call } = open
  const { sender } = on.connection
  if (writeReply(on, stream, call, parts)) return end(on, stream, call)
  sendHead(on, stream, call)
  if (writeAtOnce(on, stream, parts)) sender.headers(stream, OK_TRAILERS, true)
  else if (isOverfull(on, stream, PREFIX_BYTES + lengthOf(parts))) return
  else {
    if (lengthOf(parts) <= MAX_JOINED_BYTES) sender.data(stream, framed(parts))
    else for (const part of [prefixOf(lengthOf(parts)), ...parts]) sender.data(stream, part)
    sender.end(stream, OK_TRAILERS)
  }
  end(on, stream, call)
}

export function respondHttp(on: ResponseContext, id: number, reply: HttpReply): void {
  const open = openCall(on, id)
  if (open === undefined) return
  const { stream, call } = open
  const { sender } = on.connection
  const head = httpHead(reply, isBodiless(reply.status) ? undefined : (reply.lengthBytes ?? reply.body.length))
  const hasBody = reply.body.length > 0 && !call.isHead
  sender.headers(stream, encodeHeaders(head), !hasBody)
  if (hasBody) sender.data(stream, reply.body, true)
  end(on, stream, call)
  if (sender.queuedBytes > on.limits.maxOutputBytes) on.connection.cancel(stream, ERROR.enhanceYourCalm)
}

function httpHead(reply: Omit<HttpReply, 'body'>, length?: number): readonly Header[] {
  const head: Header[] = [[':status', String(reply.status)]]
  if (reply.contentType !== '') head.push(['content-type', reply.contentType])
  if (length !== undefined) head.push(['content-length', String(length)])
  if (reply.allow !== undefined) head.push(['allow', reply.allow])
  for (const [name, value] of reply.fields ?? []) head.push([name, value])
  return head
}

export function continueHttp(on: ResponseContext, id: number): void {
  const open = openCall(on, id)
  if (open !== undefined) on.connection.sender.headers(open.stream, CONTINUE, false)
}

export function beginHttp(on: ResponseContext, id: number, reply: Omit<HttpReply, 'body'>): void {
  const open = openCall(on, id)
  if (open !== undefined)
    on.connection.sender.headers(open.stream, encodeHeaders(httpHead(reply, reply.lengthBytes)), false)
}

/** Writes response body bytes. Resets the stream if too much output is unread. */
export function writeHttp(on: ResponseContext, id: number, bytes: Uint8Array): boolean {
  const open = openCall(on, id)
  if (open === undefined) return true
  const { stream, call } = open
  const { sender } = on.connection
  if (sender.queuedBytes === 0 || sender.queuedBytes + bytes.length <= on.limits.maxOutputBytes)
    return sender.data(stream, bytes)
  on.connection.cancel(stream, ERROR.enhanceYourCalm)
  cancelled(on, call)
  return true
}

export function endHttp(on: ResponseContext, id: number): void {
  const open = openCall(on, id)
  if (open === undefined) return
  on.connection.sender.end(open.stream, null)
  end(on, open.stream, open.call)
}

export function abortHttp(on: ResponseContext, id: number): void {
  const open = openCall(on, id)
  if (open === undefined) return
  open.call.isOver = true
  on.connection.cancel(open.stream, ERROR.internal)
}

function lengthOf(parts: readonly Uint8Array[]): number {
  let length = 0
  for (const part of parts) length += part.length
  return length
}

function framed(parts: readonly Uint8Array[]): Uint8Array {
  return concatBytes([prefixOf(lengthOf(parts)), ...parts])
}
