/** The timer by which a client waits for a schedule's next tick. */
import type { Clock, Timer } from '../../../platform/world/index.ts'
import { MAX_TIMER_MS } from './schedule.ts'

/** Calls back after `leftMs` or `MAX_TIMER_MS`, whichever is less. A simulation may skip time up to the tick. */
export function setTickTimer(clock: Clock, leftMs: number, callback: () => void): Timer {
  const leaveSkips = clock.skips?.expect(leftMs)
  const timer = clock.setTimer(Math.min(MAX_TIMER_MS, leftMs), () => {
    leaveSkips?.()
    callback()
  })
  return {
    cancel() {
      leaveSkips?.()
      timer.cancel()
    },
  }
}
