/**
 * The browser World's turn scheduler: runs timer and socket callbacks one at a time. An exception stops the client and
 * is reported. End-of-turn callbacks run after all pending input.
 */
export interface Turns {
  readonly enter: (callback: () => void) => void
  readonly endOfTurn: (callback: () => void) => void
  /** Stops the client with this error. No callback runs afterwards. */
  readonly fail: (why: Error) => void
}

export function createTurns(onFail: (why: Error) => void): Turns {
  let isStopped = false
  let waiting: (() => void)[] = []
  // A `MessageChannel` is not throttled in background tabs, where timers are delayed by seconds.
  const { port1, port2 } = new MessageChannel()

  const fail = (why: Error): void => {
    if (isStopped) return
    isStopped = true
    onFail(why)
  }
  const enter = (callback: () => void): void => {
    if (isStopped) return
    try {
      callback()
    } catch (thrown) {
      fail(thrown instanceof Error ? thrown : new Error(String(thrown)))
    }
  }
  port1.addEventListener('message', () => {
    const batch = waiting
    waiting = []
    for (const callback of batch) enter(callback)
  })
  port1.start()
  return {
    enter,
    fail,
    endOfTurn(callback) {
      waiting.push(callback)
      if (waiting.length === 1) port2.postMessage(undefined)
    },
  }
}
