/**
 * Judges what a system tells of its own outages, by the writes that its clients saw acknowledged. Clients must have
 * tried all the time, on every server that lived. So if none of them was answered for a while, nothing could be
 * written then.
 */

export type Interval = { readonly fromMs: number; readonly toMs: number }

export type OutagesToJudge = {
  /**
   * When writes were acknowledged, in order. The first and the last one are the beginning and the end of what
   * is judged.
   */
  readonly acknowledgedMs: readonly number[]
  /**
   * Moments at which none of the servers lived that clients tried. If nobody was answered then, that may be the reason.
   */
  readonly unseenMs: readonly number[]
  readonly told: readonly Interval[]
  /** Shorter times without an answer are no outage. */
  readonly leastMs: number
  /**
   * A time without an answer may be this much shorter or longer than `leastMs`, and still count as either, because
   * clients do not ask each millisecond.
   */
  readonly marginMs: number
  /** How far the beginning and the end of an outage may be from the truth. */
  readonly toleranceMs: number
}

/** Returns what is wrong, in words for people. */
export function judgeOutages({
  acknowledgedMs,
  unseenMs,
  told,
  leastMs,
  marginMs,
  toleranceMs,
}: OutagesToJudge): readonly string[] {
  const pauses = acknowledgedMs.map((toMs, i) => ({ fromMs: acknowledgedMs[i - 1] ?? toMs, toMs }))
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
  /** If writes went through only for a moment, two outages may be told as one. */
  const joined = perhaps.flatMap((first, i) => {
    const all: Interval[] = [first]
    for (const next of perhaps.slice(i + 1)) {
      const last = all.at(-1) as Interval
      if (next.fromMs - last.toMs > toleranceMs) break
      all.push({ fromMs: first.fromMs, toMs: next.toMs })
    }
    return all
  })
  const isTrue = (one: Interval, silence: Interval): boolean =>
    isRight(one, silence) ||
    joined.some((whole) => whole.fromMs <= silence.fromMs && whole.toMs >= silence.toMs && isRight(one, whole))
  /** While no client could reach a server, others may have taken writes for any part of the time. */
  const isUnseen = (one: Interval): boolean =>
    perhaps.some(
      (silence) =>
        !isSeen(silence) && silence.fromMs - toleranceMs <= one.fromMs && one.toMs <= silence.toMs + toleranceMs,
    )
  const last = acknowledgedMs.at(-1) ?? 0
  const first = acknowledgedMs[0] ?? 0
  return [
    ...silences
      .filter((silence) => !told.some((one) => isTrue(one, silence)))
      .map((silence) => `untold: ${describe(silence)} no write was acknowledged, and the servers tell ${listOf(told)}`),
    ...told
      .filter((one) => one.toMs > first && one.fromMs < last && !perhaps.some((silence) => isTrue(one, silence)))
      .filter((one) => !isUnseen(one))
      .map((one) => {
        const waited = `nobody waited longer than ${Math.round(longestIn(one))} ms then`
        return `invented: the servers tell of an outage ${describe(one)}, and ${waited}; outages were ${listOf(perhaps)}`
      }),
  ]
}

const describe = ({ fromMs, toMs }: Interval): string => `from ${Math.round(fromMs)} to ${Math.round(toMs)} ms`
const listOf = (intervals: readonly Interval[]): string =>
  intervals.length === 0 ? 'nothing' : intervals.map(describe).join(', ')
