/** A writer's retry policy, which never gives up an upload, and what it learns about the target. */
import type { Failure } from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'
import type { Method, RetryPolicy } from './target-files.ts'

/** The next prune repeats a deletion that has failed for this long. */
const DELETE_FOR_MS = 30_000

export class TargetHealth implements RetryPolicy {
  /** The monotonic time of the last success. */
  answeredMs: number = -Infinity
  /** The last error, unless the target has recovered. */
  problem: Failure | undefined
  readonly #clock: World['clock']
  readonly #onRecovery: () => void
  #failingSinceMs: number | undefined
  /** A target that is full or read-only still answers polls, which must not end the outage. */
  #isPutFailing = false

  constructor({ clock }: World, onRecovery: () => void) {
    this.#clock = clock
    this.#onRecovery = onRecovery
  }

  get failingMs(): number {
    return this.#failingSinceMs === undefined ? 0 : this.#clock.monotonicMs() - this.#failingSinceMs
  }

  noteProblem(problem: Failure): void {
    this.problem = problem
    this.#failingSinceMs ??= this.#clock.monotonicMs()
  }

  shouldRetry(error: Failure, failingMs: number, method: Method): boolean {
    this.noteProblem(error)
    this.#isPutFailing ||= method === 'put'
    return method !== 'delete' || failingMs < DELETE_FOR_MS
  }

  onSuccess(method: Method): void {
    this.answeredMs = this.#clock.monotonicMs()
    if (this.#isPutFailing && method !== 'put') return
    this.#isPutFailing = false
    this.problem = this.#failingSinceMs = undefined
    this.#onRecovery()
  }
}
