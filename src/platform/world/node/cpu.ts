/** Measures the event loop's utilization and delay from counters that exist anyway, so requests pay nothing. */
import fs from 'node:fs'
import { performance } from 'node:perf_hooks'
import type { HistogramReader } from '../../base/index.ts'
import type { Cpu } from '../index.ts'
import { time } from './time.ts'

/** Below this busy share the cores are not checked. Waiting can triple it, so it must be under a third of a calm load. */
const MIN_BUSY_SHARE = 0.1
/** A thread that gets less CPU time than this fraction of its busy time is being preempted or throttled. */
const STARVED_FRACTION = 0.7
const MAX_IDLE_FRACTION = 0.1
/** The cores that other processes must use for a machine without idle time to count as shared. */
const MIN_OTHER_CORES = 0.3
/** The unit of /proc/stat (USER_HZ). */
const TICK_MS = 10

/** Cumulative times of all cores, and the CPU time of this process when they were read. */
export type MachineTimes = {
  readonly atMs: number
  readonly idleMs: number
  readonly usedMs: number
  readonly ownMs: number
}

/** `loopDelay` returns the histogram of timer delays in seconds, and starts recording them. */
export function createCpu(loopDelay: () => HistogramReader): Cpu {
  const read = () => {
    const { active, idle } = performance.eventLoopUtilization()
    const { sum, count } = loopDelay()
    return { active, idle, sum, count, ownMs: ownCpuMs() }
  }
  let last: ReturnType<typeof read> | undefined
  let machine: MachineTimes | undefined
  let isShared = false

  const readMachine = (): void =>
    fs.readFile('/proc/stat', 'latin1', (error, text) => {
      const now = error === null ? machineTimesOf(text, time().performance.now(), ownCpuMs()) : undefined
      isShared = machine !== undefined && now !== undefined && areCoresTaken(machine, now)
      machine = now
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
        machine = undefined
        isShared = false
        return { busyShare, waitMs, isMachineFull: false }
      }
      readMachine()
      return { busyShare, waitMs, isMachineFull: isShared || now.ownMs - before.ownMs < STARVED_FRACTION * busyMs }
    },
  }
}

function ownCpuMs(): number {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1_000
}

/** Parses the first line of /proc/stat: see proc_stat(5). */
export function machineTimesOf(stat: string, atMs: number, ownMs: number): MachineTimes | undefined {
  const ticks = /^cpu((?: +\d+){8})/.exec(stat)?.[1]?.trim().split(/ +/).map(Number)
  if (ticks === undefined) return undefined
  const [, , , idle = 0, ioWait = 0] = ticks
  const all = ticks.reduce((sum, one) => sum + one, 0)
  return { atMs, idleMs: (idle + ioWait) * TICK_MS, usedMs: (all - idle - ioWait) * TICK_MS, ownMs }
}

/** A server that alone fills a small machine does not count: another such machine would help. */
export function areCoresTaken(before: MachineTimes, now: MachineTimes): boolean {
  const [idleMs, usedMs] = [now.idleMs - before.idleMs, now.usedMs - before.usedMs]
  const othersMs = usedMs - (now.ownMs - before.ownMs)
  return idleMs < MAX_IDLE_FRACTION * (idleMs + usedMs) && othersMs > MIN_OTHER_CORES * (now.atMs - before.atMs)
}
