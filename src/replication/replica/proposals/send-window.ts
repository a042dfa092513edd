/**
 * Flow control for a server's proposals. They share a connection with heartbeats and lease renewals, both on their way
 * to the leader and as appends, so a burst that queued there would depose the leader. The window holds what the group
 * commits, at its last measured rate, in its idle latency plus `maxQueueMs`. The rest waits at this server.
 */

/** Ordinary loads never fill this, however slow a commit is. */
const MIN_WINDOW_BYTES = 262_144
/** A proposal that has waited is sent only with this many commit latencies left. */
const DEADLINE_MARGIN = 2
/** A latency above this multiple of `maxQueueMs` was a stall, which says nothing about the next commit. */
const STALL_FACTOR = 4
/** Limits the idle latency, in `maxQueueMs`, because it may include the queues of other servers. */
const MAX_IDLE_FACTOR = 2
/** Proposals up to this size, such as those of leases and membership, are worth sending however late. */
const SMALL_BYTES = 4_096

/** A sent proposal. `queuedBytes` is its size plus that of the proposals in flight before it. */
export type Flight = { readonly sizeBytes: number; readonly queuedBytes: number; readonly sentMs: number }

export class SendWindow {
  readonly #nowMs: () => number
  readonly #maxQueueMs: number
  #inFlightBytes = 0
  #limitBytes = MIN_WINDOW_BYTES
  #latencyMs = 0
  #idleLatencyMs = 0
  #committedMs = Number.NEGATIVE_INFINITY

  constructor(nowMs: () => number, maxQueueMs: number) {
    this.#nowMs = nowMs
    this.#maxQueueMs = maxQueueMs
  }

  /** While this is positive, one more proposal of any size may be sent. */
  freeBytes(): number {
    return this.#limitBytes - this.#inFlightBytes
  }

  /** Under overload, a FIFO queue would otherwise fill the link with proposals that time out on their way. */
  isWorthSending(sizeBytes: number, deadlineMs: number): boolean {
    if (sizeBytes <= SMALL_BYTES) return true
    const expectedMs = Math.min(this.#latencyMs, STALL_FACTOR * this.#maxQueueMs)
    return this.#nowMs() + DEADLINE_MARGIN * expectedMs < deadlineMs
  }

  /** Tells overload from a group that commits nothing, whose clients should try another server. */
  isAdvancing(): boolean {
    return this.#nowMs() - this.#committedMs < DEADLINE_MARGIN * STALL_FACTOR * this.#maxQueueMs
  }

  onSent(sizeBytes: number): Flight {
    this.#inFlightBytes += sizeBytes
    return { sizeBytes, queuedBytes: this.#inFlightBytes, sentMs: this.#nowMs() }
  }

  onCommitted({ sizeBytes, queuedBytes, sentMs }: Flight): void {
    this.#committedMs = this.#nowMs()
    this.#latencyMs = this.#committedMs - sentMs
    const wasAlone = queuedBytes === sizeBytes
    this.#idleLatencyMs = Math.min(this.#latencyMs, wasAlone ? MAX_IDLE_FACTOR * this.#maxQueueMs : this.#idleLatencyMs)
    const bytesPerMs = queuedBytes / Math.max(1, this.#latencyMs)
    this.#limitBytes = Math.max(MIN_WINDOW_BYTES, bytesPerMs * (this.#idleLatencyMs + this.#maxQueueMs))
  }

  release({ sizeBytes }: Flight): void {
    this.#inFlightBytes -= sizeBytes
  }
}
