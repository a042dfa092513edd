/**
 * Inspects thrown values. Applications may throw anything, even values that cannot be stringified, and errors from
 * another realm (jsdom, jest) fail `instanceof Error`.
 */

export function isError(thrown: unknown): thrown is Error {
  try {
    return thrown instanceof Error || Object.prototype.toString.call(thrown) === '[object Error]'
  } catch {
    return false
  }
}

/** Returns the stack trace, or else the message. Never throws. */
export function stackOf(thrown: unknown): string {
  try {
    return (isError(thrown) ? thrown.stack : undefined) ?? messageOf(thrown)
  } catch {
    return messageOf(thrown)
  }
}

/** Returns the value's `message`, or else the value as a string. Never throws. */
export function messageOf(thrown: unknown): string {
  try {
    const message = (thrown as { readonly message?: unknown } | undefined | null)?.message
    return typeof message === 'string' && message !== '' ? message : String(thrown)
  } catch {
    return 'something that cannot be read'
  }
}
