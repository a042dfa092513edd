/** Renders a chaos run's report as self-contained HTML: latency and throughput over time, with the faults marked. */
import type { HistoryVerdict } from '../checkers/index.ts'
import { type Bucket, msOfBin, type Recorder } from './recorder.ts'
import type { TargetName } from './targets.ts'

export type ChaosVerdict = Pick<HistoryVerdict, 'verdict' | 'operations' | 'objects' | 'explanation' | 'lines'>

/** A fault as it happened. Times are milliseconds from the beginning of the run. */
export type InjectedFault = {
  readonly fromMs: number
  readonly toMs: number
  readonly what: string
  readonly kind: string
}

export type ChaosResult = ChaosVerdict & {
  readonly target: TargetName
  readonly seed: number
  readonly seconds: number
  readonly answered: number
  readonly refused: number
  readonly unknown: number
  readonly faults: readonly InjectedFault[]
  /** Time from healing all faults to the first successful operation, if any. */
  readonly recoveredMs: number | undefined
  /** The number of unexpected server exits. */
  readonly deaths: number
  /** What fails the run whatever its history: servers that exited unexpectedly, or did not recover. */
  readonly failures: readonly string[]
  readonly history: string
  readonly report: string
}

const WIDTH = 1_000
const LEFT = 60
const PLOT = WIDTH - LEFT - 30
const LATENCY_HEIGHT = 200
const ANSWER_HEIGHT = 120
const LANE = 12
const MAX_LANES = 8
/** The latency axis is logarithmic, from 0.1 ms to 10 s. */
const DECADES = 5
const COLOURS: Readonly<Record<string, string>> = {
  kill: '#c0392b',
  pause: '#8e44ad',
  link: '#d68910',
  member: '#b9770e',
  clients: '#2471a3',
  'client-pause': '#616a6b',
}

export const STYLE: string = `<style>
body { font: 14px/1.5 system-ui, sans-serif; max-width: ${WIDTH}px; margin: 2em auto; padding: 0 1em; color: #222; background: #fff }
h1 { font-size: 1.4em } .yes { color: #1e8449 } .no { color: #c0392b } .unknown { color: #b9770e }
svg { width: 100%; height: auto } svg text { font: 11px system-ui, sans-serif; fill: #444 }
table { border-collapse: collapse } td, th { text-align: left; padding: 0 1.5em 0 0; font-variant-numeric: tabular-nums }
pre { background: #f4f4f4; padding: 1em; overflow-x: auto; white-space: pre-wrap }
</style>`

export function renderReport(result: ChaosResult, recorder: Pick<Recorder, 'buckets' | 'bucketMs'>): string {
  const { target, seed, seconds, verdict, answered, refused, unknown, faults, explanation, recoveredMs } = result
  const word = { yes: 'linearizable', no: 'not linearizable', unknown: 'unknown' }[verdict]
  const recovered =
    recoveredMs === undefined
      ? 'no client was answered after all faults were healed'
      : `answered again ${recoveredMs} ms after all faults were healed`
  return `<!doctype html>
<html lang="en"><meta charset="utf-8"><title>Chaos on ${target}, seed ${seed}: ${word}</title>
${STYLE}
<h1>Chaos on ${target}, seed ${seed}: <span class="${verdict}">${word}</span></h1>
<p>${seconds.toFixed(1)} s, ${answered} answers, ${refused} certain refusals, ${unknown} unknown outcomes; ${faults.length} faults; ${recovered}.</p>
${result.failures.map((line) => `<p class="no">${escape(line)}</p>`).join('\n')}
${explanation.length === 0 ? '' : `<pre>${explanation.map(escape).join('\n')}</pre>`}
${chart(recorder.buckets, recorder.bucketMs, faults, seconds * 1_000)}
<h2>Faults</h2>
${faultTable(faults)}
</html>
`
}

export function faultTable(faults: readonly InjectedFault[]): string {
  const rows = faults
    .map(
      ({ fromMs, toMs, what }) =>
        `<tr><td>${(fromMs / 1_000).toFixed(2)}</td><td>${((toMs - fromMs) / 1_000).toFixed(2)}</td><td>${escape(what)}</td></tr>`,
    )
    .join('\n')
  return `<table><tr><th>from (s)</th><th>for (s)</th><th>what</th></tr>
${rows}
</table>`
}

export function escape(text: string): string {
  return text.replaceAll('&', '&amp;').replaceAll('<', '&lt;').replaceAll('>', '&gt;').replaceAll('"', '&quot;')
}

function timeAxis(endMs: number, y: number): readonly string[] {
  const [unit, unitMs] = endMs > 120_000 ? ['min', 60_000] : ['s', 1_000]
  return Array.from({ length: 11 }, (_, tenth) => {
    const label = `${((endMs * tenth) / 10 / unitMs).toFixed(1)} ${unit}`
    return `<text x="${n(LEFT + (PLOT * tenth) / 10)}" y="${y}" text-anchor="middle">${label}</text>`
  })
}

/** Plots latency and throughput over time, under the faults. */
export function chart(
  buckets: readonly Bucket[],
  bucketMs: number,
  faults: readonly InjectedFault[],
  endMs: number,
): string {
  const x = (ms: number): number => LEFT + (PLOT * ms) / Math.max(endMs, 1)
  const lanes = lanesOf(faults)
  const top = 20 + LANE * Math.max(1, ...lanes.map((lane) => lane + 1))
  const latencyY = (ms: number): number =>
    top + LATENCY_HEIGHT * (1 - Math.min(1, Math.max(0, (Math.log10(Math.max(ms, 0.1)) + 1) / DECADES)))
  const answersTop = top + LATENCY_HEIGHT + 40
  const bottom = answersTop + ANSWER_HEIGHT
  const most = Math.max(1, ...buckets.map(({ ok, failed, unknown }) => ok + failed + unknown))
  const parts: string[] = []
  for (const [i, fault] of faults.entries()) {
    const colour = COLOURS[fault.kind] ?? '#888'
    const [from, width] = [x(fault.fromMs), Math.max(1.5, x(fault.toMs) - x(fault.fromMs))]
    const title = `<title>${escape(fault.what)}, ${(fault.fromMs / 1_000).toFixed(1)} to ${(fault.toMs / 1_000).toFixed(1)} s</title>`
    parts.push(
      `<rect x="${n(from)}" y="${top}" width="${n(width)}" height="${bottom - top}" fill="${colour}" opacity="0.08">${title}</rect>`,
      `<rect x="${n(from)}" y="${14 + LANE * (lanes[i] ?? 0)}" width="${n(width)}" height="${LANE - 3}" fill="${colour}">${title}</rect>`,
    )
  }
  for (let decade = 0; decade <= DECADES; decade++) {
    const ms = 10 ** (decade - 1)
    const y = latencyY(ms)
    const label = ms >= 1_000 ? `${ms / 1_000} s` : `${ms} ms`
    parts.push(
      `<line x1="${LEFT}" x2="${LEFT + PLOT}" y1="${n(y)}" y2="${n(y)}" stroke="#ddd"/>`,
      `<text x="${LEFT - 6}" y="${n(y + 4)}" text-anchor="end">${label}</text>`,
    )
  }
  const line = (colour: string, of: (bucket: Bucket) => number): string =>
    `<path fill="none" stroke="${colour}" stroke-width="1.5" d="${pathOf(buckets, (bucket, i) => [x((i + 0.5) * bucketMs), latencyY(of(bucket))])}"/>`
  parts.push(
    line('#c0392b', ({ maxMs }) => maxMs),
    line('#d68910', (bucket) => quantile(bucket, 0.99)),
    line('#1e8449', (bucket) => quantile(bucket, 0.5)),
  )
  const width = Math.max(0.5, x(bucketMs) - x(0) - 0.3)
  for (const [i, bucket] of buckets.entries()) {
    let y = bottom
    for (const [count, colour] of [
      [bucket.ok, '#52be80'],
      [bucket.failed, '#f5b041'],
      [bucket.unknown, '#a569bd'],
    ] as const) {
      const height = (ANSWER_HEIGHT * count) / most
      y -= height
      if (count > 0)
        parts.push(
          `<rect x="${n(x(i * bucketMs))}" y="${n(y)}" width="${n(width)}" height="${n(height)}" fill="${colour}"/>`,
        )
    }
  }
  const labels: readonly [number, number, string][] = [
    [LEFT, 10, 'faults (hover for details)'],
    [LEFT + 4, top + 12, 'latency: median green, p99 orange, maximum red'],
    [
      LEFT + 4,
      answersTop - 6,
      `operations a second: answered green, refused orange, unknown violet; top is ${Math.round((most * 1_000) / bucketMs)}`,
    ],
  ]
  for (const [at, y, label] of labels) parts.push(`<text x="${at}" y="${y}">${label}</text>`)
  parts.push(...timeAxis(endMs, bottom + 16))
  return `<svg viewBox="0 0 ${WIDTH} ${bottom + 24}" role="img" aria-label="Latency and answers over time, with faults">${parts.join('\n')}</svg>`
}

function n(value: number): string {
  return value.toFixed(1)
}

/** Returns the SVG path of a latency curve, with gaps for time buckets without successful operations. */
function pathOf(buckets: readonly Bucket[], at: (bucket: Bucket, i: number) => readonly [number, number]): string {
  let path = ''
  let isDown = false
  for (const [i, bucket] of buckets.entries()) {
    if (bucket.ok === 0) {
      isDown = false
      continue
    }
    const [x, y] = at(bucket, i)
    path += `${isDown ? 'L' : 'M'}${n(x)} ${n(y)}`
    // A tiny horizontal segment makes an isolated data point visible.
    if (!isDown) path += `h0.1`
    isDown = true
  }
  return path
}

function quantile({ latencies, ok, maxMs }: Bucket, q: number): number {
  let left = Math.ceil(ok * q)
  for (const [bin, count] of latencies.entries()) {
    left -= count
    if (left <= 0) return Math.min(maxMs, msOfBin(bin))
  }
  return 0
}

/** Assigns each fault a row of the chart, so that overlapping faults get different rows. */
function lanesOf(faults: readonly InjectedFault[]): readonly number[] {
  const ends: number[] = []
  return faults.map(({ fromMs, toMs }) => {
    const free = ends.findIndex((end) => end <= fromMs)
    const lane = Math.min(MAX_LANES - 1, free < 0 ? ends.length : free)
    ends[lane] = Math.max(ends[lane] ?? 0, toMs)
    return lane
  })
}
