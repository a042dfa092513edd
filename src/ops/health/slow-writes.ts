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
  readonly of: (at: number) => boolean
  /** The delay that this cause explains in a step. */
  readonly delaysMs?: readonly number[] | undefined
  readonly say: (steps: readonly number[]) => string
  readonly fix: string
}

/**
 * Summarises slow writes and their likely causes, or returns undefined if there were too few. Ignores periods of an
 * outage.
 */
export function slowWritesIn(
  answers: readonly EventHistoryResponse[],
  range: StepRange,
  outages: readonly Span[] = [],
): SlowWrites | undefined {
  const { fromMs, stepMs } = range
  const timeOf = (step: number): number => (Math.floor(fromMs / stepMs) + step) * stepMs
  const isOut = (step: number): boolean =>
    outages.some((one) => one.fromMs < timeOf(step + 1) && (one.toMs ?? Infinity) + stepMs > timeOf(step))

  const all = (figure: HistoryMetric, of = answers): readonly number[] =>
    series(of, range, figure, Infinity).map((value) => value ?? 0)
  const slow = all('slowWrites').map((count, step) => (isOut(step) ? 0 : count))
  const [writes, longest, received] = [all('writes'), all('writeLongestMs'), all('inBytes')]
  const sum = (values: readonly number[]): number => values.reduce((so, one) => so + one, 0)
  if (sum(slow) < Math.max(MIN_SLOW_WRITES, sum(writes) * MIN_SLOW_FRACTION)) return undefined
  const steps = slow.flatMap((count, at) => (count > 0 ? [at] : []))
  const most = (values: readonly number[], at: readonly number[]): number =>
    Math.max(0, ...at.map((i) => values[i] ?? 0))
  const causes = answers.flatMap((answer): readonly Cause[] => {
    const { name } = answer
    const [sync, late, cpu, ran] = (['syncMs', 'lateMs', 'cpuMs', 'ranMs'] as const).map((one) => all(one, [answer]))
    const isBusy = (at: number): boolean => (cpu?.[at] ?? 0) > BUSY * (ran?.[at] ?? 0) && (ran?.[at] ?? 0) > 0
    return [
      {
        of: (at) => (sync?.[at] ?? 0) > SLOW_MS,
        delaysMs: sync,
        say: (at) => `The disk of ${name} took up to ${formatDuration(most(sync ?? [], at))} to store them.`,
        fix: `Put the data directory of ${name} on a dedicated SSD.`,
      },
      {
        of: (at) => (late?.[at] ?? 0) > SLOW_MS && isBusy(at),
        delaysMs: late,
        say: (at) => `${name} was busy, and its event loop was up to ${formatDuration(most(late ?? [], at))} late.`,
        fix: `Spread the load over more servers, or give ${name} a faster CPU.`,
      },
      {
        of: (at) => (late?.[at] ?? 0) > SLOW_MS && !isBusy(at),
        delaysMs: late,
        say: (at) => `${name} stalled for up to ${formatDuration(most(late ?? [], at))}, although it was not busy.`,
        fix: `Check what else uses the CPU of ${name}, or pauses its machine.`,
      },
    ]
  })
  causes.push({
    of: (at) => (writes[at] ?? 0) > 0 && (received[at] ?? 0) / (writes[at] ?? 1) > LARGE_BYTES,
    say: () => 'The writes were large.',
    fix: 'Put large values into buckets, and only their names into keys.',
  })
  // Report a cause only if it coincides with at least a third of the time steps that had slow writes.
  const found = causes
    .map((cause) => ({ cause, at: steps.filter(cause.of) }))
    .filter(({ at }) => at.length * 3 >= steps.length)
    .map(({ cause, at }) => ({ cause, at, delayMs: sum(at.map((step) => cause.delaysMs?.[step] ?? SLOW_MS)) }))
    .toSorted((one, other) => other.delayMs - one.delayMs)
  // The advice is for the cause of the most delay, and for those that come close to it.
  const worstMs = found[0]?.delayMs ?? 0
  const fixes = found.filter(({ delayMs }) => delayMs * 2 >= worstMs).map(({ cause }) => cause.fix)
  return {
    fromMs: timeOf(steps[0] ?? 0),
    toMs: timeOf((steps.at(-1) ?? 0) + 1),
    longestMs: most(longest, steps),
    slow: sum(slow),
    causes: found.map(({ cause, at }) => cause.say(at)),
    fix: fixes.join(' ') || 'Nothing on the servers explains it, so look at the network between them.',
  }
}

/** Returns the incidents, plus an entry for slow writes if there were any. */
export function incidentsWithSlowWrites(
  report: IncidentReport,
  { fromMs, toMs }: ClusterHistory,
  answers: readonly EventHistoryResponse[],
  stepMs: number,
): readonly Incident[] {
  const slow = slowWritesIn(answers, { fromMs, toMs: toMs + stepMs, stepMs }, report.outages)
  if (slow === undefined) return report.told
  const incident: Incident = { atMs: slow.fromMs, toMs: slow.toMs, text: aboutSlowWrites(slow), isOutage: false }
  return [...report.told, incident].toSorted((one, other) => other.atMs - one.atMs)
}

/** Describes slow writes in one line of the incident list. */
export function aboutSlowWrites({ longestMs, causes }: SlowWrites): string {
  return [`Writes took up to ${formatDuration(longestMs)}.`, ...causes.slice(0, 2)].join(' ')
}

/** Reports slow writes, with all likely causes as evidence. */
export function examineSlowWrites(
  answers: readonly EventHistoryResponse[],
  range: StepRange,
  outages: readonly Span[],
): readonly Finding[] {
  const found = slowWritesIn(answers, range, outages)
  if (found === undefined) return []
  const { longestMs, slow, causes, fix, fromMs } = found
  const what = `Writes were slow: ${slow} took longer than 128 ms, and one ${formatDuration(longestMs)}.`
  const evidence = causes.length === 0 ? [`seen by ${formatList(answers.map(({ name }) => name))}`] : causes
  return [{ code: 'slow-writes', severity: 'warning', what, evidence, fix, sinceMs: fromMs }]
}
