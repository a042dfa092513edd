/** The jobs that a worker has started, for the shutdown of an embedded store. A back end cannot see BullMQ's own list. */
import { requeueActive } from './attempts.ts'
import type { BoundQueue } from './session.ts'

/** With `getNextJob`, another process may finish a job. */
const MAX_JOBS = 10_000
const POLL_MS = 20

export class RunningJobs {
  readonly #tokens = new Map<string, string>()
  readonly #bound: BoundQueue

  constructor(bound: BoundQueue) {
    this.#bound = bound
  }

  add(id: string, token: string): void {
    this.#tokens.set(id, token)
    if (this.#tokens.size > MAX_JOBS) this.#tokens.delete(this.#tokens.keys().next().value ?? id)
  }

  delete(id: string): void {
    this.#tokens.delete(id)
  }

  /** Requeues the jobs that have not finished in time. The stall check frees one for which that fails. */
  async drain(withinMs: number): Promise<void> {
    const { session } = this.#bound
    const { world, closed } = session.internals
    const untilMs = world.clock.monotonicMs() + withinMs
    while (this.#tokens.size > 0 && !closed.aborted && world.clock.monotonicMs() < untilMs) await session.pause(POLL_MS)
    const late = [...this.#tokens]
    this.#tokens.clear()
    await Promise.allSettled(
      late.map(async ([id, token]) => requeueActive({ ...this.#bound, id, token, persists: () => false })),
    )
  }
}
