/**
 * Serializes the `lmdb` package's write transactions: the next starts only after it has handled the previous result.
 *
 * Works around a race. The pool thread releases the write lock before recording its result, so the next transaction can
 * fail and report first. lmdb then loses that error and never answers its caller; with a third transaction it could
 * swap results. Writes that arrive meanwhile join the next transaction.
 */

/** The internal method that the `lmdb` package calls to write a transaction. It is not in its published types. */
export type Writer = {
  /** Starts a write transaction. `onStatus` receives 0 on success, or an error number. */
  startWriting(address: number, onStatus: (status: number) => unknown): void
}

/** Calls back, possibly synchronously, once lmdb has handled the results of all finished transactions. */
export type WhenReported = (then: () => void) => void

export function serializeWrites(writer: Writer): WhenReported {
  const begin = writer.startWriting.bind(writer)
  const waiting: (() => void)[] = []
  let listening: (() => void)[] = []
  let isWriting = false
  const start = (address: number, onStatus: (status: number) => unknown): void => {
    isWriting = true
    begin(address, (status) => {
      onStatus(status)
      isWriting = false
      const callbacks = listening
      listening = []
      for (const then of callbacks) then()
      waiting.shift()?.()
    })
  }
  // lmdb's `startWriting` method is read-only, so shadow it with an own property.
  Object.defineProperty(writer, 'startWriting', {
    value: (...transaction: Parameters<typeof start>): void => {
      if (isWriting) waiting.push(() => start(...transaction))
      else start(...transaction)
    },
  })
  return (then) => {
    if (isWriting) listening.push(then)
    else then()
  }
}
