/**
 * The timeline: metric charts and server lanes on one time axis, with outages shaded across all rows. The cursor
 * follows pointer, touch and arrow keys, and has a text description for screen readers.
 */
import type { ComponentChildren, JSX } from 'preact'
import { useRef } from 'preact/hooks'
import { Overlays, type Band, Numbers, Patterns } from './overlays.tsx'
import { type Axis, formatTimeOn, placeOf } from './axis.ts'
import { type Chart, ChartRow, Ticks } from './chart.tsx'
import { Bars, type Lane, type LaneState, stateIn } from './lane.tsx'
import { Curve, mostIn, type Plot, summaryOf } from './plot.tsx'
import { useCursor } from './cursor.ts'

type Props = {
  readonly axis: Axis
  /** The current time. The axis may extend past it, to the end of the current step. */
  readonly nowMs: number
  /** Full charts. All their series and all plots have the same number of values, at least one. */
  readonly charts?: readonly Chart[]
  /** Compact rows without a value axis. */
  readonly plots?: readonly Plot[]
  readonly lanes?: readonly Lane[]
  /** The number of servers without a lane, because they were up throughout. */
  readonly others?: number
  /** Outages, oldest first, numbered from 1. */
  readonly outages?: readonly Band[]
  /** Short stalls, which have no number. */
  readonly stalls?: readonly Band[]
  readonly unknown?: readonly Band[]
  /** Legend labels. Required if there are lanes. */
  readonly words?: TimelineLabels
  /** If set, only this server's metrics are plotted. */
  readonly server?: string | undefined
  /** Called when the user clicks a server's name. */
  readonly onServer?: ((name: string) => void) | undefined
  /** Called with the timestamp that the user selects. */
  readonly onMoment?: (atMs: number) => void
  /** Buttons below the timeline. */
  readonly children?: ComponentChildren
}

export type TimelineLabels = {
  /** Legend label for a leader, such as `leads default`. */
  readonly leads: string
  /** The word before an outage's number. */
  readonly outage: string
  /** Legend label for outages. */
  readonly outages: string
}

const STATE_LABELS: { readonly [State in LaneState]: string } = { leads: 'leads', runs: '', down: 'down' }

export function Timeline(props: Props): JSX.Element {
  const {
    axis,
    nowMs,
    charts = [],
    plots = [],
    lanes = [],
    others = 0,
    outages = [],
    stalls = [],
    unknown = [],
  } = props
  const { words, server, onServer, children } = props
  const slider = useRef<HTMLInputElement>(null)
  const all = [...plots, ...charts.flatMap(({ series }) => series)]
  const steps = all[0]?.values.length ?? 1
  const { step, choose, handlers: hearers } = useCursor(axis, steps, slider, props.onMoment)
  const stepMs = (axis.toMs - axis.fromMs) / steps
  const beginMs = axis.fromMs + (step ?? 0) * stepMs
  const time = step === undefined ? { fromMs: nowMs - 1, toMs: nowMs } : { fromMs: beginMs, toMs: beginMs + stepMs }
  const atMs = step === undefined ? undefined : Math.min(nowMs, beginMs + stepMs / 2)
  // The last step is incomplete, so the current values come from the step before it.
  const shown = step ?? Math.max(0, steps - 2)
  const values = all.map(({ values, write }) => {
    const value = values[shown]
    return value == null ? '–' : write(value)
  })
  const states = lanes.map((lane) => stateIn(lane, time))
  const moment = atMs !== undefined ? formatTimeOn(axis, atMs) : axis.isRun === true ? 'The end' : 'Now'
  const description = [
    ...outages.flatMap(({ fromMs, toMs }, i) =>
      fromMs < time.toMs && toMs > time.fromMs ? `${words?.outage} ${i + 1}` : [],
    ),
    ...all.map(({ title }, i) => `${title} ${values[i]?.replace('/s', ' per second')}`),
    ...lanes.flatMap(({ name }, i) => {
      const state = states[i]
      return state === 'leads' ? `${name} leads` : state === 'down' ? `${name} is down` : []
    }),
  ]
  const across = <Overlays axis={axis} outages={outages} stalls={stalls} unknown={unknown} atMs={atMs} />
  return (
    <div class={charts.length > 0 ? 'strip charts' : 'strip'} {...hearers}>
      <Patterns />
      {charts.length === 0 && (
        <div class="part numbers">
          <svg class="track" aria-hidden="true">
            <Numbers axis={axis} outages={outages} />
          </svg>
        </div>
      )}
      {charts.map((chart, i) => (
        <ChartRow
          key={chart.title}
          chart={chart}
          axis={axis}
          pointed={step === undefined ? undefined : { step, time: moment }}
        >
          {across}
          {i === 0 && <Numbers axis={axis} outages={outages} />}
        </ChartRow>
      ))}
      {plots.map((plot, i) => (
        <div class="part" key={plot.title}>
          <span class="label">
            {plot.title} <b>{values[i]}</b>
            <small>{mostIn(plot)}</small>
          </span>
          <svg class="track" role="img" aria-label={summaryOf(plot, axis)}>
            {across}
            <Curve plot={plot} />
          </svg>
        </div>
      ))}
      {lanes.map((lane, i) => (
        <div class="part lane" key={lane.name}>
          <Name name={lane.name} server={server} onServer={onServer}>
            {STATE_LABELS[states[i] ?? 'runs']}
          </Name>
          <svg class="track" aria-hidden="true">
            {across}
            <Bars lane={lane} axis={axis} />
          </svg>
        </div>
      ))}
      {others > 0 && (
        <div class="part lane">
          <span class="label">{others} more</span>
          <svg class="track" aria-hidden="true">
            {across}
            <rect class="runs" width="100%" />
          </svg>
        </div>
      )}
      <div class="part axis">
        <span class="label">{moment}</span>
        <div class="track">
          <input
            ref={slider}
            type="range"
            max={steps - 1}
            value={step ?? steps - 1}
            aria-label="Moment"
            aria-valuetext={`${moment}: ${description.join(', ')}`}
            onInput={({ currentTarget }) => choose(Number(currentTarget.value))}
            onBlur={() => choose(undefined)}
          />
          <svg aria-hidden="true">
            {lanes.length + plots.length > 0 && <Ticks axis={axis} y="6" />}
            <circle cx={`${placeOf(axis, atMs ?? nowMs)}%`} cy="0" r="5" />
          </svg>
        </div>
      </div>
      <div class="legend">
        {children}
        {words !== undefined && (
          <>
            <Sample of="leads">{words.leads}</Sample>
            <Sample of="runs">up</Sample>
            <Sample of="down">down</Sample>
            <Sample of="outage">{words.outages}</Sample>
          </>
        )}
        {stalls.length > 0 && <Sample of="stall">stall</Sample>}
        {unknown.length > 0 && <Sample of="unknown">not recorded</Sample>}
      </div>
    </div>
  )
}

type NameProps = Pick<Props, 'server' | 'onServer'> & { readonly name: string; readonly children: string }

function Name({ name, server, onServer, children }: NameProps): JSX.Element {
  const inside = (
    <>
      <bdi>{name}</bdi> <span>{children}</span>
    </>
  )
  if (onServer === undefined) return <span class="label">{inside}</span>
  return (
    <button
      type="button"
      class="label"
      aria-pressed={name === server}
      title={`Show the metrics of ${name} alone`}
      onClick={() => onServer(name)}
    >
      {inside}
    </button>
  )
}

function Sample({ of, children }: { readonly of: string; readonly children: ComponentChildren }): JSX.Element {
  return (
    <span>
      <svg class="lane" aria-hidden="true">
        <rect class={of} width="100%" />
      </svg>{' '}
      {children}
    </span>
  )
}
