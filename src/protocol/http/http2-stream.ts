/** An open HTTP/2 stream: its state on both sides, its windows, and the bytes that wait to be sent. */

type Queued = { readonly bytes: Uint8Array; offset: number }

export class Stream {
  readonly id: number
  /** How many bytes this side may send. It is negative if the peer has lowered its initial window. */
  sendWindow: number
  /** Received bytes not yet acknowledged with WINDOW_UPDATE. */
  unacknowledgedBytes = 0
  remoteEnded = false
  localEnded = false
  /** The head of the request or of the final response has come, so a body and trailers may follow. */
  hasHead = false
  /** The announced length of the body. `bodyBytes` is what has come so far. */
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
  /** Per-stream state of the layer above. */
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
