/**
 * Bounds unread response bytes across all connections. A per-connection limit alone would let thousands of connections
 * exhaust memory.
 *
 * Guarantees: (1) above `maxBytes`, clients are disconnected, longest stalled first, so slow readers go last; (2) there
 * is no cost while clients keep reading.
 */
import type { Clock } from '../../platform/world/index.ts'

export interface BacklogConnection {
  /** Closes the connection, freeing its buffered output. */
  giveUp(reason: string): void
}

type PendingOutput = { bytes: number; takenMs: number }

/**
 * A client with fewer unread response bytes than this is never disconnected, because that would free almost no memory.
 */
const SMALL_BYTES = 65_536

export class Backlog {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #maxBytes: number
  readonly #holders: Map<BacklogConnection, PendingOutput> = new Map()
  #totalBytes = 0

  constructor(clock: Pick<Clock, 'monotonicMs'>, maxBytes: number) {
    this.#clock = clock
    this.#maxBytes = maxBytes
  }

  get totalBytes(): number {
    return this.#totalBytes
  }

  /**
   * Records a connection's unread response bytes; call after each flush. May close this or other connections to enforce
   * the total limit.
   */
  holds(holder: BacklogConnection, bytes: number): void {
    const backlog = this.#holders.get(holder)
    if (bytes < SMALL_BYTES) {
      if (backlog !== undefined) this.#forget(holder, backlog)
      return
    }
    if (backlog === undefined) this.#holders.set(holder, { bytes, takenMs: this.#clock.monotonicMs() })
    else {
      if (bytes < backlog.bytes) backlog.takenMs = this.#clock.monotonicMs()
      this.#totalBytes -= backlog.bytes
      backlog.bytes = bytes
    }
    this.#totalBytes += bytes
    while (this.#totalBytes > this.#maxBytes) this.#endOldest()
  }

  #forget(holder: BacklogConnection, backlog: PendingOutput): void {
    this.#holders.delete(holder)
    this.#totalBytes -= backlog.bytes
  }

  #endOldest(): void {
    let oldest: readonly [BacklogConnection, PendingOutput] | undefined
    for (const entry of this.#holders) if (oldest === undefined || entry[1].takenMs < oldest[1].takenMs) oldest = entry
    if (oldest === undefined) return
    this.#forget(...oldest)
    oldest[0].giveUp(`it does not read its answers, and all clients together leave ${this.#maxBytes} bytes unread`)
  }
}
