/**
 * Paces the starts of all handlers of a client. Handlers that compute would otherwise run back to back, and keep the
 * event loop from sending keep-alives and completions until the lease has expired.
 */
import type { Clock } from '../../../platform/world/index.ts'

/** No handler starts once a turn of the event loop has taken this long. */
const SLICE_MS = 50
/** The pause after such a turn, as a fraction of it. A round trip needs several turns. */
const REST_FRACTION = 1 / 50
const MAX_REST_MS = 50
const MAX_BURST = 256
/** A handler that blocks the event loop for longer counts as computing, until that many times its duration has passed. */
const COMPUTING_MS = 3
const COMPUTING_MEMORY = 10

export class Pacer {
  /** Changes between a handler's start and its end if it has waited for I/O. */
  turn = 0
  readonly #clock: Pick<Clock, 'monotonicMs' | 'setTimer'>
  readonly #waiting = new Set<() => void>()
  #sliceStartMs: number | undefined
  /** Whether the handler that started last may still compute in a microtask. */
  #isStarting = false
  /** Starts per turn. A handler may compute after its first wait, so this grows only as handlers prove short. */
  #burst = 1
  /** When the last handler started, if that was in this turn. */
  #startedMs: number | undefined
  #computingUntilMs = Number.NEGATIVE_INFINITY

  constructor(clock: Pick<Clock, 'monotonicMs' | 'setTimer'>) {
    this.#clock = clock
  }

  /** Calls `start` now or later, in the order of the calls. Call `onSettled` when its handler has. */
  admit(start: () => void): void {
    this.#waiting.add(start)
    if (!this.#isStarting) this.#startNext()
  }

  hasComputedRecently(): boolean {
    return this.#clock.monotonicMs() < this.#computingUntilMs
  }

  onSettled(): void {
    const nowMs = this.#clock.monotonicMs()
    const blockedMs = nowMs - (this.#startedMs ?? nowMs)
    if (blockedMs > COMPUTING_MS) this.#computingUntilMs = nowMs + COMPUTING_MEMORY * blockedMs
    this.#burst = Math.min(MAX_BURST, this.#burst + 1)
    this.#startNext()
  }

  #startNext(): void {
    this.#isStarting = false
    const [start] = this.#waiting
    if (start === undefined) return
    const nowMs = this.#clock.monotonicMs()
    if (this.#sliceStartMs === undefined) this.#beginSlice(nowMs)
    else if (nowMs - this.#sliceStartMs > SLICE_MS) return
    this.#waiting.delete(start)
    this.#isStarting = true
    this.#startedMs = nowMs
    start()
  }

  #beginSlice(startMs: number): void {
    this.#sliceStartMs = startMs
    this.#clock.setTimer(0, () => {
      this.turn++
      this.#startedMs = undefined
      const tookMs = this.#clock.monotonicMs() - startMs
      if (tookMs <= SLICE_MS) return this.#resume()
      this.#burst = 1
      return void this.#clock.setTimer(Math.min(MAX_REST_MS, tookMs * REST_FRACTION), () => this.#resume())
    })
  }

  #resume(): void {
    this.#sliceStartMs = undefined
    this.#isStarting = false
    // A timer for each, because microtasks run between timers.
    const count = Math.min(this.#burst, this.#waiting.size)
    for (let i = 0; i < count; i++) this.#clock.setTimer(0, () => this.#startNext())
  }
}
