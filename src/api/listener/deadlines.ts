/** Expires the calls of one connection at their deadlines, using a single timer. */
import type { Clock, Timer } from '../../platform/world/index.ts'
import type { OpenCall } from './open-call.ts'

export interface Deadlines {
  /** Arms the timer for a call's deadline. Must be called whenever a call begins. */
  watch(deadlineMs: number): void
  stop(): void
}

export function createDeadlines(clock: Clock, calls: ReadonlyMap<number, OpenCall>): Deadlines {
  let timer: Timer | undefined
  let nextMs = Number.POSITIVE_INFINITY
  let isStopped = false

  const watch = (deadlineMs: number): void => {
    // The deadline timer is not reset when a call completes in time: letting it fire needlessly is cheaper.
    if (isStopped || deadlineMs >= nextMs) return
    timer?.cancel()
    nextMs = deadlineMs
    timer = clock.setTimer(Math.max(0, deadlineMs - clock.monotonicMs()), expire)
  }

  const expire = (): void => {
    const nowMs = clock.monotonicMs()
    let earliestMs = Number.POSITIVE_INFINITY
    nextMs = Number.POSITIVE_INFINITY
    for (const call of Array.from(calls.values())) {
      if (call.deadlineMs <= nowMs) call.expire()
      else earliestMs = Math.min(earliestMs, call.deadlineMs)
    }
    watch(earliestMs)
  }

  return {
    watch,
    stop() {
      isStopped = true
      timer?.cancel()
    },
  }
}
