/** The charts of the overview: which metrics each needs, and how it aggregates and formats them. */
import {
  formatSize,
  latencyQuantiles,
  rate,
  series,
  withGaps,
  type ServerRun,
  type StepRange,
} from '../../src/ops/health/index.ts'
import type { EventHistoryResponse, HistoryMetric } from '../../src/protocol/wire/index.ts'
import type { Chart, Series } from './strip/chart.tsx'
import { compact, formatLatency, perSecond } from './units.ts'

/** More points than this only add noise to a line. */
export const MAX_POINTS = 180

/** The metrics of `mainCharts`, besides the latency buckets. */
export const MAIN_METRICS: readonly HistoryMetric[] = [
  'ranMs',
  'writes',
  'reads',
  'failed',
  'writeLongestMs',
  'readLongestMs',
]
export const MORE_METRICS: readonly HistoryMetric[] = [
  ...(['syncMs', 'lateMs', 'cpuMs', 'memoryBytes', 'dataBytes', 'freeBytes', 'clients'] as const),
  ...(['inBytes', 'outBytes', 'peerBytes', 'queueWaitMs'] as const),
]

type Responses = readonly EventHistoryResponse[]
type ValueFormat = Pick<Chart, 'scale' | 'writeTick'> & Pick<Series, 'write'>

const size = (bytes: number): string => formatSize(Math.round(bytes)).replace('.0 ', ' ')
const percent = (value: number): string => `${Number(value.toFixed(1))}\u00a0%`
const RATE: ValueFormat = { scale: 'linear', writeTick: compact, write: perSecond }
const COUNT: ValueFormat = { scale: 'count', writeTick: compact, write: compact }
const LATENCY: ValueFormat = { scale: 'log', writeTick: formatLatency, write: formatLatency }
const BYTES: ValueFormat = { scale: 'bytes', writeTick: size, write: size }
const PERCENT: ValueFormat = { scale: 'linear', writeTick: percent, write: percent }
const COLOURS = ['blue', 'teal', 'violet'] as const

/** `lines` are the values of each series by its title. */
function chartOf(
  title: string,
  unit: string,
  { write, ...format }: ValueFormat,
  lines: Readonly<Record<string, Series['values']>>,
  style?: Partial<Pick<Series, 'colour' | 'isLeast'>>,
): Chart {
  // Zero means that nothing was measured, and has no place on a log scale.
  const drawn = (values: Series['values']): Series['values'] =>
    format.scale === 'log' ? values.map((value) => (value === 0 ? null : value)) : values
  const all = Object.entries(lines).map(([name, values], i) => ({
    title: name,
    values: drawn(values),
    write,
    colour: style?.colour ?? COLOURS[i] ?? 'blue',
    isLeast: style?.isLeast ?? false,
  }))
  return { title, unit, ...format, series: all }
}

export function mainCharts(responses: Responses, range: StepRange, runs: readonly ServerRun[]): readonly Chart[] {
  const rateOf = (metric: HistoryMetric): Series['values'] => rate(responses, range, metric, MAX_POINTS)
  const requests = (metric: HistoryMetric): Series['values'] =>
    withGaps(rateOf(metric), responses, range, runs, MAX_POINTS)
  const writes = latencyQuantiles(responses, range, 'write', MAX_POINTS)
  const reads = latencyQuantiles(responses, range, 'read', MAX_POINTS)
  return [
    chartOf('Throughput', 'requests per second', RATE, { Writes: requests('writes'), Reads: requests('reads') }),
    chartOf('Latency', 'log scale', LATENCY, {
      'Write p99': writes(0.99),
      'Read p99': reads(0.99),
      'Write p50': writes(0.5),
    }),
    chartOf('Errors', 'failed requests per second', RATE, { Errors: rateOf('failed') }, { colour: 'red' }),
  ]
}

export function moreCharts(responses: Responses, range: StepRange): readonly Chart[] {
  const rateOf = (metric: HistoryMetric, of = responses): Series['values'] => rate(of, range, metric, MAX_POINTS)
  const worst = (metric: HistoryMetric): Series['values'] => series(responses, range, metric, MAX_POINTS)
  const cpu = responses.map((response) => rateOf('cpuMs', [response]))
  const busiest = worst('cpuMs').map((ms, i) => ms && Math.max(...cpu.map((one) => one[i] ?? 0)) / 10)
  const highest = 'highest of any server'
  return [
    chartOf('Maximum latency', 'log scale', LATENCY, {
      'Slowest write': worst('writeLongestMs'),
      'Slowest read': worst('readLongestMs'),
    }),
    chartOf('Server delays', highest, LATENCY, { fsync: worst('syncMs'), 'Event loop': worst('lateMs') }),
    chartOf('CPU', highest, PERCENT, { CPU: busiest }),
    chartOf('Memory and data', highest, BYTES, { Memory: worst('memoryBytes'), Data: worst('dataBytes') }),
    chartOf('Free disk', 'lowest of any server', BYTES, { 'Free disk': worst('freeBytes') }, { isLeast: true }),
    chartOf('Connections', highest, COUNT, { Connections: worst('clients') }),
    chartOf('Network', 'per second', BYTES, {
      'From clients': rateOf('inBytes'),
      'To clients': rateOf('outBytes'),
      'To peers': rateOf('peerBytes'),
    }),
    chartOf(
      'Queue delay',
      'age of the oldest waiting job',
      { ...LATENCY, scale: 'count' },
      { 'Queue delay': worst('queueWaitMs') },
    ),
  ]
}
