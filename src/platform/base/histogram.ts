/**
 * A Prometheus-style histogram with fixed buckets.
 *
 * Guarantees: (1) an observation allocates nothing and costs one binary search; (2) upper bounds are inclusive (`le`);
 * (3) NaN is ignored, and a negative value (from a faulty clock) counts as zero.
 * Source: Prometheus exposition format 0.0.4, "Histograms". Benchmark: `npm run bench -- histogram`.
 */
export interface HistogramReader {
  /** The upper bounds of the buckets, ascending. One more bucket lies above the last bound. */
  readonly bounds: readonly number[]
  /** The non-cumulative count of bucket `i`. */
  bucket(i: number): number
  readonly count: number
  readonly sum: number
}

export class Histogram implements HistogramReader {
  readonly bounds: readonly number[]
  private readonly edges: Float64Array
  /** The bucket counts, then the sum. Kept in a typed array because V8 allocates on each update of a float field. */
  private readonly cells: Float64Array

  constructor(bounds: readonly number[]) {
    this.bounds = bounds
    this.edges = Float64Array.from(bounds)
    this.cells = new Float64Array(bounds.length + 2)
  }

  observe(value: number): void {
    if (!Number.isFinite(value)) return
    const { edges, cells } = this
    let low = 0
    let high = edges.length
    while (low < high) {
      const middle = (low + high) >>> 1
      if (value <= (edges[middle] as number)) high = middle
      else low = middle + 1
    }
    cells[low] = (cells[low] as number) + 1
    if (value > 0) cells[edges.length + 1] = (cells[edges.length + 1] as number) + value
  }

  bucket(i: number): number {
    return i <= this.edges.length ? (this.cells[i] ?? 0) : 0
  }

  get count(): number {
    let count = 0
    for (let i = 0; i <= this.edges.length; i++) count += this.cells[i] as number
    return count
  }

  get sum(): number {
    return this.cells[this.edges.length + 1] as number
  }
}

/** Returns `count` bounds, each `factor` times the one before, like Prometheus' exponential buckets. */
export function exponentialBounds(first: number, factor: number, count: number): readonly number[] {
  const bounds: number[] = []
  for (let i = 0; i < count; i++) bounds.push(Number((first * factor ** i).toPrecision(12)))
  return bounds
}

/** Returns the upper bound of the bucket holding the quantile `quantile`, or undefined without observations. */
export function quantileBound(histogram: HistogramReader, quantile: number): number | undefined {
  const { bounds, count } = histogram
  if (count === 0) return undefined
  let below = 0
  for (const [i, bound] of bounds.entries()) {
    below += histogram.bucket(i)
    if (below >= quantile * count) return bound
  }
  return Number.POSITIVE_INFINITY
}
