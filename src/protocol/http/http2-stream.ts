/** An open HTTP/2 stream: its state on both sides, its windows, and the bytes that wait to be sent. */
import type { CallFields } from './unary-frames.ts'

type Queued = { readonly bytes: Uint8Array; offset: number }

export class Stream {
  readonly id: number
  /**
   * The stream's flow-control send window in bytes. It can be negative after the peer lowers its initial window size.
   */
  sendWindow: number
  /** Received bytes not yet acknowledged with WINDOW_UPDATE. */
  unacknowledgedBytes = 0
  remoteEnded = false
  localEnded = false
  /** The headers of the request or of the final response have arrived, so a body and trailers may follow. */
  hasHead = false
  /** The Content-Length that the peer announced. `bodyBytes` counts the bytes received so far. */
  contentLength: number | undefined = undefined
  bodyBytes = 0
  /** The reader is paused, so no WINDOW_UPDATE is sent. */
  isPaused = false
  /** Queued body data, or undefined if there is none. */
  queue: Queued[] | undefined = undefined
  queuedBytes = 0
  /** A write returned false, so `onDrained` is due when the queue empties. */
  wantsDrain = false
  /** What follows the queued data: trailers, or a bare END_STREAM if null. */
  after: Uint8Array | null | undefined = undefined
  /** Reset the stream once the local side ends: the rest of the peer's body is not needed. */
  isAbandoned = false
  /** Set if a CALL frame has opened the stream. */
  callFields: CallFields | undefined = undefined
  /** Opaque per-stream state of the connection's user, such as its gRPC call. */
  state: unknown = undefined

  constructor(id: number, sendWindow: number) {
    this.id = id
    this.sendWindow = sendWindow
  }

  /** Whether more body data may be written. */
  get isWritable(): boolean {
    return !this.localEnded && this.after === undefined
  }
}
