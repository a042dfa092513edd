/**
 * The promise of `job.continue`, which acts only once something follows it. `await` does so at once. An async function follows
 * the promise that it returns only after its `finally` blocks, so their steps still belong to the run.
 */
export class Continuation extends Promise<never> {
  #act: (() => void) | undefined

  static override get [Symbol.species](): PromiseConstructor {
    return Promise
  }

  static of(act: () => Promise<void>): Continuation {
    let follow: (outcome: Promise<never>) => void
    const promise = new Continuation((resolve) => (follow = resolve))
    promise.#act = () => follow(act() as Promise<never>)
    return promise
  }

  // oxlint-disable-next-line no-thenable -- `await` and `return` call this.
  override then<A = never, B = never>(
    onResult?: ((value: never) => A | PromiseLike<A>) | null,
    onError?: ((error: unknown) => B | PromiseLike<B>) | null,
  ): Promise<A | B> {
    const act = this.#act
    this.#act = undefined
    act?.()
    return super.then(onResult, onError)
  }
}
