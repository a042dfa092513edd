/**
 * A simulated process's clocks, with their own drift and offset. Timers follow the monotonic clock and never fire
 * early, whatever the faults.
 */
import type { Clock } from '../../platform/world/index.ts'
import type { SimCore, SimHost } from './host.ts'
import type { SimEvent } from './scheduler.ts'

/** Wall clocks show 2026-01-01T00:00:00Z when a simulation begins. */
export const EPOCH_MS = 1_767_225_600_000

/**
 * The clock of a machine, which outlives the process. `trueMs` is simulated time, and `localMs` is what the machine's
 * monotonic clock shows.
 */
export interface SimClockState {
  /** Sets the local milliseconds per simulated millisecond; 0 freezes the clock. The clock does not jump. */
  setRate(rate: number): void
  /**
   * Sets the clock's drift rate until the returned function is called. If several drifts overlap, a rate of 0 wins,
   * otherwise the latest.
   */
  drift(rate: number): () => void
  /** Makes the wall and monotonic clocks jump forward. Timers that were due in between fire at once. */
  leap(byMs: number): void
  /** Makes the wall clock jump by this much. The monotonic clock does not change. */
  jumpWall(byMs: number): void
  /**
   * Freezes the wall clock until the returned function is called. It then jumps to the time it would have shown without
   * the freeze.
   */
  freezeWall(): () => void
  localMs(trueMs: number): number
  /** The simulated time at which the monotonic clock reaches `localMs`; Infinity if the clock is frozen. */
  trueMs(localMs: number): number
  wallMs(trueMs: number): number
  /**
   * Called when the monotonic clock jumps or changes its rate, so that timers can be rescheduled. There is only one
   * listener.
   */
  onChange: () => void
  /** The number of pending timers in the current incarnation. */
  timers: () => number
}

export function createClockState(core: SimCore): SimClockState {
  let rate = 1
  let trueBase = 0
  let localBase = 0
  let wallOffset = 0
  const drifts: { readonly rate: number }[] = []
  /** The wall clock's reading for each active freeze. If freezes overlap, the earliest applies. */
  const frozen = new Set<{ readonly wallMs: number }>()
  const localMs = (trueMs: number): number => localBase + (trueMs - trueBase) * rate
  const wallMs = (trueMs: number): number => {
    for (const first of frozen) return first.wallMs
    return EPOCH_MS + wallOffset + localMs(trueMs)
  }
  const goOn = (fromMs: number, next: number): void => {
    localBase = fromMs
    trueBase = core.scheduler.nowMs
    rate = next
    state.onChange()
  }
  const setRate = (next: number): void => goOn(localMs(core.scheduler.nowMs), next)
  const settle = (): void => setRate(drifts.some((one) => one.rate === 0) ? 0 : (drifts.at(-1)?.rate ?? 1))
  const state: SimClockState = {
    setRate,
    drift(next) {
      const one = { rate: next }
      drifts.push(one)
      settle()
      return () => {
        const at = drifts.indexOf(one)
        if (at < 0) return
        drifts.splice(at, 1)
        settle()
      }
    },
    leap: (byMs) => goOn(localMs(core.scheduler.nowMs) + byMs, rate),
    jumpWall(byMs) {
      wallOffset += byMs
    },
    freezeWall() {
      const one = { wallMs: wallMs(core.scheduler.nowMs) }
      frozen.add(one)
      return () => void frozen.delete(one)
    },
    localMs,
    trueMs: (local) => (local <= localBase ? trueBase : trueBase + (local - localBase) / rate),
    wallMs,
    onChange() {},
    timers: () => 0,
  }
  return state
}

/** Extra delay for a timer that floating-point rounding would otherwise fire slightly too early. */
const ROUNDING_MS = 2 ** -20

export function createSimClock(core: SimCore, host: SimHost, state: SimClockState): Clock {
  const { scheduler, trace } = core
  let timers = 0
  /** One function per pending timer, which reschedules it after a clock change. */
  const waiting = new Set<() => void>()
  state.onChange = () => {
    for (const reschedule of waiting) reschedule()
  }
  state.timers = () => waiting.size
  return {
    monotonicMs: () => state.localMs(scheduler.nowMs),
    wallMs: () => state.wallMs(scheduler.nowMs),
    setTimer(delayMs, callback) {
      const id = ++timers
      const dueMs = state.localMs(scheduler.nowMs) + Math.max(0, delayMs)
      let event: SimEvent | undefined
      let isCancelled = false
      const wait = (leastMs: number): void => {
        const atMs = state.trueMs(dueMs)
        event = atMs === Number.POSITIVE_INFINITY ? undefined : scheduler.at(Math.max(atMs, leastMs), due)
      }
      const reschedule = (): void => {
        if (event !== undefined) scheduler.cancel(event)
        wait(0)
      }
      function due(): void {
        if (!host.alive || isCancelled) return
        if (state.localMs(scheduler.nowMs) < dueMs) return wait(scheduler.nowMs + ROUNDING_MS)
        waiting.delete(reschedule)
        // The process is paused or busy, so queue the timer's callback. The timer can still be cancelled until it runs.
        if (host.pace.isHeld()) return host.pace.wait(due)
        trace.add('timer', host.process, id, 0, 0)
        host.enter(callback, undefined)
      }
      waiting.add(reschedule)
      wait(0)
      return {
        cancel() {
          isCancelled = true
          waiting.delete(reschedule)
          if (event !== undefined) scheduler.cancel(event)
        },
      }
    },
  }
}
