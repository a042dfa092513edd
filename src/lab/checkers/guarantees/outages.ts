/**
 * Checks the outages that a system reports against the writes it acknowledged: each long gap overlaps a report, and no
 * prompt acknowledgement lies deep inside one. Clients must write continuously to every server.
 */

/** A period of simulated time. */
export type Interval = { readonly fromMs: number; readonly toMs: number }

export type OutageObservations = {
  /** Times of acknowledged writes, ascending. The first and last delimit the checked period. */
  readonly acknowledgedMs: readonly number[]
  /** Those of them that disprove no outage, because the write may have committed before it. */
  readonly lateMs?: readonly number[]
  /** Times of commits that no client waited for. They divide a gap. */
  readonly committedMs?: readonly number[]
  /** Times at which some server had no client. A gap around one need not be reported. */
  readonly unseenMs?: readonly number[]
  /** The reported outages. */
  readonly told: readonly Interval[]
  /** A gap of `leastMs` plus `marginMs` must be reported. */
  readonly leastMs: number
  readonly marginMs?: number
  /** How far inside a reported outage a prompt acknowledgement may lie. */
  readonly toleranceMs: number
}

/** The gaps between writes that must be reported. */
function longGapsIn(observed: OutageObservations): readonly Interval[] {
  const { acknowledgedMs, committedMs = [], unseenMs = [], leastMs, marginMs = 0 } = observed
  const period = { fromMs: acknowledgedMs[0] ?? 0, toMs: acknowledgedMs.at(-1) ?? 0 }
  return [...acknowledgedMs, ...committedMs.filter((ms) => isInside(ms, period))]
    .sort((a, b) => a - b)
    .map((toMs, i, all) => ({ fromMs: all[i - 1] ?? toMs, toMs }))
    .filter((gap) => gap.toMs - gap.fromMs >= leastMs + marginMs && !unseenMs.some((ms) => isInside(ms, gap)))
}

/** Describes each long gap that no report overlaps, and each report that an acknowledged write disproves. */
export function checkOutages(observed: OutageObservations): readonly string[] {
  const { acknowledgedMs, told: reported, toleranceMs } = observed
  const late = new Set(observed.lateMs)
  const problems: string[] = []
  for (const gap of longGapsIn(observed)) {
    if (reported.some(({ fromMs, toMs }) => fromMs < gap.toMs && toMs > gap.fromMs)) continue
    const reports = reported.map(describe).join(', ') || 'nothing'
    problems.push(`outage-unreported: ${describe(gap)} no write was acknowledged, but the servers report ${reports}`)
  }
  for (const outage of reported) {
    const atMs = acknowledgedMs.find((ms) => isInside(ms, outage, toleranceMs) && !late.has(ms))
    if (atMs === undefined) continue
    problems.push(
      `outage-spurious: the servers report an outage ${describe(outage)}, but acknowledged a write at ${Math.round(atMs)} ms`,
    )
  }
  return problems
}

const isInside = (ms: number, { fromMs, toMs }: Interval, byMs = 0): boolean => ms > fromMs + byMs && ms < toMs - byMs
const describe = ({ fromMs, toMs }: Interval): string => `from ${Math.round(fromMs)} to ${Math.round(toMs)} ms`
