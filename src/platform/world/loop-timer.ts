/** A timeout for a peer's response, which does not blame the peer for a stall of this process's event loop. */
import type { Clock, Timer } from './clock.ts'

/** A timer that is this late shows that the event loop was blocked. */
export const BLOCKED_AFTER_MS = 100
/** A stall that ends within a step goes unnoticed, so it uses up at most one. */
const STEPS = 4
/** The share of a step that counts if it ends late. With none, a loop that is always late would never find a dead peer. */
const LATE_SHARE = 1 / 4

/**
 * Like `setTimer`, but counts only time in which the event loop ran. While it is blocked, no request is written and no
 * response is read, and afterwards timers run before reads. Never use it for a deadline that protects others, such as
 * the expiry of a lease.
 */
export function setLoopTimer(
  clock: Pick<Clock, 'monotonicMs' | 'setTimer'>,
  delayMs: number,
  callback: () => void,
): Required<Timer> {
  const stepMs = delayMs / STEPS
  let stepsLeft = STEPS
  let holdsProcess = true
  let timer: Timer

  function startStep(): void {
    const share = Math.min(1, stepsLeft)
    const dueMs = clock.monotonicMs() + share * stepMs
    timer = clock.setTimer(share * stepMs, () => {
      const wasBlocked = clock.monotonicMs() - dueMs >= BLOCKED_AFTER_MS
      stepsLeft -= wasBlocked ? LATE_SHARE : share
      return stepsLeft > 0 ? startStep() : callback()
    })
    if (!holdsProcess) timer.unref?.()
  }

  startStep()
  return {
    cancel: () => timer.cancel(),
    ref() {
      holdsProcess = true
      timer.ref?.()
    },
    unref() {
      holdsProcess = false
      timer.unref?.()
    },
  }
}
