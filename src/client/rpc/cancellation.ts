/** Errors for calls that the application cancelled, by a signal or by closing the client. */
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
