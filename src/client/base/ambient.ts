/** Tells a call of the client inside which of the application's functions it was made, such as a step's body. */
import type { World } from '../../platform/world/index.ts'

type AmbientHost = Pick<World, 'asyncContext'>
type Values = ReadonlyMap<object, unknown> | undefined

/** Sockets and timers keep the context in which they were created, so a value must not refer to much memory. */
export class Ambient<T> {
  /** Stands in where the World has no asynchronous context, until a function's first `await`. */
  #current: T | undefined

  get({ asyncContext }: AmbientHost): T | undefined {
    return asyncContext === undefined
      ? this.#current
      : ((asyncContext.getStore() as Values)?.get(this) as T | undefined)
  }

  run<R>({ asyncContext }: AmbientHost, value: T | undefined, body: () => R): R {
    if (asyncContext !== undefined)
      return asyncContext.run(new Map(asyncContext.getStore() as Values).set(this, value), body)
    const outer = this.#current
    this.#current = value
    try {
      return body()
    } finally {
      this.#current = outer
    }
  }
}
