/** Overlays that span all timeline rows: outages, recording gaps and the cursor. */
import type { JSX } from 'preact'
import { type Axis, placeOf } from './axis.ts'

export type Band = {
  readonly fromMs: number
  readonly toMs: number
  /** If set, only these intervals of the band are shaded. */
  readonly parts?: readonly Band[]
}

type OverlaysProps = {
  readonly axis: Axis
  readonly outages: readonly Band[]
  readonly stalls?: readonly Band[]
  readonly unknown: readonly Band[]
  readonly atMs: number | undefined
}

export function Overlays({ axis, outages, stalls = [], unknown, atMs }: OverlaysProps): JSX.Element {
  const bandOf = (name: string, { fromMs, toMs }: Band): JSX.Element => {
    const from = placeOf(axis, fromMs)
    return (
      <rect key={`${name} ${fromMs} ${toMs}`} class={name} x={`${from}%`} width={`${placeOf(axis, toMs) - from}%`} />
    )
  }
  const at = atMs === undefined ? undefined : `${placeOf(axis, atMs)}%`
  return (
    <>
      {unknown.map((band) => bandOf('unknown', band))}
      {stalls.map((band) => bandOf('stall', band))}
      {outages.flatMap((band) => band.parts ?? [band]).map((band) => bandOf('outage', band))}
      {at !== undefined && <line class="moment" x1={at} x2={at} y2="100%" />}
    </>
  )
}

/** The width of one character in percent of the axis, to detect overlapping labels. */
const CHARACTER = 1.75

/** The rightmost position, in percent, at which a label still fits. */
const LAST = 98.8

/** Adjacent outages that share one label, with the range of their positions. */
type Group = { readonly first: number; readonly last: number; readonly from: number; readonly to: number }

const middleOf = ({ from, to }: Group): number => (from + to) / 2
const labelOf = ({ first, last }: Group): string => (first === last ? String(first) : `${first}–${last}`)

function isNear(one: Group, next: Group): boolean {
  const characters = (labelOf(one).length + labelOf(next).length) / 2 + 1
  return middleOf(next) - middleOf(one) < characters * CHARACTER
}

/** Draws the outage numbers above the timeline. */
export function Numbers({ axis, outages }: Pick<OverlaysProps, 'axis' | 'outages'>): JSX.Element {
  const groups: Group[] = []
  for (const [i, { fromMs, toMs }] of outages.entries()) {
    const at = Math.min(LAST, (placeOf(axis, fromMs) + placeOf(axis, toMs)) / 2)
    let next: Group = { first: i + 1, last: i + 1, from: at, to: at }
    for (let before = groups.at(-1); before !== undefined && isNear(before, next); before = groups.at(-1)) {
      groups.pop()
      const { first, from, to } = before
      next = { first, last: next.last, from: Math.min(from, next.from), to: Math.max(to, next.to) }
    }
    groups.push(next)
  }
  return (
    <>
      {groups.map((group) => (
        <text key={group.first} class="outage" x={`${middleOf(group)}%`} y="13">
          {labelOf(group)}
        </text>
      ))}
    </>
  )
}

/** SVG fill patterns, so that no state is conveyed by colour alone. */
export function Patterns(): JSX.Element {
  return (
    <svg class="patterns" aria-hidden="true">
      <pattern id="down" width="5" height="5" patternUnits="userSpaceOnUse" patternTransform="rotate(45)">
        <rect class="ground" width="5" height="5" />
        <line y2="5" />
      </pattern>
      <pattern id="unknown" width="6" height="6" patternUnits="userSpaceOnUse">
        <circle cx="3" cy="3" r="0.8" />
      </pattern>
    </svg>
  )
}
