/**
 * A sans-I/O HTTP/2 connection for clients and servers: stream states, header block assembly and receive flow control.
 * `receive` calls the handlers, and output collects until `takeOutput`. See `http2-frames.ts` for framing,
 * `http2-sender.ts` for sending and `http2-floods.ts` for rate limits.
 *
 * Guarantees: events do not depend on how the input is split; a protocol violation closes the stream or connection with
 * the RFC's code and never throws; the memory and work that a peer can cause are bounded.
 * Source: RFC 9113.
 */
import { concatBytes, failure, type Failure } from '../../platform/base/index.ts'
import { CompressionError, HpackDecoder, type HeaderBlock } from './hpack.ts'
import { ConnectionError, DEFAULT_WINDOW_BYTES, ERROR, FLAG, FRAME, FRAME_HEADER_BYTES } from './http2-constants.ts'
import { MAX_31_BIT, MAX_FRAME_BYTES, PREFACE } from './http2-constants.ts'
import { Http2Control, TABLE_BYTES, type Http2Limits, type Role } from './http2-control.ts'
import { FloodGuard } from './http2-floods.ts'
import { FrameReader, u32 } from './http2-frames.ts'
import { checkRequest, checkResponse, checkTrailers, type RequestHead, type ResponseHead } from './http2-headers.ts'
import { Http2Sender } from './http2-sender.ts'
import { Stream } from './http2-stream.ts'
import { OK_TRAILERS_BLOCK, readCallFrame, type CallFields } from './unary-frames.ts'

export interface Http2Handlers {
  /**
   * The headers of a new request or of a final response have arrived. `block.headMemo` is their RequestHead or
   * ResponseHead.
   */
  onHead(stream: Stream, block: HeaderBlock, endStream: boolean): void
  /** The stream has ended with trailers. */
  onTrailers(stream: Stream, block: HeaderBlock): void
  /**
   * A part of a body has come. It is `bytes[start, end)`, valid during the call, and empty only if it ends the stream.
   */
  onData(stream: Stream, bytes: Uint8Array, start: number, end: number, endStream: boolean): void
  /** Headers or trailers exceeded the size limit. The handler must respond or reset the stream. */
  onHeadTooLarge(stream: Stream): void
  /** The stream was reset. `notProcessed` means that the peer guarantees it did not process it. */
  onReset(stream: Stream, code: number, notProcessed: boolean): void
  /** The stream's send queue has drained. */
  onDrained(stream: Stream): void
  /** The peer sent GOAWAY, or stream ids ran out: no new stream can be opened. Open ones may still complete. */
  onGoaway(): void
  onPong(): void
}

/** The most CONTINUATION frames in one header block. */
const MAX_CONTINUATIONS = 64
/** Number of recently reset streams remembered, so that their in-flight frames are not treated as errors. */
const MAX_LINGERING = 1024
type PartialBlock = { readonly stream: number; readonly flags: number; readonly parts: Uint8Array[]; bytes: number }

export class Http2Connection {
  readonly streams: Map<number, Stream> = new Map()
  readonly sender: Http2Sender
  /** A fatal protocol error. Once it is set, the caller must flush the remaining output and close the socket. */
  failed: Failure | undefined
  private readonly role: Role
  private readonly limits: Http2Limits
  private readonly handlers: Http2Handlers
  private readonly decoder: HpackDecoder
  private readonly frames: FrameReader
  private readonly guard: FloodGuard
  private prefaceLeft: number
  private readonly control: Http2Control
  private block: PartialBlock | undefined
  /** Received bytes not yet acknowledged with a connection-level WINDOW_UPDATE. */
  private unacknowledgedBytes = 0
  /** The highest stream id that the peer has opened. */
  private lastRemote = 0
  /** The latest range of stream ids that the peer skipped. They can never be opened. */
  private skippedFrom = 0
  private skippedTo = 0
  private nextLocal = 1
  private peerGoesAway = false
  private readonly lingering: Set<number> = new Set()
  /** The highest id that was evicted from `lingering`. Any stream up to it may still have frames in flight. */
  private lastEvicted = 0

  constructor(role: Role, limits: Http2Limits, handlers: Http2Handlers) {
    this.role = role
    this.limits = limits
    this.handlers = handlers
    this.decoder = new HpackDecoder(TABLE_BYTES, limits.maxHeaderListBytes)
    this.guard = new FloodGuard(limits.maxConcurrentStreams)
    this.prefaceLeft = role === 'server' ? PREFACE.length : 0
    this.frames = new FrameReader((bytes, at, end) => {
      this.onFrame(bytes, at, end)
      if (this.sender.output.sizeBytes > limits.maxOutputBytes)
        throw new ConnectionError(ERROR.enhanceYourCalm, 'the peer does not read what it is sent')
      return this.failed === undefined
    })
    this.sender = new Http2Sender(limits.maxOutputBytes / 2, {
      onLocalEnd: (stream) => {
        if (stream.isAbandoned && !stream.remoteEnded) this.cancel(stream, ERROR.none)
        else this.closeIfDone(stream)
      },
      onDrained: (stream) => handlers.onDrained(stream),
    })
    this.control = new Http2Control(role, this.sender, this.guard, this.streams, () => handlers.onPong())
    this.control.sendPreface(limits)
  }

  /** Returns the next bytes to write to the socket. Call it until it returns undefined. */
  takeOutput(): Uint8Array | undefined {
    return this.control.takeOutput()
  }

  receive(bytes: Uint8Array, nowMs: number): void {
    if (this.failed !== undefined) return
    this.guard.tick(nowMs)
    try {
      this.frames.push(bytes, this.prefaceLeft > 0 ? this.takePreface(bytes) : 0)
    } catch (error) {
      if (error instanceof ConnectionError) this.fail(error.code, error.message)
      else if (error instanceof CompressionError) this.fail(ERROR.compression, error.message)
      else throw error
    }
  }

  private takePreface(bytes: Uint8Array): number {
    const known = PREFACE.length - this.prefaceLeft
    const count = Math.min(this.prefaceLeft, bytes.length)
    for (let i = 0; i < count; i++) {
      if (bytes[i] !== PREFACE[known + i]) throw new ConnectionError(ERROR.protocol, 'the connection preface is wrong')
    }
    this.prefaceLeft -= count
    return count
  }

  private onFrame(bytes: Uint8Array, at: number, end: number): void {
    const type = bytes[at + 3] as number
    const flags = bytes[at + 4] as number
    const id = u32(bytes, at + 5) & MAX_31_BIT
    const start = at + FRAME_HEADER_BYTES
    if (this.block !== undefined && (type !== FRAME.continuation || id !== this.block.stream))
      throw new ConnectionError(ERROR.protocol, 'a header block is interrupted')
    if (!this.control.settingsSeen && (type !== FRAME.settings || (flags & FLAG.ack) !== 0))
      throw new ConnectionError(ERROR.protocol, 'the first frame is not SETTINGS')
    switch (type) {
      case FRAME.data:
        return this.onData(flags, id, bytes, start, end)
      case FRAME.headers:
        return this.onHeaders(flags, id, bytes, start, end)
      case FRAME.continuation:
        return this.onContinuation(flags, id, bytes, start, end)
      case FRAME.priority:
        return this.onPriority(id, bytes, start, end)
      case FRAME.rstStream:
        return this.onRstStream(id, bytes, start, end)
      case FRAME.settings:
        return this.control.onSettings(flags, id, bytes, start, end)
      case FRAME.pushPromise:
        throw new ConnectionError(ERROR.protocol, 'pushes are disabled')
      case FRAME.ping:
        return this.control.onPing(flags, id, bytes, start, end)
      case FRAME.goaway:
        return this.onGoaway(id, bytes, start, end)
      case FRAME.windowUpdate:
        return this.onWindowUpdate(id, bytes, start, end)
      case FRAME.call:
        return this.role === 'server' ? this.onCall(id, bytes, start, end) : this.guard.frame()
      case FRAME.reply:
        return this.control.peerHasUnaryFrames ? this.onReply(id, bytes, start, end) : this.guard.frame()
      default:
        // Frames of unknown types are ignored (RFC 9113 section 4.1).
        return this.guard.frame()
    }
  }

  /** Whether a stream is idle, i.e. was never opened. Even ids always are, because server push is disabled. */
  private isIdle(id: number): boolean {
    if (id % 2 === 0) return true
    return this.role === 'server' ? id > this.lastRemote || this.isSkipped(id) : id >= this.nextLocal
  }

  private isSkipped(id: number): boolean {
    return id >= this.skippedFrom && id <= this.skippedTo
  }

  /** Returns the offset of a padded frame's padding, whose length is the first byte of the payload. */
  private paddingStart(bytes: Uint8Array, start: number, end: number): number {
    const padding = start < end ? (bytes[start] as number) : end
    if (start + 1 + padding > end)
      throw new ConnectionError(ERROR.protocol, 'the padding is as long as the frame, or longer')
    return end - padding
  }

  private onData(flags: number, id: number, bytes: Uint8Array, frameStart: number, frameEnd: number): void {
    const stream = this.streams.get(id)
    if (stream === undefined && this.isIdle(id)) throw new ConnectionError(ERROR.protocol, `DATA on idle stream ${id}`)
    this.countData(frameEnd - frameStart)
    let start = frameStart
    let end = frameEnd
    if ((flags & FLAG.padded) !== 0) {
      end = this.paddingStart(bytes, frameStart, frameEnd)
      start = frameStart + 1
    }
    const ends = (flags & FLAG.endStream) !== 0
    if (stream === undefined) return this.onStray(id, ends, 'DATA')
    if (stream.remoteEnded) return this.resetStream(stream, ERROR.streamClosed)
    if (!stream.hasHead) return this.resetStream(stream, ERROR.protocol)
    if (start === end && !ends) this.guard.frame()
    stream.bodyBytes += end - start
    const { contentLength } = stream
    if (
      contentLength !== undefined &&
      (stream.bodyBytes > contentLength || (ends && stream.bodyBytes !== contentLength))
    )
      return this.resetStream(stream, ERROR.protocol)
    if (ends) stream.remoteEnded = true
    else if (!this.countStreamData(stream, frameEnd - frameStart)) return
    if (start < end || ends) this.handlers.onData(stream, bytes, start, end, ends)
    this.closeIfDone(stream)
  }

  /**
   * Charges a DATA frame to the connection's receive window, including padding and dropped data (RFC 9113 section 6.9).
   */
  private countData(sizeBytes: number): void {
    const limit = Math.max(this.limits.connectionWindowBytes, DEFAULT_WINDOW_BYTES)
    this.unacknowledgedBytes += sizeBytes
    if (this.unacknowledgedBytes > limit)
      throw new ConnectionError(ERROR.flowControl, 'the connection window is overrun')
    if (this.unacknowledgedBytes < limit / 2) return
    this.sender.windowUpdate(0, this.unacknowledgedBytes)
    this.unacknowledgedBytes = 0
  }

  private countStreamData(stream: Stream, sizeBytes: number): boolean {
    // The peer may still use the default stream window until it has acknowledged our SETTINGS.
    const { streamWindowBytes } = this.limits
    const limit = this.control.settingsAcknowledged
      ? streamWindowBytes
      : Math.max(streamWindowBytes, DEFAULT_WINDOW_BYTES)
    stream.unacknowledgedBytes += sizeBytes
    if (stream.unacknowledgedBytes > limit) {
      this.resetStream(stream, ERROR.flowControl)
      return false
    }
    if (!stream.isPaused) this.returnWindow(stream)
    return true
  }

  private returnWindow(stream: Stream): void {
    if (stream.unacknowledgedBytes < this.limits.streamWindowBytes / 2) return
    this.sender.windowUpdate(stream.id, stream.unacknowledgedBytes)
    stream.unacknowledgedBytes = 0
  }

  /**
   * Handles DATA or HEADERS on a closed stream: ignored if they crossed our RST_STREAM, else an error (RFC 9113 section
   * 5.1).
   */
  private onStray(id: number, ends: boolean, what: string): void {
    if (!this.lingering.has(id) && id > this.lastEvicted)
      throw new ConnectionError(ERROR.streamClosed, `${what} on closed stream ${id}`)
    this.guard.frame()
    if (ends) this.lingering.delete(id)
  }

  private onHeaders(flags: number, id: number, bytes: Uint8Array, frameStart: number, frameEnd: number): void {
    if (id === 0) throw new ConnectionError(ERROR.protocol, 'HEADERS on stream 0')
    let start = frameStart
    let end = frameEnd
    if ((flags & FLAG.padded) !== 0) {
      end = this.paddingStart(bytes, frameStart, frameEnd)
      start = frameStart + 1
    }
    if ((flags & FLAG.priority) !== 0) {
      if (end - start < 5) throw new ConnectionError(ERROR.frameSize, 'HEADERS is too short for its priority')
      this.checkDependency(id, bytes, start)
      start += 5
    }
    if ((flags & FLAG.endHeaders) !== 0) return this.onBlock(id, flags, bytes, start, end)
    this.block = { stream: id, flags, parts: [bytes.slice(start, end)], bytes: end - start }
  }

  private onContinuation(flags: number, id: number, bytes: Uint8Array, start: number, end: number): void {
    const { block } = this
    if (block === undefined) throw new ConnectionError(ERROR.protocol, `CONTINUATION on stream ${id} without HEADERS`)
    block.parts.push(bytes.slice(start, end))
    block.bytes += end - start
    // An encoded header is no larger than its decoded size, so this cap rejects no block within `maxHeaderListBytes`.
    const limit = Math.max(this.limits.maxHeaderListBytes, MAX_FRAME_BYTES)
    if (block.bytes > limit || block.parts.length > MAX_CONTINUATIONS)
      throw new ConnectionError(ERROR.enhanceYourCalm, 'a header block is too large')
    if ((flags & FLAG.endHeaders) === 0) return
    this.block = undefined
    const whole = concatBytes(block.parts)
    this.onBlock(id, block.flags, whole, 0, whole.length)
  }

  private onBlock(id: number, flags: number, bytes: Uint8Array, start: number, end: number): void {
    // Decode the header block even for a rejected stream, to keep the HPACK table in sync.
    const block = this.decoder.decode(bytes, start, end)
    const ends = (flags & FLAG.endStream) !== 0
    const stream = this.streams.get(id)
    if (stream === undefined) {
      if (this.role === 'server' && id % 2 === 1 && id > this.lastRemote) return this.onRequest(id, block, ends)
      if (this.isIdle(id)) throw new ConnectionError(ERROR.protocol, `HEADERS on stream ${id}, which cannot be opened`)
      return this.onStray(id, ends, 'HEADERS')
    }
    if (stream.remoteEnded) return this.resetStream(stream, ERROR.streamClosed)
    if (stream.hasHead) this.onTrailers(stream, block, ends)
    else this.onResponse(stream, block, ends)
  }

  private onCall(id: number, bytes: Uint8Array, start: number, end: number): void {
    if (id % 2 === 0 || id <= this.lastRemote)
      throw new ConnectionError(ERROR.protocol, `CALL on stream ${id}, which cannot be opened`)
    const call = readCallFrame(bytes, start, end)
    this.onRequest(id, this.decoder.decode(bytes, call.blockAt, call.dataAt), false, call)
    this.onData(FLAG.endStream, id, bytes, call.dataAt, end)
  }

  private onReply(id: number, bytes: Uint8Array, start: number, end: number): void {
    const stream = this.streams.get(id)
    if (stream?.hasHead === true) throw new ConnectionError(ERROR.protocol, `REPLY after the headers of stream ${id}`)
    if (stream === undefined) return this.onData(FLAG.endStream, id, bytes, start, end)
    stream.hasHead = true
    this.onData(0, id, bytes, start, end)
    if (this.streams.get(id) === stream) this.onTrailers(stream, OK_TRAILERS_BLOCK, true)
    // The data has had the stream cancelled, and no further frame will end that.
    else this.lingering.delete(id)
  }

  private onRequest(id: number, block: HeaderBlock, ends: boolean, callFields?: CallFields): void {
    if (id > this.lastRemote + 2) {
      this.skippedFrom = this.lastRemote + 1
      this.skippedTo = id - 1
    }
    this.lastRemote = id
    if (this.control.draining === 'final' || this.streams.size >= this.limits.maxConcurrentStreams) {
      this.guard.reset()
      return this.refuse(id, ERROR.refusedStream, ends)
    }
    this.control.lastAccepted = id
    const stream = new Stream(id, this.sender.initialWindow)
    stream.remoteEnded = ends
    stream.callFields = callFields
    this.streams.set(id, stream)
    if (block.isTooLarge) return this.handlers.onHeadTooLarge(stream)
    const head = (block.headMemo ??= checkRequest(block.headers)) as RequestHead | string
    if (typeof head === 'string' || (ends && (head.contentLength ?? 0) !== 0)) {
      this.guard.reset()
      return this.cancel(stream, ERROR.protocol)
    }
    stream.hasHead = true
    stream.contentLength = head.contentLength
    this.handlers.onHead(stream, block, ends)
    this.closeIfDone(stream)
  }

  private onResponse(stream: Stream, block: HeaderBlock, ends: boolean): void {
    if (block.isTooLarge) return this.handlers.onHeadTooLarge(stream)
    const head = (block.headMemo ??= checkResponse(block.headers)) as ResponseHead | string
    if (typeof head === 'string') return this.resetStream(stream, ERROR.protocol)
    if (head.status < 200) {
      // A 1xx response is interim, and the final one follows (RFC 9113 section 8.1).
      if (ends) this.resetStream(stream, ERROR.protocol)
      else this.guard.frame()
      return
    }
    if (ends && (head.contentLength ?? 0) !== 0 && head.status !== 304) return this.resetStream(stream, ERROR.protocol)
    stream.hasHead = true
    stream.contentLength = head.status === 204 || head.status === 304 ? undefined : head.contentLength
    stream.remoteEnded = ends
    this.handlers.onHead(stream, block, ends)
    this.closeIfDone(stream)
  }

  private onTrailers(stream: Stream, block: HeaderBlock, ends: boolean): void {
    if (!ends) return this.resetStream(stream, ERROR.protocol)
    if (block.isTooLarge) return this.handlers.onHeadTooLarge(stream)
    const isShort = stream.contentLength !== undefined && stream.bodyBytes !== stream.contentLength
    block.areTrailers ??= checkTrailers(block.headers, this.role) === undefined
    if (isShort || !block.areTrailers) return this.resetStream(stream, ERROR.protocol)
    stream.remoteEnded = true
    this.handlers.onTrailers(stream, block)
    this.closeIfDone(stream)
  }

  private onPriority(id: number, bytes: Uint8Array, start: number, end: number): void {
    if (id === 0) throw new ConnectionError(ERROR.protocol, 'PRIORITY on stream 0')
    // For a PRIORITY frame of the wrong size, RFC 9113 section 6.3 demands a stream error, which cannot be sent on an
    // idle stream. Section 5.4.1 allows a connection error instead.
    if (end - start !== 5) throw new ConnectionError(ERROR.frameSize, 'PRIORITY has 5 bytes')
    this.checkDependency(id, bytes, start)
    this.guard.frame()
  }

  /** Stream priorities are ignored, but a stream that depends on itself is an error (RFC 7540 section 5.3.1). */
  private checkDependency(id: number, bytes: Uint8Array, at: number): void {
    if ((u32(bytes, at) & MAX_31_BIT) === id)
      throw new ConnectionError(ERROR.protocol, `stream ${id} depends on itself`)
  }

  private onRstStream(id: number, bytes: Uint8Array, start: number, end: number): void {
    if (end - start !== 4) throw new ConnectionError(ERROR.frameSize, 'RST_STREAM has 4 bytes')
    if (this.isIdle(id)) throw new ConnectionError(ERROR.protocol, `RST_STREAM on idle stream ${id}`)
    if (this.role === 'server') this.guard.reset()
    else this.guard.frame()
    this.lingering.delete(id)
    const stream = this.streams.get(id)
    if (stream === undefined) return
    const code = u32(bytes, start)
    this.drop(stream)
    this.handlers.onReset(stream, code, code === ERROR.refusedStream)
  }

  private onGoaway(id: number, bytes: Uint8Array, start: number, end: number): void {
    if (id !== 0) throw new ConnectionError(ERROR.protocol, 'GOAWAY on a stream')
    if (end - start < 8) throw new ConnectionError(ERROR.frameSize, 'GOAWAY has at least 8 bytes')
    this.guard.frame()
    this.peerGoesAway = true
    if (this.role === 'client') {
      const last = u32(bytes, start) & MAX_31_BIT
      for (const stream of Array.from(this.streams.values())) {
        if (stream.id <= last || this.streams.get(stream.id) !== stream) continue
        this.drop(stream)
        this.handlers.onReset(stream, ERROR.refusedStream, true)
      }
    }
    this.handlers.onGoaway()
  }

  private onWindowUpdate(id: number, bytes: Uint8Array, start: number, end: number): void {
    if (end - start !== 4) throw new ConnectionError(ERROR.frameSize, 'WINDOW_UPDATE has 4 bytes')
    const increment = u32(bytes, start) & MAX_31_BIT
    this.guard.taken(this.sender.sentBytes)
    this.sender.sentBytes = 0
    this.guard.frame()
    if (id === 0) {
      if (increment === 0) throw new ConnectionError(ERROR.protocol, 'the connection window grows by nothing')
      return this.sender.growWindow(increment)
    }
    const stream = this.streams.get(id)
    if (stream === undefined) {
      if (this.isIdle(id)) throw new ConnectionError(ERROR.protocol, `WINDOW_UPDATE on idle stream ${id}`)
      return
    }
    if (increment === 0) return this.resetStream(stream, ERROR.protocol)
    stream.sendWindow += increment
    if (stream.sendWindow > MAX_31_BIT) return this.resetStream(stream, ERROR.flowControl)
    this.sender.streamWindowGrew(stream)
  }

  get peerHasUnaryFrames(): boolean {
    return this.control.peerHasUnaryFrames
  }

  /**
   * Opens a stream by sending its headers, or without them for a caller that sends a CALL frame at once. Returns
   * undefined at the peer's concurrent stream limit, or after GOAWAY.
   */
  open(head: Uint8Array | undefined): Stream | undefined {
    if (this.peerGoesAway || this.failed !== undefined || this.streams.size >= this.control.peerMaxStreams)
      return undefined
    if (this.nextLocal > MAX_31_BIT) {
      this.peerGoesAway = true
      this.handlers.onGoaway()
      return undefined
    }
    const stream = new Stream(this.nextLocal, this.sender.initialWindow)
    this.nextLocal += 2
    this.streams.set(stream.id, stream)
    if (head !== undefined) this.sender.headers(stream, head, false)
    return stream
  }

  /** Applies backpressure to a stream. At most one more window of data arrives. */
  pause(stream: Stream): void {
    stream.isPaused = true
  }

  resume(stream: Stream): void {
    if (!stream.isPaused) return
    stream.isPaused = false
    if (!stream.remoteEnded && this.streams.get(stream.id) === stream) this.returnWindow(stream)
  }

  /** Resets a stream. No further handler is called for it. */
  cancel(stream: Stream, code: number): void {
    if (this.streams.get(stream.id) !== stream) return
    if (stream.remoteEnded && stream.localEnded) return this.closeIfDone(stream)
    this.drop(stream)
    this.refuse(stream.id, code, stream.remoteEnded)
  }

  /**
   * Resets the stream once its response is sent, because the rest of the request is not needed (RFC 9113 section 8.1).
   */
  abandon(stream: Stream): void {
    if (!stream.localEnded) stream.isAbandoned = true
    else if (!stream.remoteEnded) this.cancel(stream, ERROR.none)
  }

  ping(): void {
    this.control.ping()
  }

  /** Starts a graceful shutdown with GOAWAY. `isDrained` becomes true when the last stream has closed. */
  drain(): void {
    if (this.failed === undefined) this.control.drain()
  }

  /** Whether graceful shutdown is complete: after `drain`, all streams have closed and no new one can arrive. */
  get isDrained(): boolean {
    return this.control.draining === 'final' && this.streams.size === 0
  }

  private closeIfDone(stream: Stream): void {
    if (!stream.remoteEnded || !stream.localEnded || !this.streams.has(stream.id)) return
    this.guard.answered()
    this.drop(stream)
  }

  private drop(stream: Stream): void {
    this.streams.delete(stream.id)
    if (stream.queue !== undefined) this.sender.discard(stream)
  }

  /** Sends RST_STREAM. Frames that the peer has sent before it receives this are ignored. */
  private refuse(id: number, code: number, remoteEnded: boolean): void {
    if (!remoteEnded) {
      this.lingering.add(id)
      if (this.lingering.size > MAX_LINGERING) {
        const [oldest] = this.lingering
        this.lingering.delete(oldest as number)
        this.lastEvicted = Math.max(this.lastEvicted, oldest as number)
      }
    }
    this.sender.rstStream(id, code)
  }

  /** Resets a stream after a protocol violation, and calls `onReset`. */
  private resetStream(stream: Stream, code: number): void {
    this.guard.reset()
    this.cancel(stream, code)
    this.handlers.onReset(stream, code, false)
  }

  private fail(code: number, message: string): void {
    this.failed = failure('protocol-error', `HTTP/2: ${message}`, { code })
    this.control.sendGoaway(this.control.lastAccepted, code, message)
  }
}
