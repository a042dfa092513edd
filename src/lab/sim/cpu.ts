/**
 * Simulates CPU scheduling: a paused process (SIGSTOP) runs no turns, and a slow one takes time per turn. Turns queue
 * meanwhile, while the kernel's I/O and timers continue.
 *
 * A scenario may also model CPU time. Then each turn, received byte and request has a cost.
 */
import type { Cpu, CpuWork } from '../../platform/world/index.ts'
import type { Scheduler } from './scheduler.ts'

/** CPU time of a turn, and of a received byte. Not scaled, so heartbeats and snapshots stay as cheap as they are. */
const TURN_MS = 0.02
const BYTE_MS = 0.000_01
/**
 * CPU time of requests before scaling: that of unbatched real ones, so that a short queue is enough to wait. A turn with any of them pays `batch` once, so batching saves time. */
export const REQUEST_MS: Readonly<Record<CpuWork | 'batch', number>> = {
  write: 0.8,
  apply: 0.6,
  read: 0.6,
  relay: 0.6,
  batch: 0.1,
}

/** Totals since the process was created. `waitedMs` is the time that its turns spent queued. */
export type CpuUsage = { readonly busyMs: number; readonly waitedMs: number; readonly turns: number }

export interface SimCpu {
  /** Starts modelling CPU time, with the cost of requests multiplied by `costFactor`. Returns the World's side. */
  model(costFactor: number): Cpu
  isModelled(): boolean
  /** Adds the cost of received bytes to the next turn. */
  received(sizeBytes: number): void
  usage(): CpuUsage
  /** When a sample last found the process busy enough that its load could be above a half. */
  busyAtMs(): number
  /** What the model reports about the machine's other cores. */
  isMachineFull: boolean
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
  let waiting: { readonly begin: () => void; readonly sinceMs: number }[] = []
  let isModelled = false
  let chargedMs = 0
  let hasBatch = false
  let busyAtMs = Number.NEGATIVE_INFINITY
  const used = { busyMs: 0, waitedMs: 0, turns: 0 }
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
      used.waitedMs += scheduler.nowMs - (next?.sinceMs ?? scheduler.nowMs)
      next?.begin()
      isCalled = false
      schedule()
    })
  }

  const cpu: SimCpu = {
    model(costFactor) {
      isModelled = true
      let last = { ...cpu.usage(), atMs: scheduler.nowMs }
      return {
        sample() {
          const before = last
          last = { ...cpu.usage(), atMs: scheduler.nowMs }
          const means = meansOf(before, last, last.atMs - before.atMs)
          if (means.busyShare > (means.waitMs > costFactor ? 1 / 6 : 0.45)) busyAtMs = last.atMs
          return { ...means, isMachineFull: cpu.isMachineFull }
        },
        charge(work, count) {
          chargedMs += costFactor * (count * REQUEST_MS[work] + (hasBatch ? 0 : REQUEST_MS.batch))
          hasBatch = true
        },
      }
    },
    isModelled: () => isModelled,
    received: (sizeBytes) => void (chargedMs += sizeBytes * BYTE_MS),
    usage: () => ({ ...used, busyMs: used.busyMs - Math.max(0, busyUntilMs - scheduler.nowMs) }),
    busyAtMs: () => busyAtMs,
    isMachineFull: false,
    isHeld: () => !isCalled && (pauses.size > 0 || waiting.length > 0 || busyUntilMs > scheduler.nowMs),
    isPaused: () => pauses.size > 0,
    wait(begin) {
      waiting.push({ begin, sinceMs: scheduler.nowMs })
      schedule()
    },
    began() {
      isCalled = false
    },
    ended() {
      if (!isModelled) {
        if (turnMs > 0) busyUntilMs = scheduler.nowMs + turnMs
        return
      }
      const costMs = turnMs + TURN_MS + chargedMs
      busyUntilMs = Math.max(busyUntilMs, scheduler.nowMs) + costMs
      used.busyMs += costMs
      used.turns++
      chargedMs = 0
      hasBatch = false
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
  return cpu
}

/** The busy share and the mean wait of a turn between two readings. */
export function meansOf(
  before: CpuUsage,
  after: CpuUsage,
  periodMs: number,
): { readonly busyShare: number; readonly waitMs: number } {
  return {
    busyShare: periodMs > 0 ? Math.min(1, (after.busyMs - before.busyMs) / periodMs) : 0,
    waitMs: (after.waitedMs - before.waitedMs) / Math.max(1, after.turns - before.turns),
  }
}
