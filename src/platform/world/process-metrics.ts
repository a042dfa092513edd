/** Process and machine measurements, for metrics and log warnings only. */
import type { HistogramReader } from '../base/index.ts'

export type Vitals = {
  /** When the process began, in seconds since 1970-01-01 UTC. */
  readonly startSeconds: number
  /** CPU time of all threads, user plus system. */
  readonly cpuSeconds: number
  readonly residentBytes: number
  readonly heapUsedBytes: number
  readonly heapTotalBytes: number
  readonly externalBytes: number
  /** Undefined if unavailable. Sampled in the background, so the value is from the previous call. */
  readonly virtualBytes: number | undefined
  readonly openFiles: number | undefined
  readonly maxFiles: number | undefined
  /** The space on the file system with the data. The value is from the previous reading, like `virtualBytes`. */
  readonly diskFreeBytes: number | undefined
  readonly diskSizeBytes: number | undefined
  /** Event loop delay: how late a timer fires. */
  readonly loopDelaySeconds: HistogramReader
  /** How many seconds the event loop has been busy, and not waiting for events. */
  readonly loopBusySeconds: number
  /** The length of a turn in seconds, from its first callback until all callbacks at its end have run. */
  readonly turnSeconds: HistogramReader
  /** The number of wall clock steps, detected against the monotonic clock. */
  readonly clockJumps: number
}
