/**
 * Simulates CPU scheduling: a paused process (SIGSTOP) runs no turns, and a slow one takes time per turn. Turns queue
 * meanwhile, while the kernel's I/O and timers continue.
 */
import type { Scheduler } from './scheduler.ts'

export interface SimCpu {
  /** Whether the process's next event-loop turn must wait because it is paused or busy. If so, call `wait`. */
  isHeld(): boolean
  /**
   * Queues `begin` until the process may run a turn, in FIFO order. `begin` must start at most one turn, or call `wait`
   * again.
   */
  wait(begin: () => void): void
  began(): void
  isPaused(): boolean
  /** Called after each event-loop turn. A slow CPU then stays busy for the turn's duration. */
  ended(): void
  /**
   * Pauses the process until the returned function is called. With overlapping pauses, it resumes when the last one
   * ends.
   */
  pause(): () => void
  /**
   * Makes each event-loop turn take `turnMs` until the returned function is called. With several slowdowns the longest
   * applies. A turn's messages leave at its start.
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
  /** True from when a queued `begin` callback is called until its turn starts. */
  let isCalled = false
  let isScheduled = false

  /**
   * Schedules the next queued turn. Each gets its own simulator event, so that promise continuations can run in
   * between.
   */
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
