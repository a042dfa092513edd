/** One server's timeline lane: leader, up or down, shown by height and pattern as well as colour. */
import type { JSX } from 'preact'
import { type Axis, placeOf } from './axis.ts'

export type LaneState = 'leads' | 'runs' | 'down'
export type LaneStretch = { readonly state: LaneState; readonly fromMs: number; readonly toMs: number }
export type Lane = {
  readonly name: string
  /** Where intervals overlap, the later entry wins. */
  readonly stretches: readonly LaneStretch[]
}

/** A server's state in the interval: `down` if it was down at any point, undefined if nothing is recorded. */
export function stateIn({ stretches }: Lane, { fromMs, toMs }: Axis): LaneState | undefined {
  const then = stretches.filter((stretch) => stretch.fromMs < toMs && stretch.toMs > fromMs)
  return (then.find(({ state }) => state === 'down') ?? then.at(-1))?.state
}

/** Gaps below this fraction of the axis are too small to see, and are merged. */
const FINEST = 1 / 2_000

/** Merges nearly adjacent intervals of the same state, so that a week-long crash loop renders quickly. */
export function simplified(stretches: readonly LaneStretch[], { fromMs, toMs }: Axis): readonly LaneStretch[] {
  const last = new Map<LaneState, { readonly state: LaneState; readonly fromMs: number; toMs: number }>()
  const drawn: LaneStretch[] = []
  for (const stretch of stretches) {
    if (stretch.toMs <= fromMs || stretch.fromMs >= toMs) continue
    const before = last.get(stretch.state)
    if (
      before !== undefined &&
      stretch.fromMs >= before.fromMs &&
      stretch.fromMs - before.toMs < (toMs - fromMs) * FINEST
    )
      before.toMs = Math.max(before.toMs, stretch.toMs)
    else {
      const next = { ...stretch }
      last.set(stretch.state, next)
      drawn.push(next)
    }
  }
  return drawn
}

export function Bars({ lane, axis }: { readonly lane: Lane; readonly axis: Axis }): JSX.Element {
  return (
    <>
      {simplified(lane.stretches, axis).map(({ state, fromMs, toMs }) => (
        <rect
          key={`${state} ${fromMs}`}
          class={state}
          x={`${placeOf(axis, fromMs)}%`}
          width={`${placeOf(axis, toMs) - placeOf(axis, fromMs)}%`}
        />
      ))}
    </>
  )
}
