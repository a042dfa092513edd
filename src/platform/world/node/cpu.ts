/** Measures the event loop's utilization and delay from counters that exist anyway, so requests pay nothing. */
import { performance } from 'node:perf_hooks'
import type { HistogramReader } from '../../base/index.ts'
import type { Cpu } from '../index.ts'
import { isMachineFull, readCounters, type CpuTimes } from './cpu-contention.ts'
import { time } from './time.ts'

/** Below this busy share the cores are not checked. Waiting can triple it, so it must be under a third of a calm load. */
const MIN_BUSY_SHARE = 0.1

/** `loopDelay` returns the histogram of timer delays in seconds, and starts recording them. */
export function createCpu(loopDelay: () => HistogramReader): Cpu {
  const read = () => {
    const { active, idle } = performance.eventLoopUtilization()
    const { sum, count } = loopDelay()
    return { active, idle, sum, count }
  }
  let last: ReturnType<typeof read> | undefined
  let times: CpuTimes | undefined
  let isFull = false

  /** The counters are read in the background, so a sample has the verdict on the period before it. */
  const readMachine = (): void =>
    readCounters((counters) => {
      const own = { ownMs: ownCpuMs(), busyMs: performance.eventLoopUtilization().active }
      const now = { ...counters, ...own, atMs: time().performance.now() }
      isFull = times !== undefined && isMachineFull(times, now)
      times = now
    })

  return {
    sample() {
      const now = read()
      const before = last ?? now
      last = now
      const busyMs = now.active - before.active
      const busyShare = busyMs > 0 ? busyMs / (busyMs + Math.max(0, now.idle - before.idle)) : 0
      const waitMs = (1_000 * (now.sum - before.sum)) / Math.max(1, now.count - before.count)
      if (busyShare < MIN_BUSY_SHARE) {
        times = undefined
        isFull = false
        return { busyShare, waitMs, isMachineFull: false }
      }
      readMachine()
      return { busyShare, waitMs, isMachineFull: isFull }
    },
  }
}

function ownCpuMs(): number {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1_000
}
