/** The value axis of a chart: round ticks, and the height of a value. */

/** `bytes` is linear with binary ticks, and `count` with whole ones. `log` suits latencies, which spike a thousandfold. */
export type ScaleKind = 'linear' | 'count' | 'bytes' | 'log'

export type Scale = {
  readonly ticks: readonly number[]
  /** The distance of a value from the top, in percent. */
  readonly yOf: (value: number) => number
}

const MAX_INTERVALS = 4
const MIN_LOG = 0.1

export function scaleOf(kind: ScaleKind, values: readonly number[]): Scale {
  const most = Math.max(0, ...values) || 1
  if (kind === 'log') {
    const least = Math.max(MIN_LOG, Math.min(...values.filter((value) => value > 0), Math.max(1, most)))
    const from = Math.floor(Math.log10(least))
    const to = Math.max(from + 1, Math.ceil(Math.log10(most)))
    const every = Math.ceil((to - from) / MAX_INTERVALS)
    return {
      ticks: Array.from({ length: Math.floor((to - from) / every) + 1 }, (_, i) => 10 ** (to - i * every)),
      yOf: (value) => percentFromTop((Math.log10(value) - from) / (to - from)),
    }
  }
  const step = stepFor(kind, most / MAX_INTERVALS)
  const intervals = Math.max(1, Math.ceil(most / step))
  return {
    ticks: Array.from({ length: intervals + 1 }, (_, i) => i * step),
    yOf: (value) => percentFromTop(value / (intervals * step)),
  }
}

/** The smallest round number that is at least `least`. */
function stepFor(kind: ScaleKind, least: number): number {
  if (kind === 'bytes') return 2 ** Math.max(0, Math.ceil(Math.log2(least)))
  const power = 10 ** Math.floor(Math.log10(least))
  const step = ([1, 2, 5].find((factor) => factor * power >= least) ?? 10) * power
  return kind === 'count' ? Math.max(1, step) : step
}

const percentFromTop = (fraction: number): number => Number(((1 - Math.max(0, fraction)) * 100).toFixed(1))
