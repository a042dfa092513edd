/** A run's summary in the console's style: leaders, downtime, client results and faults. */
import { type JSX, render } from 'preact'
import type { Picture } from '../../src/lab/visualization/picture.ts'
import { type WholeRun, wholeOf } from '../../src/lab/visualization/run-summary.ts'
import type { Axis } from '../console/strip/axis.ts'
import type { Plot } from '../console/strip/plot.tsx'
import { Timeline, type TimelineLabels } from '../console/strip/timeline.tsx'

const WORDS: TimelineLabels = { leads: 'leads', outage: 'fault', outages: 'faults and violations' }

/** Shows the run above its messages. */
export function drawSummary(at: HTMLElement, picture: Picture, onMoment: (atMs: number) => void): void {
  render(<RunSummary run={wholeOf(picture)} onMoment={onMoment} />, at)
}

export const axisOf = ({ endMs }: WholeRun): Axis => ({ fromMs: 0, toMs: Math.max(1, endMs), isRun: true })

type Props = {
  readonly run: WholeRun
  /** Jumps to the messages at this time, if the page has them. */
  readonly onMoment?: (atMs: number) => void
}

export function RunSummary({ run, onMoment }: Props): JSX.Element {
  const axis = axisOf(run)
  const { happened, told, servers } = run
  const at = (ms: number, children: JSX.Element): JSX.Element =>
    onMoment === undefined ? (
      children
    ) : (
      <button type="button" onClick={() => onMoment(ms)}>
        {children}
      </button>
    )
  return (
    <div class="run">
      <Timeline
        axis={axis}
        nowMs={axis.toMs}
        plots={plotsOf(run)}
        lanes={servers}
        outages={happened}
        words={WORDS}
        {...(onMoment && { onMoment })}
      />
      <div class="events">
        {told.length > 0 && (
          <>
            <h3>Event history</h3>
            <ul>
              {told.map(({ atMs, text }, i) => (
                <li key={i}>
                  {at(
                    atMs,
                    <>
                      {secondsOf(atMs)} {text}
                    </>,
                  )}
                </li>
              ))}
            </ul>
          </>
        )}
        <h3>Faults and violations</h3>
        <ol>
          {happened.map(({ fromMs, text }, i) => (
            <li key={i}>
              {at(
                fromMs,
                <>
                  <b>{i + 1}</b> {secondsOf(fromMs)} {text}
                </>,
              )}
            </li>
          ))}
        </ol>
      </div>
    </div>
  )
}

const secondsOf = (ms: number): string => `${(ms / 1_000).toFixed(2)}\u00A0s`

function plotsOf({ answered, unanswered, waitMs }: WholeRun): readonly Plot[] {
  // Some scenarios record no client operations.
  const isRecorded = [...answered, ...unanswered].some((calls) => calls > 0)
  const plot = (title: string, values: readonly number[], write: Plot['write'] = String): Plot => ({
    title,
    values: isRecorded ? values : values.map(() => null),
    write,
  })
  return [
    plot('Answered', answered),
    plot('Not answered', unanswered),
    plot('Max latency', waitMs, (ms) => `${Math.round(ms)}\u00A0ms`),
  ]
}
