/**
 * The metrics history, as ring buffers at three resolutions: 2 hours by 5 seconds, 2 days by minute, 90 days by hour.
 *
 * Time buckets ("steps") are numbered by the cluster's median clock. Each row stores its bucket number, which
 * identifies stale rows.
 */
import type { HistoryMetric } from '../../../protocol/wire/index.ts'
import { aggregateMetric, HISTORY_METRIC_NAMES, HISTORY_METRICS, HISTORY_STEPS } from '../../../protocol/wire/index.ts'
import type { World } from '../../../platform/world/index.ts'
import type { RowsFile } from './rows-file.ts'
import { openRowsFile } from './rows-file.ts'

const FILE = 'past.figures'
/**
 * Layout of one time bucket's row in the file: checksum, bucket number, incarnation of the last writer, then the metric
 * values.
 */
const STEP = 1
const RUN = 2
const FIRST = 3
const CELLS = FIRST + HISTORY_METRIC_NAMES.length
const CELL_BYTES = 4
const ROWS = HISTORY_STEPS.reduce((sum, { rows }) => sum + rows, 0)
const RAN = FIRST + HISTORY_METRIC_NAMES.indexOf('ranMs')
const FOLDS = Object.values(HISTORY_METRICS)
/**
 * If the wall clock steps back by less than this, samples stay in the current time bucket until the clock catches up.
 */
const CORRECTION_MS = 10_000
/**
 * How far a row's recorded duration may exceed its time bucket's elapsed time, since a sample that spans two buckets
 * counts toward one.
 */
const ACROSS_MS = 1_000
/** Metric values per chunk of JSON output. */
const PIECE = 500

export type MetricsQuery = {
  readonly stepMs: number
  readonly fromMs: number
  readonly names: readonly HistoryMetric[]
}

export interface MetricsHistory {
  /**
   * Adds a sample of all metrics, covering the time since the previous one. Values are in `HISTORY_METRICS` order; NaN
   * means unknown.
   */
  add(values: ArrayLike<number>): void
  /** Yields the requested metrics since `fromMs` as JSON chunks, without the enclosing braces. */
  tell(asked: MetricsQuery): Generator<string, void, void>
  close(done: () => void): void
}

type MetricsHistoryContext = {
  readonly world: Pick<World, 'clock' | 'disk' | 'checksum' | 'diagnostics' | 'endOfTurn'>
  readonly directory: string
  /** This server's permanent id. Rows of the file that another server wrote are ignored. */
  readonly owner: string
  /** This server's incarnation. */
  readonly run: number
  /** The cluster's median wall time. */
  readonly wallMs: () => number
}

export function createMetricsHistory({ world, directory, owner, run, wallMs }: MetricsHistoryContext): MetricsHistory {
  let isLoaded = false
  const file: RowsFile = openRowsFile(
    {
      world,
      path: `${directory}/${FILE}`,
      rowBytes: CELLS * CELL_BYTES,
      rows: ROWS,
      owner: `figures 1 of ${owner}`,
    },
    () => {
      // Discard rows written by this or a later incarnation: they come from a copy of the data directory that ran
      // elsewhere.
      for (let at = 0; at < whole.length; at += CELLS)
        if ((whole[at + RUN] as number) >= run) whole.fill(0, at, at + CELLS)
      isLoaded = true
    },
  )
  const whole = new Uint32Array(file.bytes.buffer)
  const cells = new Float32Array(file.bytes.buffer)
  /** The number of the last time bucket written, for each resolution. */
  const present: (number | undefined)[] = []
  let lastMs = Number.NEGATIVE_INFINITY

  /**
   * Whether a stored row holds earlier samples of this time bucket. If it covers more time than has elapsed, the clock
   * was set back.
   */
  const goesOn = (at: number, step: number, passedMs: number): boolean =>
    whole[at + STEP] === step && (cells[at + RAN] as number) <= passedMs + ACROSS_MS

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
        const at = row * CELLS
        const isPresent = present[i] === step && !wasSetBack
        if (!isPresent && !goesOn(at, step, lastMs - step * stepMs)) cells.fill(Number.NaN, at + FIRST, at + CELLS)
        present[i] = step
        whole[at + STEP] = step
        whole[at + RUN] = run
        for (const [j, fold] of FOLDS.entries())
          cells[at + FIRST + j] = aggregateMetric(fold, cells[at + FIRST + j] as number, values[j] as number)
        file.changed(row)
        first += rows
      }
    },
    *tell({ stepMs, fromMs, names }) {
      const place = HISTORY_STEPS.findIndex((one) => one.stepMs === stepMs)
      const { rows } = HISTORY_STEPS[place] ?? HISTORY_STEPS[0]
      const first = HISTORY_STEPS.slice(0, place).reduce((sum, one) => sum + one.rows, 0)
      const last = Math.floor(wallMs() / stepMs)
      const from = Math.min(last, Math.max(last - rows + 1, Math.floor(fromMs / stepMs)))
      yield `"stepMs":${stepMs},"from":${from},"columns":{`
      for (const [i, name] of names.entries()) {
        const cell = FIRST + HISTORY_METRIC_NAMES.indexOf(name)
        let text = `${i === 0 ? '' : ','}"${name}":[`
        for (let step = from; step <= last; step++) {
          const at = (first + (step % rows)) * CELLS
          text += `${step === from ? '' : ','}${whole[at + STEP] === step ? short(cells[at + cell] as number) : 'null'}`
          if ((step - from) % PIECE < PIECE - 1) continue
          yield text
          text = ''
        }
        yield `${text}]`
      }
      yield '}'
    },
    close: file.close,
  }
}

/** Rounds to four significant digits. */
function short(value: number): string {
  return Number.isNaN(value) ? 'null' : String(Number(value.toPrecision(4)))
}
