/** A transaction that better-auth has begun, in which the adapter's calls behave as on one connection to PostgreSQL. */
import type { Tx } from '../index.ts'

/** Runs a function in a transaction of its own, or in the one that better-auth has begun. */
export type AdapterTransact = <R>(body: (tx: Tx) => Promise<R>) => Promise<R>

/** What an endpoint of better-auth has prepared for its response. */
export type AuthEndpoint = {
  readonly responseHeaders?: Headers | undefined
  readonly context: { readonly newSession: unknown; setNewSession(session: unknown): void }
}

/**
 * Calls run one after the other, or two would read the same row or serial id, and one write would be lost. A failed call
 * may have written a part, so it aborts the transaction, even if `body` catches its error.
 */
export async function shareTransaction<R>(tx: Tx, body: (transact: AdapterTransact) => Promise<R>): Promise<R> {
  const errors: unknown[] = []
  let last: Promise<unknown> = Promise.resolve()
  const result = await body((call) => {
    const calling = last.then(async () => call(tx))
    last = calling.catch((error: unknown) => errors.push(error))
    return calling
  })
  await last
  if (errors.length > 0) throw errors[0]
  return result
}

/**
 * Returns the function to call before each run. A sign-up sets its cookies before the commit. If that conflicts and the
 * next run refuses, they would log the browser in as a user who does not exist.
 */
export function savepointOf(endpoint: AuthEndpoint | undefined): () => void {
  if (endpoint === undefined) return () => undefined
  const { responseHeaders, context } = endpoint
  const { newSession } = context
  const cookies = responseHeaders?.getSetCookie() ?? []
  let isFirstRun = true
  return () => {
    if (!isFirstRun) {
      context.setNewSession(newSession)
      responseHeaders?.delete('set-cookie')
      for (const cookie of cookies) responseHeaders?.append('set-cookie', cookie)
    }
    isFirstRun = false
  }
}
