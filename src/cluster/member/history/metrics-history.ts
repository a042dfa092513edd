/**
 * The metrics history, as ring buffers at three resolutions: 2 hours by 5 seconds, 2 days by minute, 90 days by hour.
 *
 * Time buckets ("steps") are numbered by the cluster's median clock. Each row stores its bucket number, which
 * identifies stale rows.
 */
import type { HistoryMetric } from '../../../protocol/wire/index.ts'
import {
  aggregateMetric,
  aggregationOf,
  HISTORY_METRIC_NAMES,
  HISTORY_STEPS,
  LATENCY_BUCKETS,
} from '../../../protocol/wire/index.ts'
import type { World } from '../../../platform/world/index.ts'
import { openRowsFile, type RowsFile, type OnSaved } from './rows-file.ts'

/** The metrics of one file, `past.NAME`. The first is always `ranMs`. */
type Layout = { readonly name: string; readonly metrics: readonly HistoryMetric[] }

const SCALARS: Layout = { name: 'figures', metrics: HISTORY_METRIC_NAMES }
/** A file of its own, so that the scalar metrics of 0.4.0 survive an upgrade and a rollback. */
const LATENCY: Layout = { name: 'latency', metrics: ['ranMs', ...LATENCY_BUCKETS] }
/**
 * Layout of one time bucket's row in the file: checksum, bucket number, incarnation of the last writer, then the metric
 * values.
 */
const STEP = 1
const RUN = 2
const FIRST = 3
const CELL_BYTES = 4
const ROWS = HISTORY_STEPS.reduce((sum, { rows }) => sum + rows, 0)
const RAN_MS_CELL = FIRST
/**
 * If the wall clock steps back by less than this, samples stay in the current time bucket until the clock catches up.
 */
const CORRECTION_MS = 10_000
/**
 * How far a row's recorded duration may exceed its time bucket's elapsed time, since a sample that spans two buckets
 * counts toward one.
 */
const OVERLAP_MS = 1_000
/** Metric values per chunk of JSON output. */
const VALUES_PER_CHUNK = 500

export type MetricsQuery = {
  readonly stepMs: number
  readonly fromMs: number
  readonly names: readonly HistoryMetric[]
}

export interface MetricsHistory {
  /**
   * Adds a sample of all metrics, covering the time since the previous one. `values` are in `HISTORY_METRICS` order; NaN
   * means unknown. `buckets` are in `LATENCY_BUCKETS` order.
   */
  add(values: readonly number[], buckets?: readonly number[]): void
  /** Yields the requested metrics since `fromMs` as JSON chunks, without the enclosing braces. */
  toJsonChunks(query: MetricsQuery): Generator<string, void, void>
  close(done: () => void): void
}

type MetricsHistoryContext = {
  readonly world: Pick<World, 'clock' | 'disk' | 'checksum' | 'diagnostics' | 'endOfTurn'>
  readonly directory: string
  readonly onSaved?: OnSaved
  /** This server's permanent id. Rows of the file that another server wrote are ignored. */
  readonly owner: string
  /** This server's incarnation. */
  readonly run: number
  /** The cluster's median wall time. */
  readonly wallMs: () => number
}

export function createMetricsHistory(context: MetricsHistoryContext): MetricsHistory {
  const [scalars, latency] = [openTable(context, SCALARS), openTable(context, LATENCY)]
  return {
    add(values, buckets) {
      scalars.add(values)
      if (buckets !== undefined) latency.add([values[0] as number, ...buckets])
    },
    *toJsonChunks({ stepMs, fromMs, names }) {
      const { rows } = HISTORY_STEPS.find((candidate) => candidate.stepMs === stepMs) ?? HISTORY_STEPS[0]
      const last = Math.floor(context.wallMs() / stepMs)
      const from = Math.min(last, Math.max(last - rows + 1, Math.floor(fromMs / stepMs)))
      yield `"stepMs":${stepMs},"from":${from},"columns":{`
      for (const [i, name] of names.entries()) {
        const valueAt = (SCALARS.metrics.includes(name) ? scalars : latency).column(name, stepMs)
        let text = `${i === 0 ? '' : ','}"${name}":[`
        for (let step = from; step <= last; step++) {
          text += `${step === from ? '' : ','}${formatValue(valueAt(step))}`
          if ((step - from) % VALUES_PER_CHUNK < VALUES_PER_CHUNK - 1) continue
          yield text
          text = ''
        }
        yield `${text}]`
      }
      yield '}'
    },
    close: (done) => scalars.close(() => latency.close(done)),
  }
}

interface Table {
  add(values: readonly number[]): void
  /** Returns a reader of one metric by time bucket number. It yields NaN where nothing is recorded. */
  column(metric: HistoryMetric, stepMs: number): (step: number) => number
  close(done: () => void): void
}

function openTable(
  { world, directory, onSaved, owner, run, wallMs }: MetricsHistoryContext,
  { name, metrics }: Layout,
): Table {
  const rowCells = FIRST + metrics.length
  const aggregations = metrics.map(aggregationOf)
  let isLoaded = false
  const file: RowsFile = openRowsFile(
    {
      world,
      onSaved,
      path: `${directory}/past.${name}`,
      rowBytes: rowCells * CELL_BYTES,
      rows: ROWS,
      owner: `${name} 1 of ${owner}`,
    },
    () => {
      // Discard rows written by this or a later incarnation: they come from a copy of the data directory that ran
      // elsewhere.
      for (let offset = 0; offset < integers.length; offset += rowCells)
        if ((integers[offset + RUN] as number) >= run) integers.fill(0, offset, offset + rowCells)
      isLoaded = true
    },
  )
  const integers = new Uint32Array(file.bytes.buffer)
  const cells = new Float32Array(file.bytes.buffer)
  /** The number of the last time bucket written, for each resolution. */
  const currentSteps: (number | undefined)[] = []
  let lastMs = Number.NEGATIVE_INFINITY

  /**
   * Whether a stored row holds earlier samples of this time bucket. If it covers more time than has elapsed, the clock
   * was set back.
   */
  const continuesBucket = (offset: number, step: number, elapsedMs: number): boolean =>
    integers[offset + STEP] === step && (cells[offset + RAN_MS_CELL] as number) <= elapsedMs + OVERLAP_MS

  return {
    add(values) {
      if (!isLoaded) return
      const middleMs = wallMs() - (values[0] as number) / 2
      const wasSetBack = middleMs < lastMs - CORRECTION_MS
      lastMs = wasSetBack ? middleMs : Math.max(lastMs, middleMs)
      let first = 0
      for (const [i, { stepMs, rows }] of HISTORY_STEPS.entries()) {
        const step = Math.floor(lastMs / stepMs)
        const row = first + (step % rows)
        const offset = row * rowCells
        const isCurrentStep = currentSteps[i] === step && !wasSetBack
        if (!isCurrentStep && !continuesBucket(offset, step, lastMs - step * stepMs))
          cells.fill(Number.NaN, offset + FIRST, offset + rowCells)
        currentSteps[i] = step
        integers[offset + STEP] = step
        integers[offset + RUN] = run
        for (const [j, aggregation] of aggregations.entries())
          cells[offset + FIRST + j] = aggregateMetric(
            aggregation,
            cells[offset + FIRST + j] as number,
            values[j] as number,
          )
        file.markDirty(row)
        first += rows
      }
    },
    column(metric, stepMs) {
      const resolution = HISTORY_STEPS.findIndex((candidate) => candidate.stepMs === stepMs)
      const { rows } = HISTORY_STEPS[resolution] ?? HISTORY_STEPS[0]
      const first = HISTORY_STEPS.slice(0, resolution).reduce((sum, candidate) => sum + candidate.rows, 0)
      const cell = FIRST + metrics.indexOf(metric)
      return (step) => {
        const offset = (first + (step % rows)) * rowCells
        return integers[offset + STEP] === step ? (cells[offset + cell] as number) : Number.NaN
      }
    },
    close: file.close,
  }
}

/** Rounds to four significant digits. */
function formatValue(value: number): string {
  return Number.isNaN(value) ? 'null' : String(Number(value.toPrecision(4)))
}
