/**
 * HTTP/2 flood protection with two leaky buckets: one for cheap frames, one for reset streams. Time and completed
 * requests drain both; response bytes that the peer reads also drain the first. Overflow closes the connection.
 * Sources: CVE-2019-9511 to 9518 (dribble, ping, reset, settings, empty frames), CVE-2023-44487 (rapid reset),
 * CVE-2024-27316 (CONTINUATION flood, bounded in `http2.ts`), CVE-2025-8671 (provoked resets).
 */
import { ConnectionError, ERROR } from './http2-constants.ts'

/** Burst size and sustained rate of frames that cost the peer little to send, such as PING, SETTINGS or empty DATA. */
const FRAME_BURST = 10_000
const FRAMES_PER_MS = 10
/**
 * Each completed request entitles the peer to this many control frames, such as WINDOW_UPDATE, PING and
 * acknowledgements.
 */
const FRAMES_PER_RESPONSE = 8
/**
 * The peer may send one more control frame per this many body bytes that it reads. Clients send WINDOW_UPDATE in steps
 * of 8 KiB and more.
 */
const BODY_BYTES_PER_FRAME = 4096
/** Burst size (on top of the concurrent stream limit) and sustained rate of stream resets. */
const RESET_BURST = 1_000
const RESETS_PER_MS = 0.2

export class FloodGuard {
  private readonly resetBurst: number
  private frames = 0
  private resets = 0
  private lastMs: number | undefined

  constructor(maxConcurrentStreams: number) {
    this.resetBurst = RESET_BURST + maxConcurrentStreams
  }

  tick(nowMs: number): void {
    const elapsedMs = nowMs - (this.lastMs ?? nowMs)
    this.lastMs = nowMs
    if (elapsedMs <= 0) return
    this.frames = Math.max(0, this.frames - elapsedMs * FRAMES_PER_MS)
    this.resets = Math.max(0, this.resets - elapsedMs * RESETS_PER_MS)
  }

  /** Charges a control or empty frame to the flood limit. `cost` is above 1 if it causes more work than others. */
  frame(cost = 1): void {
    this.frames += cost
    if (this.frames > FRAME_BURST) throw new ConnectionError(ERROR.enhanceYourCalm, 'too many frames that buy nothing')
  }

  /** Credits the peer for response bytes that it has read. */
  taken(bodyBytes: number): void {
    this.frames = Math.max(0, this.frames - bodyBytes / BODY_BYTES_PER_FRAME)
  }

  /** Counts a stream reset by the peer or for a protocol violation. */
  reset(): void {
    this.resets++
    if (this.resets > this.resetBurst) throw new ConnectionError(ERROR.enhanceYourCalm, 'too many streams are reset')
  }

  /** Credits the peer for a stream that completed normally. */
  answered(): void {
    if (this.frames > 0) this.frames = Math.max(0, this.frames - FRAMES_PER_RESPONSE)
    if (this.resets > 0) this.resets--
  }
}
