/**
 * The metrics that servers record per sampling interval. Each is a sum, maximum or minimum, so it can be downsampled
 * and aggregated across servers exactly. Percentiles cannot, so latency is recorded as histogram buckets.
 */

/** How values of a metric are aggregated. */
type Aggregation = 'sum' | 'max' | 'min'

export type HistoryMetric = ScalarMetric | LatencyBucket

export type ScalarMetric =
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
 * The scalar metrics and how each is aggregated. Rows on disk store them in this order, and a row of another size reads
 * as empty, so further metrics need a file of their own.
 */
export const HISTORY_METRICS: Readonly<Record<ScalarMetric, Aggregation>> = {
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

export const HISTORY_METRIC_NAMES: readonly ScalarMetric[] = Object.keys(HISTORY_METRICS) as ScalarMetric[]

/** Inclusive upper bounds of the latency buckets, from 0.25 ms to 8 s. One more bucket holds all slower calls. */
export const LATENCY_BOUNDS_MS: readonly number[] = Array.from({ length: 16 }, (_, i) => 2 ** (i - 2))

export type LatencyKind = 'write' | 'read'
/** The number of calls in one latency bucket. Unlike Prometheus's buckets, they are not cumulative. */
export type LatencyBucket = `${LatencyKind}Bucket${number}`

export function latencyBucketsOf(kind: LatencyKind): readonly LatencyBucket[] {
  return Array.from({ length: LATENCY_BOUNDS_MS.length + 1 }, (_, i) => `${kind}Bucket${i}` as const)
}

export const LATENCY_BUCKETS: readonly LatencyBucket[] = [...latencyBucketsOf('write'), ...latencyBucketsOf('read')]

export const aggregationOf = (metric: HistoryMetric): Aggregation =>
  metric in HISTORY_METRICS ? HISTORY_METRICS[metric as ScalarMetric] : 'sum'

/** Sampling intervals of recorded metrics, and the samples kept of each: two hours, two days and 90 days. */
export const HISTORY_STEPS = [
  { stepMs: 5_000, rows: 1_440 },
  { stepMs: 60_000, rows: 2_880 },
  { stepMs: 3_600_000, rows: 2_160 },
] as const

/** Aggregates two samples of a metric. NaN means unknown and is ignored. */
export function aggregateMetric(fold: Aggregation, first: number, second: number): number {
  if (Number.isNaN(first)) return second
  if (Number.isNaN(second)) return first
  if (fold === 'sum') return first + second
  return fold === 'max' ? Math.max(first, second) : Math.min(first, second)
}
