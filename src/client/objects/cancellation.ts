/** Ends the waits of an object call when its signal aborts or the client closes. */
import { SkeinError } from '../../platform/base/index.ts'
import { cancelled, CLOSED, type CallOptions, type Calls } from '../rpc/index.ts'

export type ClientSignals = { readonly calls: Pick<Calls, 'signals'>; readonly closed: AbortSignal }

/** Awaits `promise`, but rejects as soon as the signal aborts or the client closes. */
export function untilAborted<T>(
  { calls, closed }: ClientSignals,
  { signal }: CallOptions,
  promise: Promise<T>,
): Promise<T> {
  return new Promise((resolve, reject) => {
    const onAbort = (): void => reject(closed.aborted ? new SkeinError(CLOSED) : cancelled('the call', signal))
    if (closed.aborted || signal?.aborted === true) onAbort()
    const subscriptions = [calls.signals.on(signal, onAbort), calls.signals.on(closed, onAbort)]
    void promise.then(resolve, reject).finally(() => subscriptions.forEach((unsubscribe) => unsubscribe()))
  })
}
