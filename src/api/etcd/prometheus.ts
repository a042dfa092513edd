/** Writes metrics in Prometheus' text format 0.0.4. */
import type { HistogramReader, Labels, Metric } from '../../platform/base/index.ts'

/** Formats metrics for Prometheus. Metrics with the same name must be adjacent in `metrics`. */
export function exposition(metrics: readonly Metric[]): string {
  const lines: string[] = []
  let last = ''
  for (const metric of metrics) {
    const { name } = metric
    if (name !== last) lines.push(`# HELP ${name} ${escaped(metric.help)}`, `# TYPE ${name} ${metric.type}`)
    last = name
    const labels = labelsOf(metric.labels)
    if (metric.type === 'histogram') pushHistogram(lines, name, labels, metric.histogram)
    else lines.push(`${name}${braced(labels)} ${numeral(metric.value)}`)
  }
  return `${lines.join('\n')}\n`
}

/** Prometheus buckets are cumulative, and the last one has the bound +Inf. */
function pushHistogram(lines: string[], name: string, labels: string, histogram: HistogramReader): void {
  const { bounds } = histogram
  const comma = labels === '' ? '' : ','
  let below = 0
  for (let i = 0; i <= bounds.length; i++) {
    below += histogram.bucket(i)
    const bound = numeral(bounds[i] ?? Number.POSITIVE_INFINITY)
    lines.push(`${name}_bucket{${labels}${comma}le="${bound}"} ${below}`)
  }
  lines.push(`${name}_sum${braced(labels)} ${numeral(histogram.sum)}`, `${name}_count${braced(labels)} ${below}`)
}

function labelsOf(labels: Labels = {}): string {
  // Sort labels by name, as Prometheus' client libraries do, because some scripts compare whole lines.
  return Object.entries(labels)
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([name, value]) => `${name}="${escaped(value).replaceAll('"', '\\"')}"`)
    .join(',')
}

function braced(labels: string): string {
  return labels === '' ? '' : `{${labels}}`
}

function escaped(text: string): string {
  return text.replaceAll('\\', '\\\\').replaceAll('\n', '\\n')
}

function numeral(value: number): string {
  if (value === Number.POSITIVE_INFINITY) return '+Inf'
  return value === Number.NEGATIVE_INFINITY ? '-Inf' : String(value)
}
