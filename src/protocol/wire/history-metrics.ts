/**
 * The metrics that servers record per sampling interval. Each is a sum, maximum or minimum, so it can be downsampled
 * and aggregated across servers exactly. Percentages and percentiles cannot, so there are none.
 */

/** How values of a metric are aggregated. */
type Aggregation = 'sum' | 'max' | 'min'

export type HistoryMetric =
  | 'ranMs'
  | 'writes'
  | 'writeMs'
  | 'writeLongestMs'
  | 'slowWrites'
  | 'reads'
  | 'readMs'
  | 'readLongestMs'
  | 'slowReads'
  | 'failed'
  | 'clients'
  | 'watches'
  | 'inBytes'
  | 'outBytes'
  | 'peerBytes'
  | 'cpuMs'
  | 'memoryBytes'
  | 'dataBytes'
  | 'freeBytes'
  | 'lateMs'
  | 'syncMs'
  | 'queueWaitMs'
  | 'behindMs'

/**
 * The recorded metrics and how each is aggregated. Append new ones at the end: rows on disk store them in this order.
 */
export const HISTORY_METRICS: Readonly<Record<HistoryMetric, Aggregation>> = {
  /** The server's uptime within the sampling interval. */
  ranMs: 'sum',
  writes: 'sum',
  writeMs: 'sum',
  writeLongestMs: 'max',
  slowWrites: 'sum',
  reads: 'sum',
  readMs: 'sum',
  readLongestMs: 'max',
  slowReads: 'sum',
  /** Reads and writes that failed with a server error, not a client error. */
  failed: 'sum',
  clients: 'max',
  watches: 'max',
  inBytes: 'sum',
  outBytes: 'sum',
  peerBytes: 'sum',
  cpuMs: 'sum',
  memoryBytes: 'max',
  dataBytes: 'max',
  freeBytes: 'min',
  /** Event loop lag. */
  lateMs: 'max',
  /** Disk sync latency. */
  syncMs: 'max',
  queueWaitMs: 'max',
  behindMs: 'max',
}

export const HISTORY_METRIC_NAMES: readonly HistoryMetric[] = Object.keys(HISTORY_METRICS) as HistoryMetric[]

/** Sampling intervals of recorded metrics, and the samples kept of each: two hours, two days and 90 days. */
export const HISTORY_STEPS = [
  { stepMs: 5_000, rows: 1_440 },
  { stepMs: 60_000, rows: 2_880 },
  { stepMs: 3_600_000, rows: 2_160 },
] as const

/** Aggregates two samples of a metric. NaN means unknown and is ignored. */
export function aggregateMetric(fold: Aggregation, one: number, other: number): number {
  if (Number.isNaN(one)) return other
  if (Number.isNaN(other)) return one
  if (fold === 'sum') return one + other
  return fold === 'max' ? Math.max(one, other) : Math.min(one, other)
}
