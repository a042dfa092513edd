/** The response of `GET /history`: a server's event history and recorded metrics. */
import type { SplitCause, HistoryEvent } from './history-event.ts'
import type { HistoryMetric } from './history-metrics.ts'

export type HistorySpace = {
  readonly name: string
  readonly kind?: 'available'
  /** The servers that host the space's replicas. */
  readonly servers: readonly string[]
}

/** Metric time series, with one sample per interval of `stepMs`. */
export type MetricSeries = {
  readonly stepMs: number
  /** The index of the first sampling interval, which begins at `from * stepMs`. */
  readonly from: number
  /** For each metric, one value per sampling interval. Null where none was recorded. */
  readonly columns: Readonly<Partial<Record<HistoryMetric, readonly (number | null)[]>>>
}

/** A space's write downtime per UTC day, keyed by days since 1970. Days before `since` were not recorded. */
export type DaysOfSpace = { readonly since: number; readonly downMs: Readonly<Record<string, number>> }

/** A queue's job counts per hour or per minute. */
export type JobSeries = {
  /** The first interval, in hours or minutes since 1970. */
  readonly from: number
  /** Completed jobs. Null where not counted. */
  readonly done: readonly (number | null)[]
  /** Jobs that exhausted their retries. */
  readonly failed: readonly (number | null)[]
  /** Attempts of jobs and steps that ended with an error. Omitted if none were counted. */
  readonly failedAttempts?: readonly (number | null)[]
}

/** A queue's last week by the hour. A server counts only while it leads the space, so sum over all servers. */
export type QueueHistory = JobSeries & {
  readonly space: string
  readonly queue: string
  /** The last hour by the minute. Omitted if this server has counted none of the queue's jobs. */
  readonly minutes?: JobSeries
  /** Whether this server currently leads the queue's space. Only the leader reports the fields below. */
  readonly leads: boolean
  /** The jobs in the dead-letter queue. Omitted if there are none. */
  readonly dead?: number
  /** The number of clients with idle workers for this queue. */
  readonly workers?: number
  /** How long the next job has waited. Omitted if the queue has none. */
  readonly waitsMs?: number
}

/** The current state of a shard. */
export type HistoryShard = {
  readonly space: string
  readonly part: string
  /** The shard's size. Omitted until it has been measured. */
  readonly sizeBytes?: number
  readonly writesPerMinute?: number
  /** The split that created the shard. Its time and reason are dropped after a while. */
  readonly cut?: { readonly from: string; readonly why?: SplitCause; readonly atMs?: number }
}

/** Response sections that are included only on request. */
export const HISTORY_SECTIONS = ['days', 'queues', 'parts'] as const
export type HistorySection = (typeof HISTORY_SECTIONS)[number]

export type EventHistoryResponse = {
  readonly name: string
  readonly nowMs: number
  /** Cursor: pass it as `after=` to get only newer events. */
  readonly mark: string
  /** The bounds of the latency buckets. */
  readonly latencyBoundsMs?: readonly number[]
  /** The current spaces, keyed by space number. */
  readonly spaces: Readonly<Record<string, HistorySpace>>
  readonly events: readonly HistoryEvent[]
  /** Daily write downtime of each space, keyed by space number. */
  readonly days?: Readonly<Record<string, DaysOfSpace>>
  readonly queues?: readonly QueueHistory[]
  readonly parts?: readonly HistoryShard[]
} & Partial<MetricSeries>

export const EVENT_HISTORY_PATH = '/history'

/** The query of `GET /history`. */
export type EventHistoryQuery = {
  /** The cursor (`mark`) of an earlier response: only newer events are returned. */
  readonly after?: string | undefined
  readonly figures?:
    | { readonly stepMs: number; readonly fromMs: number; readonly names: readonly HistoryMetric[] }
    | undefined
  readonly also?: ReadonlySet<HistorySection> | undefined
}
