/** The promise of a step, which notices a missing `await`, and that it has lost in a native combinator. */

/**
 * `Promise.race` passes the same two functions to all of its members, `Promise.all` the same second one, and
 * `Promise.any` the same first one. Once such a function has been called, the other members have lost.
 */
export type CalledReactions = WeakSet<object>

export class StepPromise<V> extends Promise<V> {
  isAwaited = false
  onAwaited: (() => void) | undefined
  /** Those of the latest `then`. */
  #reactions: readonly object[] = []
  #called: CalledReactions | undefined

  static {
    // `await` and the combinators read this. For any other value, they would hide behind a promise of their own.
    Reflect.defineProperty(this.prototype, 'constructor', {
      get(this: StepPromise<unknown>) {
        if (#reactions in this) this.#noteAwait()
        return Promise
      },
    })
  }

  /** A step may fail while the handler still awaits another, which must not end the process. */
  static following<V>(outcome: Promise<V>, called: CalledReactions): StepPromise<V> {
    const promise = new StepPromise<V>((resolve, reject) => void outcome.then(resolve, reject))
    promise.catch(() => undefined)
    promise.isAwaited = false
    promise.#called = called
    return promise
  }

  hasLost(): boolean {
    return this.#reactions.some((reaction) => this.#called?.has(reaction))
  }

  // oxlint-disable-next-line no-thenable -- the combinators call this.
  override then<A = V, B = never>(
    onResult?: ((value: V) => A | PromiseLike<A>) | null,
    onError?: ((error: unknown) => B | PromiseLike<B>) | null,
  ): Promise<A | B> {
    const next = super.then(onResult, onError)
    // A function that an application passes to several steps has a name.
    if (onResult?.name !== '' || onError?.name !== '') return next
    void super.then(
      () => this.#called?.add(onResult),
      () => this.#called?.add(onError),
    )
    this.#reactions = [onResult, onError]
    return next
  }

  #noteAwait(): void {
    this.isAwaited = true
    this.#reactions = []
    this.onAwaited?.()
  }
}
