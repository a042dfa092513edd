/**
 * Merges the servers' metric time series. All servers number time steps alike: Unix time divided by the step length.
 */
import type { EventHistoryResponse, HistoryMetric, LatencyKind } from '../../protocol/wire/index.ts'
import { aggregateMetric, aggregationOf, LATENCY_BOUNDS_MS, latencyBucketsOf } from '../../protocol/wire/index.ts'

/** A time range and its resolution. Both ends are rounded down to whole steps. */
export type StepRange = { readonly fromMs: number; readonly toMs: number; readonly stepMs: number }

/** Series are downsampled to this many points for display. */
const MAX_POINTS = 360

/** Merges one metric across servers, downsampled to `maxPoints`. Null where no server recorded it. */
export function series(
  responses: readonly EventHistoryResponse[],
  range: StepRange,
  metric: HistoryMetric,
  maxPoints: number = MAX_POINTS,
): (number | null)[] {
  const { fromMs, toMs, stepMs } = range
  const first = Math.floor(fromMs / stepMs)
  const steps = Math.max(0, Math.floor(toMs / stepMs) - first)
  const stepsPerPoint = Math.max(1, Math.ceil(steps / maxPoints))
  const points = Array.from({ length: Math.ceil(steps / stepsPerPoint) }, (): number | null => null)
  const aggregation = aggregationOf(metric)
  for (const response of responses) {
    if (response.stepMs !== stepMs) continue
    for (const [i, value] of (response.columns?.[metric] ?? []).entries()) {
      const index = Math.floor(((response.from ?? 0) + i - first) / stepsPerPoint)
      const previous = points[index]
      if (value !== null && previous !== undefined)
        points[index] = previous === null ? value : aggregateMetric(aggregation, previous, value)
    }
  }
  return points
}

/**
 * The per-second rate of a counter, summed over servers. It divides by each step's uptime, so fetch the metric `ranMs`
 * too.
 */
export function rate(
  responses: readonly EventHistoryResponse[],
  range: StepRange,
  metric: HistoryMetric,
  maxPoints: number = MAX_POINTS,
): (number | null)[] {
  const rates = responses.map((response) => {
    const uptime = series([response], range, 'ranMs', maxPoints)
    return series([response], range, metric, maxPoints).map((sum, i) =>
      sum === null || !uptime[i] ? null : (sum / uptime[i]) * 1_000,
    )
  })
  return series([], range, metric, maxPoints).map((_, i) => {
    const values = rates.flatMap((rate) => rate[i] ?? [])
    return values.length === 0 ? null : values.reduce((sum, value) => sum + value, 0)
  })
}

/** An interval in which a server was running. */
export type ServerRun = { readonly server: string; readonly fromMs: number; readonly toMs: number | undefined }

/**
 * Replaces a zero by null where a running server has no sample. A crash loses a server's latest samples, and one that is
 * down reports none. The idle servers then sum up to zero, which would look like an outage.
 */
export function withGaps(
  values: readonly (number | null)[],
  responses: readonly EventHistoryResponse[],
  range: StepRange,
  runs: readonly ServerRun[],
  maxPoints: number = MAX_POINTS,
): (number | null)[] {
  const sampled = new Map(responses.map((one) => [one.name, series([one], range, 'ranMs', maxPoints)]))
  const pointMs = (range.toMs - range.fromMs) / values.length
  return values.map((value, i) => {
    const atMs = range.fromMs + i * pointMs
    const lacksSample = ({ server, fromMs, toMs = Infinity }: ServerRun): boolean =>
      fromMs <= atMs && atMs < toMs && (sampled.get(server)?.[i] ?? null) === null
    return value === 0 && runs.some(lacksSample) ? null : value
  })
}

/**
 * Returns a function that yields a latency quantile in milliseconds for each point, from the servers' merged histograms.
 * It interpolates linearly within a bucket, like Prometheus's `histogram_quantile`, and never exceeds the recorded
 * maximum. Null where there were no calls.
 */
export function latencyQuantiles(
  responses: readonly EventHistoryResponse[],
  range: StepRange,
  kind: LatencyKind,
  maxPoints: number = MAX_POINTS,
): (quantile: number) => (number | null)[] {
  const buckets = latencyBucketsOf(kind).map((bucket) => series(responses, range, bucket, maxPoints))
  const longest = series(responses, range, `${kind}LongestMs`, maxPoints)
  return (quantile) =>
    longest.map((longestMs, point) => {
      const counts = buckets.map((bucket) => bucket[point] ?? 0)
      let rank = quantile * counts.reduce((sum, count) => sum + count, 0)
      for (const [i, count] of counts.entries()) {
        if (count > 0 && rank <= count) {
          const lowMs = LATENCY_BOUNDS_MS[i - 1] ?? 0
          const highMs = Math.min(LATENCY_BOUNDS_MS[i] ?? Infinity, longestMs ?? Infinity)
          return highMs === Infinity ? lowMs : lowMs + ((highMs - lowMs) * rank) / count
        }
        rank -= count
      }
      return null
    })
}
