/**
 * Collects process and machine metrics, starting at the first call so that short-lived clients pay nothing. A timer
 * measures event loop delay and detects clock steps. Values from /proc and the file system are read in the background,
 * so each call returns the previous sample.
 */
import fs from 'node:fs'
import { resolve } from 'node:path'
// The global `performance` may have been replaced by a test runner with one that has only a clock.
import { performance } from 'node:perf_hooks'
import { exponentialBounds, Histogram } from '../../base/index.ts'
import type { DiskSpace, Diagnostics, Vitals } from '../index.ts'
import { createClockJumps } from './clock-jumps.ts'
import { createSpaceReader } from './disk-space.ts'
import { startLoopSampler, type LoopSampler, type SampledLoop } from './loop-sampler.ts'
import { time } from './time.ts'
import type { Turns } from './turns.ts'

/** Histogram buckets for event loop delay and turn duration, from 0.5 ms to 16 s. */
const BOUNDS = exponentialBounds(0.0005, 2, 16)
/** An event loop delay above this is logged, at most once per `QUIET_MS`. */
const LONG_DELAY_MS = 500
const QUIET_MS = 10_000
/** The position of `vsize` (bytes) in /proc/self/stat, counted from the field after the name: see proc(5). */
const VIRTUAL_SIZE_FIELD = 20

type SlowVitals = Pick<Vitals, 'virtualBytes' | 'openFiles' | 'diskFreeBytes' | 'diskSizeBytes' | 'diskInodes'>

type ProcessMetrics = {
  readonly vitals: (directory: string) => Vitals
  readonly loopDelay: () => Vitals['loopDelaySeconds']
  readonly onTimer: LoopSampler['onTimer']
}

const EVENT_LOOP: SampledLoop = {
  nowMs: () => time().performance.now(),
  busyMs: () => performance.eventLoopUtilization().active,
  setTimer(delayMs, callback) {
    const timer = time().setTimeout(callback, delayMs).unref()
    // Node.js still wakes up for a timer that was unreferenced when it was cleared.
    return () => time().clearTimeout(timer.ref())
  },
}

export function createVitals(turns: Turns, diagnostics: Diagnostics, root: string): ProcessMetrics {
  const loopDelaySeconds = new Histogram(BOUNDS)
  const turnSeconds = new Histogram(BOUNDS)
  const startSeconds = time().Date.now() / 1000 - process.uptime()
  const readSpace = createSpaceReader()
  let clockJumps = 0
  let loopSampler: LoopSampler | undefined
  let isSampling = false
  let maxFiles: number | undefined
  let lastSample: SlowVitals = {
    virtualBytes: undefined,
    openFiles: undefined,
    diskFreeBytes: undefined,
    diskSizeBytes: undefined,
    diskInodes: undefined,
  }

  const measure = (): void => {
    turns.measure(turnSeconds)
    maxFiles = readMaxFiles()
    const clockJump = createClockJumps()
    clockJump()
    let quietUntilMs = 0
    loopSampler = startLoopSampler(EVENT_LOOP, (delayMs) => {
      const nowMs = time().performance.now()
      loopDelaySeconds.observe(delayMs / 1000)
      if (delayMs > LONG_DELAY_MS && nowMs >= quietUntilMs) {
        quietUntilMs = nowMs + QUIET_MS
        diagnostics.log('warn', 'loop-delayed', { delayMs: Math.round(delayMs) })
      }
      const jumpMs = clockJump()
      if (jumpMs === 0) return
      clockJumps++
      diagnostics.log('warn', 'clock-jumped', { byMs: Math.round(jumpMs) })
    })
    turns.onStop(loopSampler.stop)
  }

  /**
   * Samples virtual memory, open files and disk space in the background. A value that cannot be read stays as it was:
   * not every system has /proc, and the directory may have been deleted.
   */
  const sample = (directory: string): void => {
    if (isSampling) return
    isSampling = true
    let left = 3
    const ended = (more: Partial<SlowVitals>): void => {
      lastSample = { ...lastSample, ...more }
      if (--left === 0) isSampling = false
    }
    fs.readFile('/proc/self/stat', 'latin1', (error, text) =>
      ended(error ? {} : { virtualBytes: virtualBytesOf(text) }),
    )
    // Subtract one for the descriptor with which /proc/self/fd itself is being read.
    fs.readdir('/proc/self/fd', (error, names) => ended(error ? {} : { openFiles: names.length - 1 }))
    readSpace(resolve(root, directory), (space) => ended(space === undefined ? {} : diskVitalsOf(space)))
  }

  const loopDelay: ProcessMetrics['loopDelay'] = () => {
    if (loopSampler === undefined && !turns.stopped) measure()
    return loopDelaySeconds
  }

  const vitals: ProcessMetrics['vitals'] = (directory) => {
    loopDelay()
    sample(directory)
    const { userCPUTime, systemCPUTime } = process.resourceUsage()
    const memory = process.memoryUsage()
    return {
      startSeconds,
      cpuSeconds: (userCPUTime + systemCPUTime) / 1e6,
      residentBytes: memory.rss,
      heapUsedBytes: memory.heapUsed,
      heapTotalBytes: memory.heapTotal,
      externalBytes: memory.external,
      maxFiles,
      ...lastSample,
      loopDelaySeconds,
      loopBusySeconds: performance.eventLoopUtilization().active / 1000,
      turnSeconds,
      clockJumps,
    }
  }
  return { vitals, loopDelay, onTimer: (dueMs) => loopSampler?.onTimer(dueMs) }
}

/** Returns the soft limit of open files, or undefined if it cannot be read. */
function readMaxFiles(): number | undefined {
  try {
    const [, soft] = /^Max open files\s+(\d+)/m.exec(fs.readFileSync('/proc/self/limits', 'latin1')) ?? []
    return soft === undefined ? undefined : Number(soft)
  } catch {
    return undefined
  }
}

/**
 * Reads the virtual memory from a line of proc(5). The name of the process stands in parentheses and may itself contain
 * spaces and parentheses, so fields are counted after the last one.
 */
function virtualBytesOf(stat: string): number | undefined {
  const bytes = Number(stat.slice(stat.lastIndexOf(')') + 2).split(' ')[VIRTUAL_SIZE_FIELD])
  return Number.isSafeInteger(bytes) ? bytes : undefined
}

/** A file system without a limit reports a size of 0, and its 0 free bytes would look like a full disk. */
function diskVitalsOf({ freeBytes, sizeBytes, inodes }: DiskSpace): Partial<SlowVitals> {
  const [diskFreeBytes, diskSizeBytes] = sizeBytes === 0 ? [] : [freeBytes, sizeBytes]
  return { diskFreeBytes, diskSizeBytes, diskInodes: inodes }
}
