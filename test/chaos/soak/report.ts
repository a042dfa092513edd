/** Renders the soak's report: one HTML page with its verdict, plots and events. */
import { serverName } from '../../../src/lab/real/command-lines.ts'
import type { Timeline } from '../../../src/lab/real/recorder.ts'
import { chart, escape, faultTable, type InjectedFault, STYLE } from '../../../src/lab/real/report.ts'
import { SPARED_SERVER } from './layout.ts'
import { type Resource, RESOURCES, type Sample, WARM_UP_MS } from './resources.ts'
import type { Tally } from './windows.ts'

export type SoakReport = {
  readonly verdict: 'running' | 'passed' | 'failed'
  readonly summary: readonly string[]
  readonly problems: readonly string[]
  readonly endMs: number
  readonly timeline: Timeline
  readonly events: readonly InjectedFault[]
  readonly samples: readonly Sample[]
  readonly tallies: ReadonlyMap<string, Tally>
}

type Line = { readonly name: string; readonly points: readonly (readonly [atMs: number, value: number])[] }

/** The horizontal measures are those of `chart`, so that all plots share a time axis. */
const [LEFT, PLOT, TOP, HEIGHT] = [60, 910, 20, 130]
const COLOURS = ['#0072b2', '#d55e00', '#009e73', '#cc79a7', '#e69f00']

export function renderSoak(report: SoakReport): string {
  const { verdict, summary, problems, endMs, timeline, events, samples, tallies } = report
  const availability = timeline.buckets.map(
    ({ ok, failed, unknown }, i) =>
      [Math.min(endMs, (i + 0.5) * timeline.bucketMs), (100 * ok) / Math.max(1, ok + failed + unknown)] as const,
  )
  const servers = [...new Set(samples.map(({ server }) => server))].toSorted((a, b) => a - b)
  const resources = (Object.keys(RESOURCES) as Resource[]).map((resource) => {
    const lines = (resource === 'heap' ? [SPARED_SERVER] : servers).map((server) => ({
      name: serverName(server),
      points: samples.filter((one) => one.server === server).map((one) => [one.atMs, one[resource]] as const),
    }))
    return plot(`${RESOURCES[resource].title}, in ${RESOURCES[resource].unit}`, lines, endMs)
  })
  const workloads = [...tallies].map(([name, { windows, ok, errors }]) => {
    const failed = [...errors].map(([code, count]) => `${count} ${code}`).join(', ')
    return `<tr><td>${name}</td><td>${windows}</td><td>${ok}</td><td>${escape(failed)}</td></tr>`
  })
  const colour = { running: 'unknown', passed: 'yes', failed: 'no' }[verdict]
  return `<!doctype html>
<html lang="en"><meta charset="utf-8"><title>Soak: ${verdict}</title>
${STYLE}
<h1>Soak: <span class="${colour}">${verdict}</span></h1>
${summary.map((line) => `<p>${escape(line)}</p>`).join('\n')}
${problems.length === 0 ? '' : `<pre>${problems.map(escape).join('\n')}</pre>`}
<table><tr><th>workload</th><th>windows checked</th><th>succeeded</th><th>failed</th></tr>
${workloads.join('\n')}
</table>
${plot('Availability, in percent of the operations', [{ name: 'succeeded', points: availability }], endMs)}
<h2>Latency and throughput</h2>
<p>An operation may be several requests, and one on a lock includes waiting for it and holding it.</p>
${chart(timeline.buckets, timeline.bucketMs, events, endMs)}
${resources.join('\n')}
<h2>Faults, upgrades and procedures</h2>
${faultTable(events)}
</html>
`
}

function plot(title: string, lines: readonly Line[], endMs: number): string {
  const peak = lines.flatMap(({ points }) => points).reduce((most, [, value]) => Math.max(most, value), 1)
  const step = 10 ** Math.floor(Math.log10(peak))
  const top = Math.ceil(peak / step) * step
  const x = (ms: number): string => (LEFT + (PLOT * ms) / Math.max(1, endMs)).toFixed(1)
  const y = (value: number): number => TOP + HEIGHT * (1 - value / top)
  const parts = [0, top / 2, top].flatMap((value) => [
    `<line x1="${LEFT}" x2="${LEFT + PLOT}" y1="${y(value)}" y2="${y(value)}" stroke="#ddd"/>`,
    `<text x="${LEFT - 6}" y="${y(value) + 4}" text-anchor="end">${value}</text>`,
  ])
  for (let i = 0; i <= 10; i++) {
    const minutes = ((endMs * i) / 600_000).toFixed(1)
    parts.push(`<text x="${x((endMs * i) / 10)}" y="${y(0) + 16}" text-anchor="middle">${minutes} min</text>`)
  }
  if (endMs > WARM_UP_MS)
    parts.push(
      `<line x1="${x(WARM_UP_MS)}" x2="${x(WARM_UP_MS)}" y1="${TOP}" y2="${y(0)}" stroke="#888" stroke-dasharray="4"/>`,
      `<text x="${x(WARM_UP_MS)}" y="12">end of the warm-up</text>`,
    )
  for (const [i, { name, points }] of lines.entries()) {
    const colour = COLOURS[i % COLOURS.length]
    const coordinates = points.map(([ms, value]) => `${x(ms)},${y(value).toFixed(1)}`).join(' ')
    parts.push(
      `<polyline fill="none" stroke="${colour}" stroke-width="1.5" points="${coordinates}"/>`,
      `<text x="${LEFT + PLOT - 30 * (lines.length - 1 - i)}" y="12" text-anchor="end" style="fill: ${colour}">${name}</text>`,
    )
  }
  return `<h2>${title}</h2>\n<svg viewBox="0 0 1000 ${y(0) + 24}" role="img" aria-label="${title}">${parts.join('\n')}</svg>`
}
