/** A run's steps on one time axis. A row expands to the step's failures, children and result. */
import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { utf8 } from '../../src/platform/base/index.ts'
import {
  describeStep,
  type StepStatus,
  notableChildren,
  notableSteps,
  stepAxis,
  type StepSpan,
} from '../../src/client/index.ts'
import { formatDuration } from '../../src/ops/health/index.ts'
import { Badge, type Tone } from './controls.tsx'
import { escapeText } from './escape.ts'
import { Formatted } from './formatted-value.tsx'
import { JobLink, LastFailure } from './job-row.tsx'
import { Paginated } from './paginated.tsx'
import { usePoll } from './poll.ts'
import { PollResult } from './poll-result.tsx'
import { READ_MS } from './stale-reads.ts'
import { count, formatTimestamp } from './units.ts'

const FIRST = 50

const TONES: Readonly<Record<StepStatus['state'], Tone>> = {
  running: 'info',
  waiting: 'info',
  retrying: 'warn',
  completed: 'good',
  'timed-out': 'warn',
  failed: 'bad',
  interrupted: 'neutral',
}

export function JobSteps({
  steps,
  omitted,
}: {
  readonly steps: readonly StepStatus[]
  readonly omitted: number
}): JSX.Element {
  const [limit, setLimit] = useState(FIRST)
  const [filter, setFilter] = useState('')
  const { fromMs, toMs, spanOf } = stepAxis(steps, Date.now())
  const matching = steps.filter(({ name }) => name.includes(filter))
  const hasMore = matching.length > limit
  return (
    <section class="card steps">
      <div class="head">
        <h2>{count(steps.length, 'step')}</h2>
        <small class="grow">
          {formatDuration(toMs - fromMs)} from {formatTimestamp(fromMs)}.
          {hasMore && ` Showing ${limit}: the failed, the unfinished and the latest.`}
          {omitted > 0 && ` Not retained: ${count(omitted, 'step')}.`}
        </small>
        {steps.length > FIRST && (
          <input
            type="search"
            aria-label="Step name"
            placeholder="Step name"
            onInput={({ currentTarget }) => setFilter(currentTarget.value)}
          />
        )}
      </div>
      <ul class="jobs">
        {notableSteps(matching, limit).map((step) => (
          <Row key={step.name} step={step} span={spanOf(step)} />
        ))}
      </ul>
      {hasMore && (
        <button type="button" class="more" onClick={() => setLimit(limit * 2)}>
          Show more
        </button>
      )}
    </section>
  )
}

function Row({ step, span }: { readonly step: StepStatus; readonly span: StepSpan }): JSX.Element {
  const { name, kind, state, attempts, startedMs, endedMs, failures, children, result } = step
  const [isOpen, setOpen] = useState(false)
  const tone = children?.failed ? 'warn' : TONES[state]
  return (
    <li>
      <details onToggle={({ currentTarget }) => setOpen(currentTarget.open)}>
        <summary>
          <span>
            <code>
              <bdi>{escapeText(name)}</bdi>
            </code>
            <small>
              {kind}
              {attempts > 1 && ` · ${attempts} attempts`}
            </small>
          </span>
          <span>
            <Badge tone={tone}>{state}</Badge>
          </span>
          <span class={`span ${tone}`}>
            <i style={{ marginLeft: `${span.from * 100}%`, width: `${(span.to - span.from) * 100}%` }} />
            <small>{escapeText(describeStep(step, formatTimestamp))}</small>
          </span>
          <time>{state === 'interrupted' ? '–' : formatDuration(span.durationMs)}</time>
        </summary>
        {isOpen && (
          <div class="opened">
            <p class="dim">
              <code>
                <bdi>{escapeText(name)}</bdi>
              </code>{' '}
              started at {formatTimestamp(startedMs)}
              {endedMs !== undefined && `, and ended at ${formatTimestamp(endedMs)}`}.
            </p>
            {failures.toReversed().map((failure) => (
              <LastFailure key={failure.attempt} {...failure} />
            ))}
            {children !== undefined && <Children {...children} />}
            {result !== undefined && (
              <>
                <p class="dim">Result:</p>
                <Formatted bytes={utf8(JSON.stringify(result))} />
              </>
            )}
          </div>
        )}
      </details>
    </li>
  )
}

function Children(children: NonNullable<StepStatus['children']>): JSX.Element {
  const { queue, prefix, count: length } = children
  const notable = usePoll(
    async (client, signal) => notableChildren(client, children, { timeoutMs: READ_MS, signal }),
    [queue, prefix],
  )
  const link = (id: string): JSX.Element => (
    <JobLink key={id} queue={queue} id={id} label={`#${id.slice(prefix.length)}`} />
  )
  return (
    <>
      <PollResult of={notable}>
        {(jobs) =>
          jobs.map(({ id, state, error }) => (
            <p key={id}>
              {link(id)} <Badge tone={state === 'dead' ? 'bad' : 'info'}>{state}</Badge> {escapeText(error)}
            </p>
          ))
        }
      </PollResult>
      <Paginated items={Array.from({ length }, (_, i) => `${prefix}${i}`)}>
        {(ids) => <p class="readable">All children: {ids.map(link)}</p>}
      </Paginated>
    </>
  )
}
