/**
 * The sending half of an HTTP/2 connection. Body data queues when a flow-control window is exhausted, the output buffer
 * is full, or the socket applies backpressure. Queued streams are served round-robin, one frame each. Source: RFC 9113
 * sections 5.2 and 6.9.
 */
import { concatBytes, EMPTY } from '../../platform/base/index.ts'
import { TABLE_SIZE_ZERO } from './hpack-encode.ts'
import { ConnectionError, DEFAULT_WINDOW_BYTES, ERROR, FLAG, FRAME, MAX_31_BIT } from './http2-constants.ts'
import { MAX_FRAME_BYTES } from './http2-constants.ts'
import { Output } from './http2-output.ts'
import type { Stream } from './http2-stream.ts'

/** Maximum buffered output. Further body data stays queued, so a large body is sent in pieces. */
const MAX_READY_BYTES = 1024 * 1024
/** Maximum size of a sent frame, even if the peer allows more: a larger one would keep other streams waiting. */
const MAX_SENT_FRAME_BYTES = 65_536

export interface SenderEvents {
  /** The local side of the stream has sent END_STREAM. */
  onLocalEnd(stream: Stream): void
  /** The stream's send queue has drained, after a write to it returned false. */
  onDrained(stream: Stream): void
}

export class Http2Sender {
  readonly output: Output = new Output()
  /** Queued body bytes across all streams. */
  queuedBytes = 0
  /** The part of `queuedBytes` that belongs to bodies whose end is known, so that nothing will be added to them. */
  queuedWholeBytes = 0
  /** Body bytes sent since the connection last reset this counter, to credit the peer in flood protection. */
  sentBytes = 0
  initialWindow: number = DEFAULT_WINDOW_BYTES
  private window: number = DEFAULT_WINDOW_BYTES
  private maxFrameBytes: number = MAX_FRAME_BYTES
  private isHeld = false
  /** The peer has lowered the size of its HPACK table. The next header block must acknowledge that. */
  private owesTableUpdate = false
  /** Streams with queued data and a positive stream window. */
  private readonly ready: Set<Stream> = new Set()
  private readonly maxReadyBytes: number
  private readonly events: SenderEvents

  constructor(maxReadyBytes: number, events: SenderEvents) {
    this.maxReadyBytes = Math.min(maxReadyBytes, MAX_READY_BYTES)
    this.events = events
  }

  set peerMaxFrameBytes(bytes: number) {
    this.maxFrameBytes = Math.min(bytes, MAX_SENT_FRAME_BYTES)
  }

  tableLowered(): void {
    this.owesTableUpdate = true
  }

  growWindow(increment: number): void {
    this.window += increment
    if (this.window > MAX_31_BIT) throw new ConnectionError(ERROR.flowControl, 'the connection window overflows')
    this.pumpReady()
  }

  /** SETTINGS_INITIAL_WINDOW_SIZE also changes the windows of streams that are open (section 6.9.2). */
  setInitialWindow(bytes: number, streams: Iterable<Stream>): void {
    const change = bytes - this.initialWindow
    this.initialWindow = bytes
    if (change === 0) return
    for (const stream of streams) {
      stream.sendWindow += change
      if (stream.sendWindow > MAX_31_BIT) throw new ConnectionError(ERROR.flowControl, 'a stream window overflows')
      if (stream.queue !== undefined && stream.sendWindow > 0) this.ready.add(stream)
    }
    this.pumpReady()
  }

  streamWindowGrew(stream: Stream): void {
    if (stream.queue !== undefined) this.pump(stream)
  }

  /** Signals socket backpressure: bodies queue until `release`. Headers and control frames are still sent. */
  hold(): void {
    this.isHeld = true
  }

  release(): void {
    this.isHeld = false
    this.pumpReady()
  }

  take(): Uint8Array | undefined {
    if (this.ready.size > 0) this.pumpReady()
    return this.output.take()
  }

  headers(stream: Stream, encoded: Uint8Array, endStream: boolean): void {
    let block = encoded
    if (this.owesTableUpdate) {
      this.owesTableUpdate = false
      block = concatBytes([TABLE_SIZE_ZERO, encoded])
    }
    const flags = endStream ? FLAG.endStream : 0
    if (block.length <= this.maxFrameBytes) {
      this.output.frameHeader(block.length, FRAME.headers, flags | FLAG.endHeaders, stream.id)
      this.output.raw(block)
    } else this.longHeaders(stream, block, flags)
    if (endStream) this.ended(stream)
  }

  private longHeaders(stream: Stream, block: Uint8Array, flags: number): void {
    for (let at = 0; at < block.length; at += this.maxFrameBytes) {
      const part = block.subarray(at, at + this.maxFrameBytes)
      const isFirst = at === 0
      const isLast = at + part.length === block.length
      this.output.frameHeader(
        part.length,
        isFirst ? FRAME.headers : FRAME.continuation,
        (isFirst ? flags : 0) | (isLast ? FLAG.endHeaders : 0),
        stream.id,
      )
      this.output.raw(part)
    }
  }

  /** Whether a DATA frame of this size can be sent at once. */
  maySend(stream: Stream, sizeBytes: number): boolean {
    return (
      stream.queue === undefined &&
      sizeBytes <= stream.sendWindow &&
      sizeBytes <= this.window &&
      sizeBytes <= this.maxFrameBytes &&
      stream.isWritable &&
      this.hasRoom
    )
  }

  /**
   * Begins a DATA frame after `maySend` has returned true. The caller writes the payload to the returned buffer and
   * then, if `isLast`, calls `ended`.
   */
  beginData(stream: Stream, sizeBytes: number, isLast = false): Output {
    this.charge(stream, sizeBytes)
    this.output.frameHeader(sizeBytes, FRAME.data, isLast ? FLAG.endStream : 0, stream.id)
    return this.output
  }

  /** Whether a new stream could begin with a CALL frame that has `headBytes` before its data. */
  maySendCall(headBytes: number, sizeBytes: number): boolean {
    const fitsWindows = sizeBytes <= this.initialWindow && sizeBytes <= this.window
    return fitsWindows && headBytes + sizeBytes <= this.maxFrameBytes && this.hasRoom && !this.owesTableUpdate
  }

  /** Like `beginData`, for a frame of `unary-frames.ts`, which always ends its side of the stream. */
  beginUnary(stream: Stream, type: number, headBytes: number, sizeBytes: number): Output {
    this.charge(stream, sizeBytes)
    this.output.frameHeader(headBytes + sizeBytes, type, 0, stream.id)
    return this.output
  }

  private charge(stream: Stream, sizeBytes: number): void {
    stream.sendWindow -= sizeBytes
    this.window -= sizeBytes
    this.sentBytes += sizeBytes
  }

  /**
   * Queues body data: `bytes`, then `rest`; neither may be modified afterwards. `isLast` ends the body. Returns false
   * if some of it stays queued.
   */
  data(stream: Stream, bytes: Uint8Array, isLast = false, rest: Uint8Array = EMPTY): boolean {
    if (!stream.isWritable) return true
    this.enqueue(stream, bytes)
    // Queue `bytes` and `rest` before sending either: `onDrained` could otherwise insert another message between them.
    this.enqueue(stream, rest)
    if (isLast) this.end(stream, null)
    this.pump(stream)
    stream.wantsDrain = stream.queue !== undefined
    return !stream.wantsDrain
  }

  private enqueue(stream: Stream, bytes: Uint8Array): void {
    if (bytes.length === 0) return
    stream.queue ??= []
    stream.queue.push({ bytes, offset: 0 })
    stream.queuedBytes += bytes.length
    this.queuedBytes += bytes.length
  }

  /** Ends this side of the stream after its body, with trailers or, if they are null, without. */
  end(stream: Stream, trailers: Uint8Array | null): void {
    if (!stream.isWritable) return
    if (stream.queue !== undefined) {
      stream.after = trailers
      this.queuedWholeBytes += stream.queuedBytes
    } else if (trailers !== null) this.headers(stream, trailers, true)
    else {
      this.output.frameHeader(0, FRAME.data, FLAG.endStream, stream.id)
      this.ended(stream)
    }
  }

  /** Drops a stream's queued data, because it is closed or its response is replaced. */
  discard(stream: Stream): void {
    this.taken(stream, stream.queuedBytes)
    stream.queue = undefined
    this.ready.delete(stream)
  }

  rstStream(id: number, code: number): void {
    this.output.frameHeader(4, FRAME.rstStream, 0, id)
    this.output.u32(code)
  }

  windowUpdate(id: number, increment: number): void {
    if (increment <= 0) return
    this.output.frameHeader(4, FRAME.windowUpdate, 0, id)
    this.output.u32(increment)
  }

  private get hasRoom(): boolean {
    return !this.isHeld && this.output.sizeBytes < this.maxReadyBytes
  }

  private pumpReady(): void {
    while (this.ready.size > 0) {
      for (const stream of Array.from(this.ready)) {
        if (!this.hasRoom || this.window <= 0) return
        if (!this.ready.delete(stream)) continue
        this.sendFrame(stream)
        // Round-robin: requeue the stream at the back.
        if (stream.queue !== undefined && stream.sendWindow > 0) this.ready.add(stream)
      }
    }
  }

  private pump(stream: Stream): void {
    while (stream.queue !== undefined && stream.sendWindow > 0) {
      if (!this.hasRoom || this.window <= 0) {
        this.ready.add(stream)
        return
      }
      this.sendFrame(stream)
    }
  }

  /** Sends one DATA frame from a stream's queue, and ends the stream after the last one. */
  private sendFrame(stream: Stream): void {
    const queue = stream.queue
    const queued = queue?.[0]
    if (queue === undefined || queued === undefined) return
    const left = queued.bytes.length - queued.offset
    const size = Math.min(left, stream.sendWindow, this.window, this.maxFrameBytes)
    if (size <= 0) return
    const isLast = size === left && queue.length === 1
    const endsHere = isLast && stream.after === null
    this.output.frameHeader(size, FRAME.data, endsHere ? FLAG.endStream : 0, stream.id)
    this.output.raw(queued.bytes.subarray(queued.offset, queued.offset + size))
    queued.offset += size
    stream.sendWindow -= size
    this.window -= size
    this.sentBytes += size
    this.taken(stream, size)
    if (size === left) queue.shift()
    if (!isLast) return
    stream.queue = undefined
    this.ready.delete(stream)
    if (endsHere) this.ended(stream)
    else if (stream.after !== undefined && stream.after !== null) this.headers(stream, stream.after, true)
    else if (stream.wantsDrain) {
      stream.wantsDrain = false
      this.events.onDrained(stream)
    }
  }

  /** Accounts for body bytes that left the queue. */
  private taken(stream: Stream, sizeBytes: number): void {
    stream.queuedBytes -= sizeBytes
    this.queuedBytes -= sizeBytes
    if (stream.after !== undefined) this.queuedWholeBytes -= sizeBytes
  }

  /** Records that END_STREAM was sent. */
  ended(stream: Stream): void {
    stream.localEnded = true
    this.events.onLocalEnd(stream)
  }
}
