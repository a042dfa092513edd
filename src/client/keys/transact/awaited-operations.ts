/**
 * Notices `await view.op.put(…)` in a transaction function, which looks like a write and is none. An async helper that
 * returns an operation awaits it too, so it counts only if it is still unused when the functions of that time have ended.
 */
import type { Operation } from '../transaction.ts'

const MAX_SUSPECTS = 16

type Suspect = { readonly calls: Set<object>; isExcused: boolean }

class TrackedOperation {
  readonly #onAwaited: (operation: Operation<unknown>) => void

  constructor(onAwaited: (operation: Operation<unknown>) => void) {
    this.#onAwaited = onAwaited
  }

  // oxlint-disable-next-line no-thenable -- `await` looks for this, and finds no function.
  get then(): undefined {
    this.#onAwaited(this as unknown as Operation<unknown>)
    return undefined
  }
}

export class AwaitedOperations {
  readonly #warn: () => void
  /** The runs of transaction functions that are under way. */
  readonly #calls = new Set<object>()
  readonly #suspects = new Map<Operation<unknown>, Suspect>()

  constructor(warn: () => void) {
    this.#warn = warn
  }

  /** Wraps the builders of `view.op` or `queue.op`. */
  tracking<Builders extends object>(builders: Builders): Builders {
    const all = Object.entries(builders as Record<string, (...args: unknown[]) => object>)
    const track = (operation: object): object =>
      this.#calls.size === 0 ? operation : Object.assign(new TrackedOperation(this.#onAwaited), operation)
    return Object.fromEntries(
      all.map(([name, build]) => [name, (...args: unknown[]) => track(build(...args))]),
    ) as Builders
  }

  begin(call: object): void {
    this.#calls.add(call)
  }

  /** A function that has thrown may not have reached its `tx.do`. */
  end(call: object, hasReturned: boolean): void {
    this.#calls.delete(call)
    for (const [operation, suspect] of this.#suspects) {
      if (suspect.calls.delete(call) && !hasReturned) suspect.isExcused = true
      if (suspect.calls.size > 0) continue
      this.#suspects.delete(operation)
      if (!suspect.isExcused) this.#warn()
    }
  }

  readonly #onAwaited = (operation: Operation<unknown>): void => {
    // A few suspects are enough for a warning, and keep this cheap.
    if (this.#calls.size === 0 || this.#suspects.size >= MAX_SUSPECTS) return
    const { request } = operation
    const get = (): typeof request => {
      this.#suspects.delete(operation)
      return request
    }
    // Whatever commits an operation reads its request.
    Object.defineProperty(operation, 'request', { get })
    this.#suspects.set(operation, { calls: new Set(this.#calls), isExcused: false })
  }
}
