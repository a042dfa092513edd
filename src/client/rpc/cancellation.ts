/** How the application cancels calls: by an AbortSignal, or by closing the client. */
import { failure, SkeinError, type Failure } from '../../platform/base/index.ts'

/** The error for calls on a closed client. Not retryable, or retry loops would never stop. */
export const CLOSED: Failure = {
  ...failure('connection-lost', 'the client is closed'),
  retryable: false,
  hint: 'Create a new client with Skein.connect.',
}

/** The error for an aborted operation that had no effect. Its `cause` is the signal's reason. */
export function cancelled(what: string, signal: AbortSignal | undefined): SkeinError {
  return new SkeinError(failure('cancelled', `${what} was cancelled by its AbortSignal`), { cause: signal?.reason })
}

/**
 * Shares one listener per AbortSignal. Hundreds of calls may use one signal, and Node.js warns of a leak above ten
 * listeners.
 */
export interface Signals {
  /** Calls `callback` once on abort, but not if `signal` is already aborted. Returns an unsubscribe function. */
  on(signal: AbortSignal | undefined, callback: () => void): () => void
}

export function createSignals(): Signals {
  const subscriptions = new WeakMap<AbortSignal, { readonly callbacks: Set<() => void>; readonly notify: () => void }>()
  return {
    on(signal, callback) {
      if (signal === undefined || signal.aborted) return () => undefined
      let listener = subscriptions.get(signal)
      if (listener === undefined) {
        const callbacks = new Set<() => void>()
        const notify = (): void => {
          // An abort callback may unsubscribe other callbacks, which must then be skipped.
          for (const call of Array.from(callbacks)) if (callbacks.delete(call)) call()
        }
        listener = { callbacks, notify }
        subscriptions.set(signal, listener)
      }
      const { callbacks, notify } = listener
      // Wrap the callback, since the same function may be registered twice.
      const call = (): void => callback()
      if (callbacks.size === 0) signal.addEventListener('abort', notify)
      callbacks.add(call)
      return () => {
        if (callbacks.delete(call) && callbacks.size === 0) signal.removeEventListener('abort', notify)
      }
    },
  }
}
