/** A FIFO semaphore for the calls of `client.bucket`. */
import type { CallOptions } from '../rpc/index.ts'
import { untilAborted, type ClientSignals } from './cancellation.ts'

export class Slots {
  readonly #client: ClientSignals
  /** Oldest first. */
  readonly #waiting = new Set<() => void>()
  #free: number

  constructor(client: ClientSignals, count: number) {
    this.#client = client
    this.#free = count
  }

  /** Waits for a slot, which the caller must release. Rejects, without one, if the call is cancelled. */
  async acquire(options: CallOptions): Promise<void> {
    if (this.#free > 0) return void this.#free--
    let start = (): void => {}
    const turn = new Promise<void>((resolve) => this.#waiting.add((start = resolve)))
    await untilAborted(this.#client, options, turn).catch((error: unknown) => {
      const wasGranted = !this.#waiting.delete(start)
      if (wasGranted) this.release()
      throw error
    })
  }

  release(): void {
    const [next] = this.#waiting
    if (next === undefined) return void this.#free++
    this.#waiting.delete(next)
    next()
  }
}
