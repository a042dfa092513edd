/** A timeline row with a full chart: several series, both axes, a legend, and the values at the cursor. */
import type { ComponentChildren, JSX } from 'preact'
import { type Axis, placeOf, tickOn, ticksOf } from './axis.ts'
import { type Plot, summaryOf } from './plot.tsx'
import { type Scale, type ScaleKind, scaleOf } from './scale.ts'

/** The first series of a line chart is filled and the third dashed, so that colour is not the only difference. */
export type Series = Plot & { readonly colour: 'blue' | 'teal' | 'violet' | 'amber' | 'red' }

export type Chart = {
  readonly title: string
  /** What the value axis measures, such as `requests per second`. */
  readonly unit?: string
  readonly scale: ScaleKind
  readonly writeTick: (value: number) => string
  readonly series: readonly Series[]
  /** Draws the series as bars side by side instead of lines. */
  readonly isBars?: boolean
}

/** The step at the cursor, with its formatted time. */
type Pointed = { readonly step: number; readonly time: string }

type Props = {
  readonly chart: Chart
  readonly axis: Axis
  readonly pointed: Pointed | undefined
  /** Drawn behind the series. */
  readonly children: ComponentChildren
}

export function ChartRow({ chart, axis, pointed, children }: Props): JSX.Element {
  const { title, unit, series, writeTick, isBars = false } = chart
  const scale = scaleOf(
    chart.scale,
    series.flatMap(({ values }) => values.filter((value) => value !== null)),
  )
  const steps = series[0]?.values.length ?? 1
  const x = (((pointed?.step ?? 0) + 0.5) / steps) * 100
  return (
    <figure class="part chart">
      <figcaption>
        <b>{title}</b>
        <span class="unit">{unit}</span>
        {series.length > 1 &&
          series.map((sery) => (
            <span key={sery.title} class={`key ${sery.colour}`}>
              {sery.title}
            </span>
          ))}
      </figcaption>
      <svg class="scale" aria-hidden="true">
        {scale.ticks.map((tick) => (
          <text key={tick} x="100%" dx="-8" y={`${scale.yOf(tick)}%`} dy="4">
            {writeTick(tick)}
          </text>
        ))}
      </svg>
      <div class="track">
        <svg role="img" aria-label={series.map((sery) => summaryOf(sery, axis)).join('. ')}>
          {children}
          {scale.ticks.map((tick) => (
            <line key={tick} class="grid" x2="100%" y1={`${scale.yOf(tick)}%`} y2={`${scale.yOf(tick)}%`} />
          ))}
          <svg viewBox={`0 0 ${steps} 100`} preserveAspectRatio="none">
            {series.map(({ title: name, colour, values }, i) => (
              <g key={name} class={colour}>
                {isBars ? (
                  <Bars values={values} scale={scale} at={i} of={series.length} />
                ) : (
                  <Line values={values} scale={scale} />
                )}
              </g>
            ))}
          </svg>
          {!isBars &&
            series.map(({ title: name, colour, values }) => {
              const value = values[pointed?.step ?? -1]
              return value == null ? null : (
                <circle key={name} class={colour} cx={`${x}%`} cy={`${scale.yOf(value)}%`} r="3.5" />
              )
            })}
          <Ticks axis={axis} y="100%" />
        </svg>
        {pointed !== undefined && <Tooltip series={series} pointed={pointed} x={x} />}
      </div>
    </figure>
  )
}

/** The labels of the time axis, just below `y`. */
export function Ticks({ axis, y }: { readonly axis: Axis; readonly y: string }): JSX.Element {
  return (
    <g class="ticks">
      {ticksOf(axis).map((ms) => (
        <text key={ms} x={`${placeOf(axis, ms)}%`} y={y} dy="16">
          {tickOn(axis, ms)}
        </text>
      ))}
    </g>
  )
}

type ShapeProps = { readonly values: Plot['values']; readonly scale: Scale }

/** A line with a gap wherever nothing is recorded. */
function Line({ values, scale }: ShapeProps): JSX.Element {
  let [line, area, lone] = ['', '', '']
  for (const [i, value] of values.entries()) {
    if (value === null) continue
    const point = `${i + 0.5} ${scale.yOf(value)}`
    const isFirst = values[i - 1] == null
    const isLast = values[i + 1] == null
    // A segment of no length shows as a dot.
    if (isFirst && isLast) lone += `M${point}h0`
    line += `${isFirst ? 'M' : 'L'}${point}`
    area += `${isFirst ? `M${i + 0.5} 100` : ''}L${point}${isLast ? 'V100Z' : ''}`
  }
  return (
    <>
      <path class="fill" d={area} />
      <path class="stroke" d={line} />
      <path class="stroke lone" d={lone} />
    </>
  )
}

const BAR_GAP = 0.2
/** In percent, so that one failure among a million jobs stays visible. */
const MIN_BAR = 1.5

function Bars({ values, scale, at, of }: ShapeProps & { readonly at: number; readonly of: number }): JSX.Element {
  const width = (1 - BAR_GAP) / of
  const bars = values.map((value, i) =>
    value ? `M${i + BAR_GAP / 2 + at * width} 100V${Math.min(100 - MIN_BAR, scale.yOf(value))}h${width}V100Z` : '',
  )
  return <path class="bars" d={bars.join('')} />
}

type TooltipProps = { readonly series: readonly Series[]; readonly pointed: Pointed; readonly x: number }

/** Hidden from screen readers, which get the same values from the timeline's slider. */
function Tooltip({ series, pointed: { step, time }, x }: TooltipProps): JSX.Element {
  return (
    <div class="tooltip" aria-hidden="true" style={x > 50 ? { right: `${100 - x}%` } : { left: `${x}%` }}>
      <time>{time}</time>
      {series.map(({ title, colour, values, write }) => (
        <div key={title} class={`key ${colour}`}>
          {title} <b>{values[step] == null ? '–' : write(values[step])}</b>
        </div>
      ))}
    </div>
  )
}
