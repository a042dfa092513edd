/** A step chart of one metric: each value covers an interval. */
import type { JSX } from 'preact'
import { type Axis, formatTimeOn } from './axis.ts'

export type Plot = {
  readonly title: string
  /** One value per step of the axis. Null if not recorded. */
  readonly values: readonly (number | null)[]
  readonly write: (value: number) => string
  /** The bounds of a logarithmic scale, for metrics that may spike a thousandfold. */
  readonly powers?: readonly [number, number]
  /** True if low values are the bad ones, as for free disk space. */
  readonly isLeast?: boolean
}

/** Returns the maximum (minimum if `isLeast`) and its index. Undefined if nothing is recorded. */
export function extremeOf({
  values,
  isLeast = false,
}: Plot): { readonly value: number; readonly at: number } | undefined {
  let found: { readonly value: number; readonly at: number } | undefined
  for (const [at, value] of values.entries())
    if (value !== null && (found === undefined || (isLeast ? value < found.value : value > found.value)))
      found = { value, at }
  return found
}

/** The height of the maximum in SVG units, and the padding above it. */
const TOP = 100
const TOP_PADDING = 12

function heightOf({ powers }: Plot, top: number): (value: number) => number {
  if (powers === undefined) return (value) => (value / top) * TOP
  const [from, to] = powers.map(Math.log10) as [number, number]
  return (value) => Math.min(1, Math.max(0, (Math.log10(value) - from) / (to - from))) * TOP
}

export function Curve({ plot }: { readonly plot: Plot }): JSX.Element {
  const { values } = plot
  const most = values.reduce<number>((most, value) => Math.max(most, value ?? 0), 0)
  const height = heightOf(plot, most === 0 ? 1 : most)
  let [area, edge, isOpen] = ['', '', false]
  for (const [i, value] of values.entries()) {
    if (value === null) {
      if (isOpen) area += `V${TOP}Z`
      isOpen = false
      continue
    }
    const y = Math.round((TOP - height(value)) * 10) / 10
    const next = `V${y}H${i + 1}`
    area += isOpen ? next : `M${i} ${TOP}${next}`
    edge += isOpen ? next : `M${i} ${y}H${i + 1}`
    isOpen = true
  }
  if (isOpen) area += `V${TOP}Z`
  return (
    <svg viewBox={`0 ${-TOP_PADDING} ${values.length} ${TOP + TOP_PADDING}`} preserveAspectRatio="none">
      <path class="area" d={area} />
      <path class="edge" d={edge} />
    </svg>
  )
}

export function mostIn(plot: Plot): string {
  const found = extremeOf(plot)
  return found === undefined || found.value === 0
    ? ''
    : `${plot.isLeast === true ? 'min' : 'max'} ${plot.write(found.value)}`
}

/** The chart's text alternative, for screen readers. */
export function summaryOf(plot: Plot, axis: Axis): string {
  const found = extremeOf(plot)
  if (found === undefined) return `${plot.title}: not recorded`
  if (found.value === 0) return `${plot.title}: none`
  const atMs = axis.fromMs + ((found.at + 0.5) / plot.values.length) * (axis.toMs - axis.fromMs)
  return `${plot.title}: ${mostIn(plot)} at ${formatTimeOn(axis, atMs)}`
}
