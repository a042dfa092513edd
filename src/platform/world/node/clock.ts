/**
 * The clock, by `performance.now` and `setTimeout`. Node.js rounds delays down to whole milliseconds, may fire a
 * millisecond early, and cannot wait longer than 2^31-1 ms. The timers here never fire early and can wait for any time.
 */
import type { Clock } from '../index.ts'
import { sandboxWorld } from './sandbox.ts'
import { time } from './time.ts'
import type { Turns } from './turns.ts'

const MAX_TIMEOUT_MS = 2 ** 31 - 1

/** `onTimer` is called before the callback of each timer that has waited. */
export function createClock(turns: Turns, onTimer: (dueMs: number) => void): Clock {
  return {
    monotonicMs: () => time().performance.now(),
    wallMs: () => time().Date.now(),
    skips: sandboxWorld()?.clock.skips,
    setTimer(delayMs, callback) {
      const dueMs = time().performance.now() + Math.max(0, delayMs)
      let timeout: NodeJS.Timeout | undefined
      let immediate: NodeJS.Immediate | undefined
      let forget = (): void => {}
      let holdsProcess = true

      function waitFor(ms: number): void {
        timeout = time().setTimeout(wait, Math.min(Math.ceil(ms), MAX_TIMEOUT_MS))
        if (!holdsProcess) timeout.unref()
      }
      function ref(): void {
        holdsProcess = true
        timeout?.ref()
      }
      function unref(): void {
        holdsProcess = false
        timeout?.unref()
      }
      function wait(): void {
        const restMs = dueMs - time().performance.now()
        if (restMs > 0) return waitFor(restMs)
        forget()
        if (delayMs > 0) onTimer(dueMs)
        turns.enter(callback, undefined)
      }
      function cancel(): void {
        time().clearTimeout(timeout)
        time().clearImmediate(immediate)
        forget()
      }
      if (turns.stopped) return { cancel }
      forget = turns.onStop(cancel)
      // A timer that is due already also calls back in a turn of its own.
      if (delayMs > 0) waitFor(delayMs)
      else immediate = time().setImmediate(wait)
      return { cancel, ref, unref }
    },
  }
}
