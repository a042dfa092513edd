/** Explains slow writes by correlating them with disk, event loop and CPU metrics of the same time steps. */
import type { EventHistoryResponse, HistoryMetric } from '../../protocol/wire/index.ts'
import type { Finding } from './findings.ts'
import { series, type StepRange } from './time-series.ts'
import { formatList, formatDuration } from './format.ts'
import type { ClusterHistory } from './event-history.ts'
import type { IncidentReport, Incident, Span } from './incidents.ts'

/** The metrics that must be fetched to explain slow writes. */
export const SLOW_WRITE_METRICS: readonly HistoryMetric[] = [
  ...(['ranMs', 'writes', 'slowWrites', 'writeLongestMs', 'syncMs', 'lateMs', 'cpuMs', 'inBytes'] as const),
]

export type SlowWrites = {
  readonly fromMs: number
  readonly toMs: number
  readonly longestMs: number
  readonly slow: number
  /** One sentence per cause. Empty if no server metric explains the slowness. */
  readonly causes: readonly string[]
  readonly fix: string
}

/** Slow writes are reported only if there are at least this many, and they are at least this fraction of all writes. */
const MIN_SLOW_WRITES = 20
const MIN_SLOW_FRACTION = 0.01
const SLOW_MS = 100
const BUSY = 0.9
const LARGE_BYTES = 256 * 1024

type Cause = {
  readonly appliesAt: (step: number) => boolean
  /** The delay that this cause explains in a step. */
  readonly delaysMs?: readonly number[] | undefined
  readonly describe: (steps: readonly number[]) => string
  readonly fix: string
}

/**
 * Summarises slow writes and their likely causes, or returns undefined if there were too few. Ignores periods of an
 * outage.
 */
export function slowWritesIn(
  responses: readonly EventHistoryResponse[],
  range: StepRange,
  outages: readonly Span[] = [],
): SlowWrites | undefined {
  const { fromMs, stepMs } = range
  const timeOf = (step: number): number => (Math.floor(fromMs / stepMs) + step) * stepMs
  const isInOutage = (step: number): boolean =>
    outages.some((outage) => outage.fromMs < timeOf(step + 1) && (outage.toMs ?? Infinity) + stepMs > timeOf(step))

  const seriesOf = (metric: HistoryMetric, sources = responses): readonly number[] =>
    series(sources, range, metric, Infinity).map((value) => value ?? 0)
  const slow = seriesOf('slowWrites').map((count, step) => (isInOutage(step) ? 0 : count))
  const [writes, longest, received] = [seriesOf('writes'), seriesOf('writeLongestMs'), seriesOf('inBytes')]
  const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0)
  if (sum(slow) < Math.max(MIN_SLOW_WRITES, sum(writes) * MIN_SLOW_FRACTION)) return undefined
  const steps = slow.flatMap((count, step) => (count > 0 ? [step] : []))
  const maxAt = (values: readonly number[], atSteps: readonly number[]): number =>
    Math.max(0, ...atSteps.map((i) => values[i] ?? 0))
  const causes = responses.flatMap((response): readonly Cause[] => {
    const { name } = response
    const [sync, loopDelay, cpu, uptime] = (['syncMs', 'lateMs', 'cpuMs', 'ranMs'] as const).map((metric) =>
      seriesOf(metric, [response]),
    )
    const isBusy = (step: number): boolean =>
      (cpu?.[step] ?? 0) > BUSY * (uptime?.[step] ?? 0) && (uptime?.[step] ?? 0) > 0
    return [
      {
        appliesAt: (step) => (sync?.[step] ?? 0) > SLOW_MS,
        delaysMs: sync,
        describe: (atSteps) =>
          `The disk of ${name} took up to ${formatDuration(maxAt(sync ?? [], atSteps))} to store them.`,
        fix: `Put the data directory of ${name} on a dedicated SSD.`,
      },
      {
        appliesAt: (step) => (loopDelay?.[step] ?? 0) > SLOW_MS && isBusy(step),
        delaysMs: loopDelay,
        describe: (atSteps) =>
          `${name} was busy, and its event loop was up to ${formatDuration(maxAt(loopDelay ?? [], atSteps))} late.`,
        fix: `Spread the load over more servers, or give ${name} a faster CPU.`,
      },
      {
        appliesAt: (step) => (loopDelay?.[step] ?? 0) > SLOW_MS && !isBusy(step),
        delaysMs: loopDelay,
        describe: (atSteps) =>
          `${name} stalled for up to ${formatDuration(maxAt(loopDelay ?? [], atSteps))}, although it was not busy.`,
        fix: `Check what else uses the CPU of ${name}, or pauses its machine.`,
      },
    ]
  })
  causes.push({
    appliesAt: (step) => (writes[step] ?? 0) > 0 && (received[step] ?? 0) / (writes[step] ?? 1) > LARGE_BYTES,
    describe: () => 'The writes were large.',
    fix: 'Put large values into buckets, and only their names into keys.',
  })
  // Report a cause only if it coincides with at least a third of the time steps that had slow writes.
  const ranked = causes
    .map((cause) => ({ cause, at: steps.filter(cause.appliesAt) }))
    .filter(({ at: step }) => step.length * 3 >= steps.length)
    .map(({ cause, at: atSteps }) => ({
      cause,
      at: atSteps,
      delayMs: sum(atSteps.map((step) => cause.delaysMs?.[step] ?? SLOW_MS)),
    }))
    .toSorted((a, b) => b.delayMs - a.delayMs)
  // The advice is for the cause of the most delay, and for those that come close to it.
  const worstMs = ranked[0]?.delayMs ?? 0
  const fixes = ranked.filter(({ delayMs }) => delayMs * 2 >= worstMs).map(({ cause }) => cause.fix)
  return {
    fromMs: timeOf(steps[0] ?? 0),
    toMs: timeOf((steps.at(-1) ?? 0) + 1),
    longestMs: maxAt(longest, steps),
    slow: sum(slow),
    causes: ranked.map(({ cause, at: step }) => cause.describe(step)),
    fix: fixes.join(' ') || 'Nothing on the servers explains it, so look at the network between them.',
  }
}

/** Returns the incidents, plus an entry for slow writes if there were any. */
export function incidentsWithSlowWrites(
  report: IncidentReport,
  { fromMs, toMs }: ClusterHistory,
  responses: readonly EventHistoryResponse[],
  stepMs: number,
): readonly Incident[] {
  const slow = slowWritesIn(responses, { fromMs, toMs: toMs + stepMs, stepMs }, report.outages)
  if (slow === undefined) return report.incidents
  const incident: Incident = { atMs: slow.fromMs, toMs: slow.toMs, text: describeSlowWrites(slow), isOutage: false }
  return [...report.incidents, incident].toSorted((a, b) => b.atMs - a.atMs)
}

/** Describes slow writes in one line of the incident list. */
export function describeSlowWrites({ longestMs, causes }: SlowWrites): string {
  return [`Writes took up to ${formatDuration(longestMs)}.`, ...causes.slice(0, 2)].join(' ')
}

/** Reports slow writes, with all likely causes as evidence. */
export function examineSlowWrites(
  responses: readonly EventHistoryResponse[],
  range: StepRange,
  outages: readonly Span[],
): readonly Finding[] {
  const ranked = slowWritesIn(responses, range, outages)
  if (ranked === undefined) return []
  const { longestMs, slow, causes, fix, fromMs } = ranked
  const what = `Writes were slow: ${slow} took longer than 128 ms, and one ${formatDuration(longestMs)}.`
  const evidence = causes.length === 0 ? [`seen by ${formatList(responses.map(({ name }) => name))}`] : causes
  return [{ code: 'slow-writes', severity: 'warning', what, evidence, fix, sinceMs: fromMs }]
}
