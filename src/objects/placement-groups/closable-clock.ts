/** A clock whose timers can all be cancelled at once, so that none keeps a stopped process alive. */
import type { Clock, Timer } from '../../platform/world/index.ts'

export type ClosableClock = { readonly clock: Clock; readonly close: () => void }

export function createClosableClock(clock: Clock): ClosableClock {
  const timers = new Set<Timer>()
  let isClosed = false
  return {
    clock: {
      monotonicMs: () => clock.monotonicMs(),
      wallMs: () => clock.wallMs(),
      setTimer(delayMs, callback) {
        if (isClosed) return { cancel() {} }
        const timer = clock.setTimer(delayMs, () => {
          timers.delete(closableTimer)
          callback()
        })
        const closableTimer: Timer = {
          cancel() {
            timers.delete(closableTimer)
            timer.cancel()
          },
        }
        timers.add(closableTimer)
        return closableTimer
      },
    },
    close() {
      isClosed = true
      for (const timer of timers) timer.cancel()
    },
  }
}
