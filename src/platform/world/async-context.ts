/** Asynchronous contexts: the application's `AsyncLocalStorage` stores, and Skein's own. */

/** Each call starts from the captured stores, whatever an earlier one has entered. */
type InContext = <R>(body: () => R) => R

export type AsyncContext = {
  run<R>(value: unknown, body: () => R): R
  getStore(): unknown
  /** Captures the current stores of every `AsyncLocalStorage`. */
  capture(): InContext
}

/** Binds an application's function to the current context. Returns anything else as it is, for the caller to refuse. */
export function bindContext<F>(context: AsyncContext | undefined, given: F): F {
  if (context === undefined || typeof given !== 'function') return given
  const inContext = context.capture()
  return ((...args: readonly unknown[]): unknown =>
    inContext((): unknown => Reflect.apply(given, undefined, args))) as F
}
