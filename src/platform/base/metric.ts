/** Server metrics, with Prometheus names and types. Metrics that share a name must be adjacent in a list. */
import type { HistogramReader } from './histogram.ts'

export type Labels = Readonly<Record<string, string>>

export type Metric = { readonly name: string; readonly help: string; readonly labels?: Labels } & (
  | { readonly type: 'counter' | 'gauge'; readonly value: number }
  | { readonly type: 'histogram'; readonly histogram: HistogramReader }
)

/** Collects metrics. Counters only increase while the process lives, and their names end in `_total`. */
export class Metrics {
  readonly list: Metric[] = []

  gauge(name: string, help: string, value: number, labels?: Labels): void {
    this.list.push({ name, help, type: 'gauge', value, ...(labels !== undefined && { labels }) })
  }

  counter(name: string, help: string, value: number, labels?: Labels): void {
    this.list.push({ name, help, type: 'counter', value, ...(labels !== undefined && { labels }) })
  }

  histogram(name: string, help: string, histogram: HistogramReader, labels?: Labels): void {
    this.list.push({ name, help, type: 'histogram', histogram, ...(labels !== undefined && { labels }) })
  }
}
