/** Detects promises and thenables among application values. */

/** Whether `value` is a thenable. That includes the lazy queries of many database libraries. */
export function isAwaitable(value: unknown): boolean {
  try {
    return typeof (value as { readonly then?: unknown } | undefined | null)?.then === 'function'
  } catch {
    return false
  }
}

/**
 * Attaches a rejection handler, since an unhandled rejection kills the process. Other thenables are left alone, because
 * calling `then` would start a lazy query.
 */
export function handleRejection(value: unknown, rejected: (why: unknown) => void = () => undefined): void {
  if (!isAwaitable(value) || Object.prototype.toString.call(value) !== '[object Promise]') return
  ;(value as Promise<unknown>).then(undefined, rejected)
}
