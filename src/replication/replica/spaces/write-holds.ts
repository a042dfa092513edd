/**
 * Pauses this replica's proposals while a backup holds an unsharded space. Holds give a backup only progress, never
 * safety, so they are not replicated state: each replica pauses when it applies the `hold`, and no write is rejected.
 */
import type { LogIndex } from '../../../platform/base/index.ts'
import type { Clock, Timer } from '../../../platform/world/index.ts'

/** Beyond these limits a write is proposed at once. */
const MAX_PAUSED = 10_000
const MAX_PAUSED_BYTES = 64 * 1024 * 1024

export class WriteHolds {
  readonly #clock: Clock
  readonly #maxMs: number
  readonly #holds = new Set<LogIndex>()
  #paused: (() => void)[] = []
  #pausedBytes = 0
  #timer: Timer | undefined

  /** Holds that overlap end together, `maxMs` after the first, so that no write waits longer. */
  constructor(clock: Clock, maxMs: number) {
    this.#clock = clock
    this.#maxMs = maxMs
  }

  add(hold: LogIndex): void {
    this.#holds.add(hold)
    this.#timer ??= this.#clock.setTimer(this.#maxMs, () => this.resume())
  }

  release(hold: LogIndex): void {
    if (!this.#holds.delete(hold) || this.#holds.size > 0) return
    // Not at once: the caller is applying an entry.
    this.#timer?.cancel()
    this.#timer = this.#clock.setTimer(0, () => this.resume())
  }

  /** Returns true if `propose` will be called later, in the order of these calls. */
  pauses(sizeBytes: number, propose: () => void): boolean {
    if (this.#timer === undefined) return false
    if (this.#paused.length >= MAX_PAUSED || this.#pausedBytes + sizeBytes > MAX_PAUSED_BYTES) return false
    this.#paused.push(propose)
    this.#pausedBytes += sizeBytes
    return true
  }

  /** Ends all holds. */
  resume(): void {
    const paused = this.#paused
    this.#timer?.cancel()
    this.#timer = undefined
    this.#holds.clear()
    this.#paused = []
    this.#pausedBytes = 0
    for (const propose of paused) propose()
  }
}
