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
  /** Virtual memory size, or undefined if unavailable. Sampled in the background, so it lags by one call. */
  readonly virtualBytes: number | undefined
  readonly openFiles: number | undefined
  readonly maxFiles: number | undefined
  /** Free space on the data directory's file system. Sampled in the background, so it lags by one call. */
  readonly diskFreeBytes: number | undefined
  readonly diskSizeBytes: number | undefined
  /** Undefined if the file system has no fixed number of inodes. */
  readonly diskInodes: { readonly free: number; readonly total: number } | undefined
  /** Event loop delay: how late a timer fires. */
  readonly loopDelaySeconds: HistogramReader
  /** How many seconds the event loop has been busy, and not waiting for events. */
  readonly loopBusySeconds: number
  /** The length of a turn in seconds, from its first callback until all callbacks at its end have run. */
  readonly turnSeconds: HistogramReader
  /** The number of wall clock steps, detected against the monotonic clock. */
  readonly clockJumps: number
}
