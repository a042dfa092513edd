/** A clock that a test advances, for code that needs no simulated disk or network. */
import type { Clock } from './clock.ts'

export type ManualClock = Clock & {
  /** Runs the timers that become due, each at its time. */
  readonly advance: (ms: number) => void
  readonly pendingTimers: () => number
}

export function manualClock(): ManualClock {
  // Not 0, which would hide a sum in place of a difference.
  let nowMs = 1_000_000
  const timers = new Set<{ readonly dueMs: number; readonly callback: () => void }>()
  const earliest = () => [...timers].toSorted((a, b) => a.dueMs - b.dueMs)[0]
  return {
    monotonicMs: () => nowMs,
    wallMs: () => 1_700_000_000_000 + nowMs,
    setTimer(delayMs, callback) {
      const timer = { dueMs: nowMs + delayMs, callback }
      timers.add(timer)
      return { cancel: () => void timers.delete(timer) }
    },
    advance(ms) {
      const untilMs = nowMs + ms
      for (let timer = earliest(); timer !== undefined && timer.dueMs <= untilMs; timer = earliest()) {
        timers.delete(timer)
        nowMs = timer.dueMs
        timer.callback()
      }
      nowMs = untilMs
    },
    pendingTimers: () => timers.size,
  }
}
