/**
 * Flow control for a server's proposals. They share a connection with heartbeats and lease renewals, both on their way
 * to the leader and as appends, so a burst that queued there would depose the leader. The window holds what the group
 * commits within `maxQueueMs` at its last measured rate, and the rest waits at the server that received it.
 */

/** Ordinary loads never fill this, however slow a commit is. */
const MIN_WINDOW_BYTES = 262_144
/** A proposal that has waited is sent only with this many commit latencies left. */
const DEADLINE_MARGIN = 2
/** A latency above this multiple of `maxQueueMs` was a stall, which says nothing about the next commit. */
const STALL_FACTOR = 4

/** A sent proposal. `queuedBytes` is its size plus that of the proposals in flight before it. */
export type Flight = { readonly sizeBytes: number; readonly queuedBytes: number; readonly sentMs: number }

export class SendWindow {
  readonly #nowMs: () => number
  readonly #maxQueueMs: number
  #inFlightBytes = 0
  #limitBytes = MIN_WINDOW_BYTES
  #latencyMs = 0

  constructor(nowMs: () => number, maxQueueMs: number) {
    this.#nowMs = nowMs
    this.#maxQueueMs = maxQueueMs
  }

  /** While this is positive, one more proposal of any size may be sent. */
  freeBytes(): number {
    return this.#limitBytes - this.#inFlightBytes
  }

  /** Under overload, a FIFO queue would otherwise fill the link with proposals that time out on their way. */
  canCommitBy(deadlineMs: number): boolean {
    const expectedMs = Math.min(this.#latencyMs, STALL_FACTOR * this.#maxQueueMs)
    return this.#nowMs() + DEADLINE_MARGIN * expectedMs < deadlineMs
  }

  onSent(sizeBytes: number): Flight {
    this.#inFlightBytes += sizeBytes
    return { sizeBytes, queuedBytes: this.#inFlightBytes, sentMs: this.#nowMs() }
  }

  onCommitted({ queuedBytes, sentMs }: Flight): void {
    this.#latencyMs = this.#nowMs() - sentMs
    const bytesPerMs = queuedBytes / Math.max(1, this.#latencyMs)
    this.#limitBytes = Math.max(MIN_WINDOW_BYTES, bytesPerMs * this.#maxQueueMs)
  }

  release({ sizeBytes }: Flight): void {
    this.#inFlightBytes -= sizeBytes
  }
}
