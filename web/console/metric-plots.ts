/** The historical metrics that the console plots, with their aggregation and formatting. */
import { formatSize, rate, series, formatDuration, type StepRange } from '../../src/ops/health/index.ts'
import type { EventHistoryResponse, HistoryMetric } from '../../src/protocol/wire/index.ts'
import type { Plot } from './strip/plot.tsx'
import { perSecond } from './units.ts'

type Values = readonly (number | null)[]
type PlotLine = Omit<Plot, 'values'> & {
  readonly figures: readonly HistoryMetric[]
  /** `rate`: per second. `series`: maximum or minimum over all servers. `busiest`: the highest per-server rate. */
  readonly as: 'rate' | 'series' | 'busiest'
}

const bytesPerSecond = (value: number): string => `${formatSize(Math.round(value))}/s`
const number = (value: number): string => Math.round(value).toLocaleString('en-US')
/** Latencies use a log scale: normally milliseconds, but seconds during an incident. */
const WAIT = { as: 'series', write: formatDuration, powers: [1, 10_000] } as const

export const FIRST_LINES: readonly PlotLine[] = [
  { title: 'Writes', figures: ['writes'], as: 'rate', write: perSecond },
  { title: 'Reads', figures: ['reads'], as: 'rate', write: perSecond },
  { title: 'Max latency', figures: ['writeLongestMs', 'readLongestMs'], ...WAIT },
  { title: 'Failed calls', figures: ['failed'], as: 'rate', write: perSecond },
]
export const MORE_LINES: readonly PlotLine[] = [
  { title: 'Max fsync latency', figures: ['syncMs'], ...WAIT },
  { title: 'Event loop delay', figures: ['lateMs'], ...WAIT },
  { title: 'CPU', figures: ['cpuMs'], as: 'busiest', write: (value) => `${Math.round(value / 10)}\u00a0%` },
  { title: 'Memory', figures: ['memoryBytes'], as: 'series', write: formatSize },
  { title: 'Data', figures: ['dataBytes'], as: 'series', write: formatSize },
  { title: 'Free disk', figures: ['freeBytes'], as: 'series', write: formatSize, isLeast: true },
  { title: 'Connections', figures: ['clients'], as: 'series', write: number },
  { title: 'From clients', figures: ['inBytes'], as: 'rate', write: bytesPerSecond },
  { title: 'To clients', figures: ['outBytes'], as: 'rate', write: bytesPerSecond },
  { title: 'To servers', figures: ['peerBytes'], as: 'rate', write: bytesPerSecond },
  { title: 'Oldest job’s wait', figures: ['queueWaitMs'], ...WAIT },
]

export function namesIn(lines: readonly PlotLine[]): readonly HistoryMetric[] {
  return ['ranMs', ...lines.flatMap(({ figures }) => figures)]
}

export function plotsOf(
  lines: readonly PlotLine[],
  answers: readonly EventHistoryResponse[],
  range: StepRange,
): readonly Plot[] {
  return lines.map(({ figures, as, ...line }) => ({
    ...line,
    values: greatest(
      as === 'series'
        ? figures.map((figure) => series(answers, range, figure))
        : (as === 'rate' ? [answers] : answers.map((one) => [one])).flatMap((some) =>
            figures.map((figure) => rate(some, range, figure)),
          ),
    ),
  }))
}

/** Element-wise maximum of the series. */
function greatest([first = [], ...others]: readonly Values[]): Values {
  if (others.length === 0) return first
  return first.map((_, i) => {
    const known = [first, ...others].flatMap((one) => one[i] ?? [])
    return known.length === 0 ? null : Math.max(...known)
  })
}
