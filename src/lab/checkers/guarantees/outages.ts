/**
 * Checks the outages that a system reports against the writes it acknowledged. Clients must retry continuously on every
 * live server, so that a gap in acknowledgements is a real outage.
 */

/** A period of simulated time. */
export type Interval = { readonly fromMs: number; readonly toMs: number }

export type OutageObservations = {
  /** Times of acknowledged writes, ascending. The first and last delimit the checked period. */
  readonly acknowledgedMs: readonly number[]
  /**
   * Those of them that came late, if known. A late acknowledgement may be of a write that was committed before an outage,
   * so it does not disprove one.
   */
  readonly lateMs?: readonly number[]
  /**
   * Times at which writes committed, if known. A write whose client has timed out divides a gap like a late
   * acknowledgement: slow writes are no outage.
   */
  readonly committedMs?: readonly number[]
  /**
   * Times at which every server used by clients was down, so a gap in acknowledged writes need not be a cluster outage.
   */
  readonly unseenMs: readonly number[]
  readonly told: readonly Interval[]
  /** The shortest gap between acknowledged writes that counts as an outage. */
  readonly leastMs: number
  /**
   * A gap between writes within this margin of `leastMs` may count as an outage or not, because clients sample
   * coarsely.
   */
  readonly marginMs: number
  /** The allowed error of an outage's reported start and end. */
  readonly toleranceMs: number
}

/** Describes each real outage that was not reported, and each reported outage that did not happen. */
export function checkOutages({
  acknowledgedMs,
  lateMs = [],
  committedMs = [],
  unseenMs,
  told: reported,
  leastMs,
  marginMs,
  toleranceMs,
}: OutageObservations): readonly string[] {
  const first = acknowledgedMs[0] ?? 0
  const last = acknowledgedMs.at(-1) ?? 0
  const progressMs = [...acknowledgedMs, ...committedMs.filter((ms) => ms > first && ms < last)]
  const pauses = gapsBetween(progressMs.toSorted((a, b) => a - b))
  const withoutLate = gapsBetween(acknowledgedMs.filter((ms) => !lateMs.includes(ms)))
  const lasting = (ms: number): readonly Interval[] => pauses.filter(({ fromMs, toMs }) => toMs - fromMs >= ms)
  const isSeen = ({ fromMs, toMs }: Interval): boolean => !unseenMs.some((ms) => ms > fromMs && ms < toMs)
  const silences = lasting(leastMs + marginMs).filter(isSeen)
  const perhaps = lasting(leastMs - marginMs)
  const longestIn = (one: Interval): number =>
    Math.max(
      0,
      ...pauses.flatMap(({ fromMs, toMs }) => (fromMs < one.toMs && toMs > one.fromMs ? [toMs - fromMs] : [])),
    )
  const isRight = (one: Interval, other: Interval): boolean =>
    Math.abs(one.fromMs - other.fromMs) <= toleranceMs && Math.abs(one.toMs - other.toMs) <= toleranceMs
  /** Two outages separated by a brief recovery may be reported as one. */
  const joined = perhaps.flatMap((first, i) => {
    const all: Interval[] = [first]
    for (const next of perhaps.slice(i + 1)) {
      const last = all.at(-1) as Interval
      if (next.fromMs - last.toMs > toleranceMs) break
      all.push({ fromMs: first.fromMs, toMs: next.toMs })
    }
    return all
  })
  const covers = (outer: Interval, inner: Interval): boolean =>
    outer.fromMs - toleranceMs <= inner.fromMs && inner.toMs <= outer.toMs + toleranceMs
  /** A reported outage may run on into an adjacent gap whose true end the clients could not see. */
  const runsIntoUnseen = (one: Interval, silence: Interval): boolean =>
    one.fromMs < silence.toMs &&
    silence.fromMs < one.toMs &&
    covers(one, silence) &&
    joined.some((whole) => !isSeen(whole) && covers(whole, one))
  const isTrue = (one: Interval, silence: Interval): boolean =>
    isRight(one, silence) ||
    runsIntoUnseen(one, silence) ||
    joined.some((whole) => whole.fromMs <= silence.fromMs && whole.toMs >= silence.toMs && isRight(one, whole))
  /** While all servers used by clients were down, the cluster may still have been available through other servers. */
  const isUnseen = (one: Interval): boolean => perhaps.some((silence) => !isSeen(silence) && covers(silence, one))
  /** A recovery that is too brief for any client to notice divides one outage into two reported ones. */
  const merged = mergeAdjacent(reported, marginMs)
  const isPartOfTrue = (one: Interval): boolean =>
    merged.some(
      (whole) =>
        whole.fromMs <= one.fromMs && one.toMs <= whole.toMs && perhaps.some((silence) => isTrue(whole, silence)),
    )
  return [
    ...silences
      .filter((silence) => ![...reported, ...merged].some((one) => isTrue(one, silence)))
      .map(
        (silence) =>
          `outage-unreported: ${describe(silence)} no write was acknowledged, but the servers report ${listOf(reported)}`,
      ),
    ...reported
      .filter((one) => one.toMs > first && one.fromMs < last && !perhaps.some((silence) => isTrue(one, silence)))
      .filter((one) => !isUnseen(one) && !isPartOfTrue(one))
      .filter((one) => !withoutLate.some((gap) => gap.toMs - gap.fromMs >= leastMs - marginMs && isRight(one, gap)))
      .map((one) => {
        const waited = `no client waited longer than ${Math.round(longestIn(one))} ms then`
        return `outage-spurious: the servers report an outage ${describe(one)}, and ${waited}; outages were ${listOf(perhaps)}`
      }),
  ]
}

function mergeAdjacent(intervals: readonly Interval[], withinMs: number): readonly Interval[] {
  const merged: { fromMs: number; toMs: number }[] = []
  for (const { fromMs, toMs } of intervals.toSorted((a, b) => a.fromMs - b.fromMs)) {
    const last = merged.at(-1)
    if (last !== undefined && fromMs - last.toMs <= withinMs) last.toMs = Math.max(last.toMs, toMs)
    else merged.push({ fromMs, toMs })
  }
  return merged
}

const gapsBetween = (timesMs: readonly number[]): readonly Interval[] =>
  timesMs.map((toMs, i) => ({ fromMs: timesMs[i - 1] ?? toMs, toMs }))
const describe = ({ fromMs, toMs }: Interval): string => `from ${Math.round(fromMs)} to ${Math.round(toMs)} ms`
const listOf = (intervals: readonly Interval[]): string =>
  intervals.length === 0 ? 'nothing' : intervals.map(describe).join(', ')
