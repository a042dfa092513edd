/** Clock and randomness on web APIs, for both browsers and Node.js. */
import type { World } from '../index.ts'

/** The maximum delay that `setTimeout` accepts. */
const MAX_TIMEOUT_MS = 2 ** 31 - 1

export const webClock: World['clock'] = {
  monotonicMs: () => performance.now(),
  wallMs: () => Date.now(),
  setTimer(delayMs, callback) {
    const timer = setTimeout(callback, Math.min(MAX_TIMEOUT_MS, Math.max(0, delayMs)))
    return { cancel: () => clearTimeout(timer) }
  },
}

/**
 * A clock for browser pages. Hidden tabs throttle timers to once a minute but get messages from other tabs immediately.
 * `runLate` fires the overdue timers.
 */
export function createPageClock(): World['clock'] & { runLate(): void } {
  const waiting = new Set<{ readonly dueMs: number; readonly run: () => void }>()
  return {
    ...webClock,
    setTimer(delayMs, callback) {
      const run = (): void => {
        cancel()
        callback()
      }
      const entry = { dueMs: webClock.monotonicMs() + delayMs, run }
      const timer = webClock.setTimer(delayMs, run)
      const cancel = (): void => {
        timer.cancel()
        waiting.delete(entry)
      }
      waiting.add(entry)
      return { cancel }
    },
    runLate() {
      const nowMs = webClock.monotonicMs()
      for (const entry of Array.from(waiting)) if (entry.dueMs < nowMs && waiting.has(entry)) entry.run()
    },
  }
}

export const webRandom: World['random'] = {
  fraction: () => Math.random(),
  bytes: (count) => crypto.getRandomValues(new Uint8Array(count)),
}
