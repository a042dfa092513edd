/** A strict parser of the Prometheus text format 0.0.4. It throws on anything that a scraper would reject. */
export type Family = {
  readonly name: string
  readonly type: string
  readonly help: string
  /** A histogram has samples named `name_bucket`, `name_sum` and `name_count`. */
  readonly samples: Sample[]
}

export type Sample = {
  readonly name: string
  readonly labels: Readonly<Record<string, string>>
  readonly value: number
}

const NAME = '[a-zA-Z_:][a-zA-Z0-9_:]*'
const LABEL = '([a-zA-Z_][a-zA-Z0-9_]*)="((?:[^"\\\\\\n]|\\\\["\\\\n])*)"'
const SAMPLE = new RegExp(`^(${NAME})(?:\\{((?:${LABEL},?)*)\\})? (NaN|[+-]Inf|-?[0-9.]+(?:e[+-]?[0-9]+)?)$`)

export function parseExposition(text: string): Family[] {
  const families = new Map<string, Family>()
  if (!text.endsWith('\n')) throw new Error('the last line does not end')
  let last: Family | undefined
  let help: { readonly name: string; readonly text: string } | undefined
  for (const line of text.slice(0, -1).split('\n')) {
    const about = /^# HELP (\S+) (.*)$/.exec(line)
    if (about !== null) {
      help = { name: about[1] as string, text: unescape(about[2] as string) }
      continue
    }
    const typed = /^# TYPE (\S+) (counter|gauge|histogram|summary|untyped)$/.exec(line)
    if (typed !== null) {
      const name = typed[1] as string
      if (help?.name !== name) throw new Error(`no HELP before ${line}`)
      if (families.has(name)) throw new Error(`a second group of ${name}`)
      last = { name, type: typed[2] as string, help: help.text, samples: [] }
      families.set(name, last)
      continue
    }
    const sample = SAMPLE.exec(line)
    if (sample === null) throw new Error(`not a line of the format: ${JSON.stringify(line)}`)
    const name = sample[1] as string
    if (last === undefined || !namesOf(last).includes(name)) throw new Error(`${line} stands outside of its group`)
    last.samples.push({ name, labels: labelsOf(sample[2] ?? ''), value: valueOf(sample.at(-1) as string) })
  }
  for (const family of families.values()) {
    const { name, samples } = family
    if (samples.length === 0) throw new Error(`${name} has no sample`)
    const sets = samples.map((sample) => sample.name + keyOf(sample.labels))
    if (new Set(sets).size !== sets.length) throw new Error(`${name} has two samples with the same labels`)
    const labelNames = samples.map(({ labels }) => Object.keys(withoutBound(labels)).sort().join())
    if (new Set(labelNames).size !== 1) throw new Error(`the samples of ${name} have different labels`)
    if (family.type === 'histogram') checkHistograms(family)
    else if (family.type === 'counter' && samples.some(({ value }) => !(value >= 0)))
      throw new Error(`the counter ${name} is below zero`)
  }
  return [...families.values()]
}

function namesOf({ name, type }: Family): readonly string[] {
  return type === 'histogram' ? [`${name}_bucket`, `${name}_sum`, `${name}_count`] : [name]
}

function keyOf(labels: Sample['labels']): string {
  return JSON.stringify(Object.entries(labels).map(String).sort())
}

function withoutBound(labels: Sample['labels']): Sample['labels'] {
  return Object.fromEntries(Object.entries(labels).filter(([name]) => name !== 'le'))
}

/**
 * Checks each series of a histogram: bounds ascend to +Inf, buckets are cumulative, a sum exists, and the count equals
 * the last bucket.
 */
function checkHistograms({ name, samples }: Family): void {
  const sets = new Map<string, Sample[]>()
  for (const sample of samples) {
    const key = keyOf(withoutBound(sample.labels))
    const set = sets.get(key)
    if (set === undefined) sets.set(key, [sample])
    else set.push(sample)
  }
  for (const set of sets.values()) {
    const buckets = set.filter((sample) => sample.name === `${name}_bucket`)
    const bounds = buckets.map(({ labels }) => valueOf(labels['le'] ?? 'NaN'))
    const counts = buckets.map(({ value }) => value)
    const rise = (values: readonly number[], isRise: (a: number, b: number) => boolean): boolean =>
      values.every((value, i) => i === 0 || isRise(values[i - 1] as number, value))
    if (bounds.at(-1) !== Number.POSITIVE_INFINITY || !rise(bounds, (a, b) => a < b))
      throw new Error(`${name} has bounds ${bounds.join(', ')}`)
    if (!rise(counts, (a, b) => a <= b)) throw new Error(`the buckets of ${name} are not cumulative`)
    const [sum, ...sums] = set.filter((sample) => sample.name === `${name}_sum`)
    const [count, ...rest] = set.filter((sample) => sample.name === `${name}_count`)
    if (sum === undefined || sums.length > 0 || count?.value !== counts.at(-1) || rest.length > 0)
      throw new Error(`${name} has no one sum and count that fit its buckets`)
  }
}

function labelsOf(text: string): Record<string, string> {
  const labels: Record<string, string> = {}
  for (const [, name, value] of text.matchAll(new RegExp(LABEL, 'g'))) {
    if (Object.hasOwn(labels, name as string)) throw new Error(`label ${name} comes twice`)
    labels[name as string] = unescape(value as string)
  }
  return labels
}

function unescape(text: string): string {
  return text.replace(/\\(["\\n])/g, (_, escaped: string) => (escaped === 'n' ? '\n' : escaped))
}

function valueOf(text: string): number {
  return text === '+Inf' ? Number.POSITIVE_INFINITY : text === '-Inf' ? Number.NEGATIVE_INFINITY : Number(text)
}
