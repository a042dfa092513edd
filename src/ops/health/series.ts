/** Joins the figures that several servers keep of their past. Steps have the same numbers on all of them. */
import type { HistoryAnswer, PastFigure } from '../../protocol/wire/index.ts'
import { foldFigures, PAST_FIGURES } from '../../protocol/wire/index.ts'

/** From when until when, in steps of which length. The times are rounded down to whole steps. */
export type StepRange = { readonly fromMs: number; readonly toMs: number; readonly stepMs: number }

/** No screen shows more points. */
const MOST_POINTS = 360

/**
 * Returns a figure of these servers over the whole range, and null where none of them has recorded it. If there are
 * more steps than `mostPoints`, several of them become one point.
 */
export function series(
  answers: readonly HistoryAnswer[],
  range: StepRange,
  figure: PastFigure,
  mostPoints: number = MOST_POINTS,
): (number | null)[] {
  const { fromMs, toMs, stepMs } = range
  const first = Math.floor(fromMs / stepMs)
  const steps = Math.max(0, Math.floor(toMs / stepMs) - first)
  const wide = Math.max(1, Math.ceil(steps / mostPoints))
  const points = Array.from({ length: Math.ceil(steps / wide) }, (): number | null => null)
  for (const answer of answers) {
    if (answer.stepMs !== stepMs) continue
    for (const [i, value] of (answer.columns?.[figure] ?? []).entries()) {
      const at = Math.floor(((answer.from ?? 0) + i - first) / wide)
      const old = points[at]
      if (value !== null && old !== undefined)
        points[at] = old === null ? value : foldFigures(PAST_FIGURES[figure], old, value)
    }
  }
  return points
}

/**
 * Returns how much of a figure there was in a second, for figures that are sums. A step that a server has not seen
 * whole counts for what it has seen, so the answers must have `ranMs` as well.
 */
export function rate(
  answers: readonly HistoryAnswer[],
  range: StepRange,
  figure: PastFigure,
  mostPoints: number = MOST_POINTS,
): (number | null)[] {
  const rates = answers.map((answer) => {
    const ran = series([answer], range, 'ranMs', mostPoints)
    return series([answer], range, figure, mostPoints).map((sum, i) =>
      sum === null || !ran[i] ? null : (sum / ran[i]) * 1_000,
    )
  })
  return series([], range, figure, mostPoints).map((_, i) => {
    const known = rates.flatMap((one) => one[i] ?? [])
    return known.length === 0 ? null : known.reduce((sum, one) => sum + one, 0)
  })
}
