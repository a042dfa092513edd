/** gRPC's client side over one HTTP/2 connection. The contract is in grpc-types.ts. */
import { concatBytes, EMPTY, memoizeRecent } from '../../platform/base/index.ts'
import { http2LimitsOf, reassemblyBudgetOf } from './grpc-limits.ts'
import { prefixedStart, formatTimeout, MessageReader, PREFIX_BYTES } from './grpc-message.ts'
import { isGrpc } from './grpc-request.ts'
import { foreignStatus, readStatus, resetStatus } from './grpc-status.ts'
import type { GrpcClientConnection, GrpcClientHandlers, GrpcLimits, GrpcStatus, Metadata } from './grpc-types.ts'
import { GRPC_STATUS } from './grpc-types.ts'
import { encodeHeaders } from './hpack-encode.ts'
import type { Header } from './hpack.ts'
import type { Http2Sender } from './http2-sender.ts'
import type { Stream } from './http2-stream.ts'
import { Http2Connection, type Http2Handlers } from './http2.ts'
import { ERROR, FRAME, MAX_FRAME_BYTES } from './http2-constants.ts'
import type { ResponseHead } from './http2-headers.ts'
import { CALL_FIELDS_BYTES, splitCall, writeCallFields, type CallFields } from './unary-frames.ts'

export type Outcome = 'answered' | 'not-processed' | 'unknown'

class ClientCall {
  readonly id: number
  readonly reader: MessageReader
  isOver = false

  constructor(id: number, reader: MessageReader) {
    this.id = id
    this.reader = reader
  }
}

/** Maximum number of cached header blocks, one per path. */
const MAX_CACHED_HEADS = 64
const MAX_CACHED_TIMEOUTS = 16

export function createGrpcClient(
  limits: GrpcLimits,
  handlers: GrpcClientHandlers,
  authority = 'localhost',
  scheme: 'http' | 'https' = 'http',
): GrpcClientConnection {
  const partial = reassemblyBudgetOf(limits)
  const headOf = createHeads(scheme, authority)
  const waitingForPong: (() => void)[] = []

  const finish = (stream: Stream, status: GrpcStatus, outcome: Outcome): void => {
    const call = stream.state as ClientCall
    if (call.isOver) return
    call.isOver = true
    call.reader.release()
    connection.cancel(stream, ERROR.cancel)
    handlers.onEnd(stream.id, status, outcome)
  }

  const onPong = (): void => waitingForPong.shift()?.()
  const connection = new Http2Connection('client', http2LimitsOf(limits), createHttp2Handlers(handlers, finish, onPong))
  const { sender, streams } = connection

  const begin = (head: Uint8Array | undefined): Stream | undefined => {
    const stream = connection.open(head)
    if (stream !== undefined)
      stream.state = new ClientCall(stream.id, new MessageReader(limits.maxMessageBytes, partial))
    return stream
  }

  const client: GrpcClientConnection = {
    receive(bytes, nowMs) {
      const before = connection.failed
      connection.receive(bytes, nowMs)
      if (before === undefined && connection.failed !== undefined) handlers.onClosing(connection.failed)
    },
    takeOutput: () => connection.takeOutput(),
    open(path, metadata, timeoutMs) {
      const timeout = timeoutMs === undefined ? EMPTY : timeoutHeader(formatTimeout(timeoutMs))
      return begin(concatBytes([...headOf(path, metadata), timeout]))?.id
    },
    call(path, metadata, timeoutMs, message) {
      const fields = connection.peerHasUnaryFrames ? splitCall(metadata, timeoutMs ?? Infinity) : undefined
      const head = fields && headOf(path, fields.rest)
      if (head && sender.maySendCall(CALL_FIELDS_BYTES + sizeOfHead(head), PREFIX_BYTES + message.length)) {
        const stream = begin(undefined)
        if (stream !== undefined) writeCall(sender, stream, fields, head, message)
        return stream?.id
      }
      const id = client.open(path, metadata, timeoutMs)
      if (id !== undefined) client.sendMessage(id, message, true)
      return id
    },
    sendMessage(id, message, isLast = false) {
      const stream = streams.get(id)
      if (stream === undefined) return true
      const size = PREFIX_BYTES + message.length
      if (!sender.maySend(stream, size)) {
        // Only the first DATA frame of a long message is copied to prepend gRPC's length prefix; the rest is queued as
        // a view.
        const count = Math.min(message.length, MAX_FRAME_BYTES - PREFIX_BYTES)
        return sender.data(stream, prefixedStart(message, count), isLast, message.subarray(count))
      }
      const output = sender.beginData(stream, size, isLast)
      output.u8(0)
      output.u32(message.length)
      output.raw(message)
      if (isLast) sender.ended(stream)
      return true
    },
    halfClose(id) {
      const stream = streams.get(id)
      if (stream !== undefined) sender.end(stream, null)
    },
    cancel(id) {
      const stream = streams.get(id)
      if (stream === undefined) return
      const call = stream.state as ClientCall
      call.isOver = true
      call.reader.release()
      connection.cancel(stream, ERROR.cancel)
    },
    hold: () => sender.hold(),
    release: () => sender.release(),
    pause(id) {
      const stream = streams.get(id)
      if (stream !== undefined) connection.pause(stream)
    },
    resume(id) {
      const stream = streams.get(id)
      if (stream !== undefined) connection.resume(stream)
    },
    ping(pong) {
      waitingForPong.push(pong)
      connection.ping()
    },
    get openCalls() {
      return streams.size
    },
    get failed() {
      return connection.failed
    },
    closed(reason) {
      const status: GrpcStatus = {
        code: GRPC_STATUS.unavailable,
        message: reason?.message ?? 'the connection ended',
      }
      const open = [...streams.values()]
      streams.clear()
      for (const stream of open) finish(stream, status, 'unknown')
    },
  }
  return client
}

/** An encoded header block: the part of the path, and that of the metadata. */
type EncodedHead = readonly [Uint8Array, Uint8Array]

const sizeOfHead = (head: EncodedHead): number => head[0].length + head[1].length

function writeCall(
  sender: Http2Sender,
  stream: Stream,
  fields: CallFields,
  head: EncodedHead,
  message: Uint8Array,
): void {
  const blockBytes = sizeOfHead(head)
  const output = sender.beginUnary(stream, FRAME.call, CALL_FIELDS_BYTES + blockBytes, PREFIX_BYTES + message.length)
  writeCallFields(output, fields, blockBytes)
  for (const part of head) output.raw(part)
  output.u8(0)
  output.u32(message.length)
  output.raw(message)
  sender.ended(stream)
}

/** Turns the events of an HTTP/2 connection into those of gRPC calls. */
function createHttp2Handlers(
  handlers: GrpcClientHandlers,
  finish: (stream: Stream, status: GrpcStatus, outcome: Outcome) => void,
  onPong: () => void,
): Http2Handlers {
  return {
    onHead(stream, block, ends) {
      const { status } = block.headMemo as ResponseHead
      // A gRPC Trailers-Only response: one header block and no body.
      if (ends) return finish(stream, readStatus(block.headers, status), 'answered')
      const contentType = fieldOf(block.headers, 'content-type') ?? ''
      if (status !== 200 || !isGrpc(contentType)) finish(stream, foreignStatus(status, contentType), 'answered')
    },
    onTrailers(stream, block) {
      const call = stream.state as ClientCall
      const status = readStatus(block.headers, 200)
      // A server that fails while it writes a large message says why.
      if (call.reader.isWhole || status.code !== GRPC_STATUS.ok) return finish(stream, status, 'answered')
      finish(stream, { code: GRPC_STATUS.internal, message: 'the answer ends in the middle of a message' }, 'unknown')
    },
    onData(stream, bytes, start, end, ends) {
      const call = stream.state as ClientCall
      if (call.isOver) return
      const problem = call.reader.push(bytes, start, end, (message) => {
        handlers.onMessage(stream.id, message)
        return !call.isOver
      })
      if (problem !== undefined) return finish(stream, problem, 'unknown')
      if (ends) finish(stream, foreignStatus(200), 'unknown')
    },
    onHeadTooLarge(stream) {
      finish(stream, { code: GRPC_STATUS.internal, message: 'the headers of the answer are too large' }, 'unknown')
    },
    onReset(stream, code, notProcessed) {
      finish(stream, resetStatus(code), notProcessed ? 'not-processed' : 'unknown')
    },
    onDrained: (stream) => handlers.onWritable(stream.id),
    onGoaway: () => handlers.onClosing(undefined),
    onPong,
  }
}

/** Returns an encoder of request headers. Those of a path are encoded once, and its metadata until that changes. */
function createHeads(scheme: string, authority: string): (path: string, metadata: Metadata) => EncodedHead {
  const headOf = memoizeRecent(MAX_CACHED_HEADS, (path: string) => ({
    fixed: encodeHeaders([
      [':method', 'POST'],
      [':scheme', scheme],
      [':path', path],
      [':authority', authority],
      ['te', 'trailers'],
      ['content-type', 'application/grpc'],
    ]),
    metadata: undefined as Metadata | undefined,
    encodedMetadata: EMPTY,
  }))
  return (path, metadata) => {
    const head = headOf(path)
    if (head.metadata !== metadata) head.encodedMetadata = encodeHeaders([...metadata])
    head.metadata = metadata
    return [head.fixed, head.encodedMetadata]
  }
}

/** Most calls have the client's default timeout. */
const timeoutHeader = memoizeRecent(MAX_CACHED_TIMEOUTS, (timeout: string) =>
  encodeHeaders([['grpc-timeout', timeout]]),
)

function fieldOf(headers: readonly Header[], wanted: string): string | undefined {
  for (const [name, value] of headers) if (name === wanted) return value
  return undefined
}
