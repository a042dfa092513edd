/** Lets an embedded store decide whether it keeps its process alive, and tells it when nothing else does. */
import type { EventLoopHold } from '../index.ts'
import { onProcessEnd } from './threads.ts'
import { time } from './time.ts'

const MAX_INTERVAL_MS = 2 ** 31 - 1

export function holdEventLoop(onIdle: () => void): EventLoopHold {
  const timer = time().setInterval(() => undefined, MAX_INTERVAL_MS)
  let hasWaited = false
  const stopListening = onProcessEnd('beforeExit', () => {
    // The application's own listeners of `beforeExit` may use the store, so they get one round first.
    hasWaited = !hasWaited
    time().setImmediate(hasWaited ? () => undefined : onIdle)
  })
  return {
    set: (isHeld) => void (isHeld ? timer.ref() : timer.unref()),
    close() {
      time().clearInterval(timer)
      stopListening()
    },
  }
}
