/**
 * With peers, a server's published state may be stale. Concurrent reads then share one linearizable request to it as a
 * barrier: once that is answered, the state has every write that was acknowledged before it was sent. No clock is trusted.
 */
import type { Clock } from '../../platform/world/index.ts'

/** Resolves with whether the local server has answered. Never rejects. */
type SendBarrier = () => Promise<boolean>

const MAX_IN_FLIGHT = 2
/** After a failed barrier, reads go the ordinary way, which can fail over to another server. */
const PAUSE_MS = 2_000

export class ReadBarriers {
  readonly #clock: Clock
  readonly #send: SendBarrier
  #waiting: ((hasPassed: boolean) => void)[] = []
  #inFlight = 0
  #pausedUntilMs = Number.NEGATIVE_INFINITY

  constructor(clock: Clock, send: SendBarrier) {
    this.#clock = clock
    this.#send = send
  }

  isPaused(): boolean {
    return this.#clock.monotonicMs() < this.#pausedUntilMs
  }

  /** Resolves with false if the read must go to a server after all. */
  pass(): Promise<boolean> {
    return new Promise((resolve) => {
      if (this.#waiting.push(resolve) === 1) void Promise.resolve().then(() => this.#flush())
    })
  }

  /** A read never joins a barrier that was sent before it began. */
  #flush(): void {
    if (this.#inFlight === MAX_IN_FLIGHT || this.#waiting.length === 0) return
    const waiting = this.#waiting
    this.#waiting = []
    const release = (hasPassed: boolean): void => waiting.forEach((resolve) => resolve(hasPassed))
    // A lone read costs no more than its barrier would.
    if (waiting.length === 1 || this.isPaused()) return release(false)
    this.#inFlight++
    return void this.#send().then((hasPassed) => {
      this.#inFlight--
      if (!hasPassed) this.#pausedUntilMs = this.#clock.monotonicMs() + PAUSE_MS
      release(hasPassed)
      return this.#flush()
    })
  }
}
