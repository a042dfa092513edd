/** The promise of a step, which notices a missing `await`. */

export class StepPromise<V> extends Promise<V> {
  isAwaited = false

  /** A step may fail while the handler still awaits another, which must not end the process. */
  static following<V>(outcome: Promise<V>): StepPromise<V> {
    const promise = new StepPromise<V>((resolve, reject) => void outcome.then(resolve, reject))
    promise.catch(() => undefined)
    promise.isAwaited = false
    return promise
  }

  // oxlint-disable-next-line no-thenable -- `await` calls this for a subclass.
  override then<A = V, B = never>(
    onResult?: ((value: V) => A | PromiseLike<A>) | null,
    onError?: ((error: unknown) => B | PromiseLike<B>) | null,
  ): Promise<A | B> {
    this.isAwaited = true
    return super.then(onResult, onError)
  }
}
