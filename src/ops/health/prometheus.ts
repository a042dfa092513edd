/** Parses the Prometheus text exposition format. */

export type Sample = { readonly labels: Readonly<Record<string, string>>; readonly value: number }

/** A server's Prometheus samples by metric name. A histogram appears as `name_bucket`, `name_sum` and `name_count`. */
export type Scrape = ReadonlyMap<string, readonly Sample[]>

const SAMPLE = /^([a-zA-Z_:][\w:]*)(?:\{(.*)\})? (\S+)/
const LABEL = /([a-zA-Z_]\w*)="((?:[^"\\]|\\.)*)"/g

/** Parses a `/metrics` response. Skips comments and other lines without a sample. */
export function parseMetrics(text: string): Scrape {
  const samples = new Map<string, Sample[]>()
  for (const line of text.split('\n')) {
    const match = SAMPLE.exec(line)
    if (match === null) continue
    const [, name = '', inside = '', number = ''] = match
    const labels: Record<string, string> = {}
    for (const [, label = '', value = ''] of inside.matchAll(LABEL))
      labels[label] = value.replaceAll(/\\(.)/g, (_, escaped: string) => (escaped === 'n' ? '\n' : escaped))
    const value = number === '+Inf' ? Number.POSITIVE_INFINITY : Number(number)
    const list = samples.get(name)
    if (list === undefined) samples.set(name, [{ labels, value }])
    else list.push({ labels, value })
  }
  return samples
}

/** Parses the response to a scrape. Undefined if it has no metrics: a proxy's page must not pass for "no alarms". */
export function parseScrape(text: string | undefined): Scrape | undefined {
  return text !== undefined && /^# TYPE /m.test(text) ? parseMetrics(text) : undefined
}

/** Returns the value if there is exactly one sample of this name. */
export function singleSample(samples: Scrape | undefined, name: string): number | undefined {
  const list = samples?.get(name)
  return list?.length === 1 ? list[0]?.value : undefined
}

/**
 * Returns the upper bound of the histogram bucket that holds quantile `part`, and the count, summed over all labels.
 */
export function quantileOf(
  samples: Scrape | undefined,
  name: string,
  quantile: number,
): { readonly bound: number; readonly count: number } | undefined {
  const counts = new Map<number, number>()
  for (const { labels, value } of samples?.get(`${name}_bucket`) ?? []) {
    const bound = labels['le'] === '+Inf' ? Number.POSITIVE_INFINITY : Number(labels['le'])
    counts.set(bound, (counts.get(bound) ?? 0) + value)
  }
  const count = counts.get(Number.POSITIVE_INFINITY) ?? 0
  if (count === 0) return undefined
  const bounds = [...counts].sort(([a], [b]) => a - b)
  const [bound = Number.POSITIVE_INFINITY] = bounds.find(([, below]) => below >= quantile * count) ?? []
  return { bound, count }
}
