/** A job in a list: a preview of its data, which expands to the whole value and its id. */
import type { ComponentChildren, JSX } from 'preact'
import { useState } from 'preact/hooks'
import { strictText, text as toText, toHex, utf8 } from '../../src/platform/base/index.ts'
import { bullmqSummaryOf, describeFailure, type JobFailure } from '../../src/client/index.ts'
import { escapeLines, escapeText } from './escape.ts'
import { Formatted } from './formatted-value.tsx'
import { usePage } from './page.tsx'
import { hrefOf, type Route } from './route.ts'

const PREVIEW_BYTES = 300
const MAX_CHARACTER_BYTES = 4
const MAX_ID_LENGTH = 24

/** The first bytes of a value as text, or in hex if they are not UTF-8. */
function previewOf(whole: Uint8Array): string {
  const summary = bullmqSummaryOf(whole)
  const value = summary === undefined ? whole : utf8(summary)
  if (value.length === 0) return '(empty)'
  const isLong = value.length > PREVIEW_BYTES
  // The limit may fall inside a character.
  for (let less = 0; less < (isLong ? MAX_CHARACTER_BYTES : 1); less++) {
    const text = strictText(value.subarray(0, PREVIEW_BYTES - less))
    if (text !== undefined) return `${escapeText(text)}${isLong ? '…' : ''}`
  }
  return `0x${toHex(value.subarray(0, PREVIEW_BYTES))}${isLong ? '…' : ''}`
}

/** Generated ids begin with a revision padded with zeros, so their end tells them apart. */
const shortId = (id: string): string => (id.length > MAX_ID_LENGTH ? `…${id.slice(-MAX_ID_LENGTH / 1.5)}` : id)

export type JobSummary = {
  readonly id: string
  /** Undefined if it was not retained, or if the job has just changed its state. */
  readonly value: Uint8Array | undefined
  readonly detail?: ComponentChildren
  readonly time: string
  readonly failure?: JobFailure | undefined
}

type RowProps = JobSummary & {
  /** Shown after the id: the job's priority, group and age. */
  readonly note?: string
  /** A control in front of the row. */
  readonly before?: ComponentChildren
  /** Follows the value in the expanded row. */
  readonly actions?: ComponentChildren
  /** Replaces the value in the expanded row. */
  readonly children?: ComponentChildren
}

export function JobRow({
  id,
  value,
  detail,
  time,
  failure,
  note = '',
  before,
  actions,
  children,
}: RowProps): JSX.Element {
  const [isOpen, setOpen] = useState(false)
  return (
    <li>
      {before}
      <details onToggle={({ currentTarget }) => setOpen(currentTarget.open)}>
        <summary>
          <span>
            <code>
              <bdi>{value === undefined ? escapeText(id) : previewOf(value)}</bdi>
            </code>
            <small>
              <bdi>{value !== undefined && escapeText(shortId(id))}</bdi>
              {note !== '' && <bdi> · {note}</bdi>}
            </small>
          </span>
          <span>{detail}</span>
          <time>{time}</time>
        </summary>
        {isOpen && (
          <div class="opened">
            <p class="dim">
              Job{' '}
              <code>
                <bdi>{escapeText(id)}</bdi>
              </code>{' '}
              · <JobLink id={id} label="Details and steps" />
            </p>
            {failure !== undefined && <LastFailure {...failure} />}
            {children ?? (value !== undefined && <Formatted bytes={value} />)}
            {actions}
          </div>
        )}
      </details>
    </li>
  )
}

/** Tells a job's id from the name of a tab, in the route of a queue. */
const JOB_ITEM = 'job-'

export function jobIdIn({ item }: Route): string | undefined {
  const name = item && toText(item)
  return name?.startsWith(JOB_ITEM) ? name.slice(JOB_ITEM.length) : undefined
}

type LinkProps = { readonly queue?: string; readonly id: string; readonly label?: string }

/** A link to a job's page, by default in the current queue. */
export function JobLink({ queue, id, label = id }: LinkProps): JSX.Element {
  const { space, place } = usePage().route
  return (
    <a
      href={hrefOf({
        view: 'queues',
        space,
        place: queue === undefined ? place : utf8(queue),
        item: utf8(JOB_ITEM + id),
      })}
    >
      <bdi>{escapeText(label)}</bdi>
    </a>
  )
}

export function LastFailure(failure: JobFailure): JSX.Element {
  const { stack, cause, attempt, worker } = failure
  return (
    <>
      <p>{escapeLines(describeFailure(failure))}</p>
      {cause !== undefined && <p>Caused by: {escapeLines(cause)}</p>}
      {attempt !== undefined && (
        <p class="dim">
          Attempt {attempt} failed{worker !== undefined && <bdi> on {escapeText(worker)}</bdi>}.
        </p>
      )}
      {stack !== undefined && <samp class="stack-trace">{escapeLines(stack)}</samp>}
    </>
  )
}

/** The column heads of a list of `JobRow`s. */
export function JobColumns({ detail = '', time }: { readonly detail?: string; readonly time: string }): JSX.Element {
  return (
    <div class="job-columns" aria-hidden="true">
      <span>Data</span>
      <span>{detail}</span>
      <span>{time}</span>
    </div>
  )
}
