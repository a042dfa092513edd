/**
 * Simulates CPU scheduling: a paused process (SIGSTOP) runs no turns, and a slow one takes time per turn. Turns queue
 * meanwhile, while the kernel's I/O and timers continue.
 */
import type { Scheduler } from './scheduler.ts'

export interface SimCpu {
  /** Returns whether a turn must wait. If so, call `wait`. */
  isHeld(): boolean
  /**
   * Calls `begin` when a turn may begin, in the order of the calls. `begin` begins one turn at most, or calls `wait`
   * again.
   */
  wait(begin: () => void): void
  /** Called when a turn begins. */
  began(): void
  isPaused(): boolean
  /** Called when a turn has ended. */
  ended(): void
  /** Stops the process until the returned function is called. Of several pauses, the last one to end counts. */
  pause(): () => void
  /**
   * Makes each turn take this long until the returned function is called. Of several such times the longest counts.
   * What a turn sends leaves at its beginning.
   */
  slow(turnMs: number): () => void
  /** Called when the process exits. Drops queued turns and pauses, but the CPU stays slow. */
  clear(): void
}

export function createSimCpu(scheduler: Scheduler): SimCpu {
  const slownesses = new Set<{ readonly turnMs: number }>()
  let pauses = new Set<object>()
  let waiting: (() => void)[] = []
  let turnMs = 0
  let busyUntilMs = 0
  /** True between the call of a waiting `begin` and the start of its turn. */
  let isCalled = false
  let isScheduled = false

  /** Each waiting call gets an event of its own, so that continuations of code that awaits can run in between. */
  function schedule(): void {
    if (isScheduled || waiting.length === 0 || pauses.size > 0) return
    isScheduled = true
    scheduler.at(busyUntilMs, () => {
      isScheduled = false
      if (pauses.size > 0) return
      const next = waiting.shift()
      isCalled = true
      next?.()
      isCalled = false
      schedule()
    })
  }

  return {
    isHeld: () => !isCalled && (pauses.size > 0 || waiting.length > 0 || busyUntilMs > scheduler.nowMs),
    isPaused: () => pauses.size > 0,
    wait(begin) {
      waiting.push(begin)
      schedule()
    },
    began() {
      isCalled = false
    },
    ended() {
      if (turnMs > 0) busyUntilMs = scheduler.nowMs + turnMs
    },
    pause() {
      const one = {}
      pauses.add(one)
      return () => {
        if (pauses.delete(one)) schedule()
      }
    },
    slow(ms) {
      const one = { turnMs: ms }
      const settle = (): void => {
        turnMs = 0
        for (const each of slownesses) turnMs = Math.max(turnMs, each.turnMs)
      }
      slownesses.add(one)
      settle()
      return () => {
        slownesses.delete(one)
        settle()
      }
    },
    clear() {
      waiting = []
      pauses = new Set()
      busyUntilMs = 0
    },
  }
}
