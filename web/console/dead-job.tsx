/** One dead-lettered job: its error and value, with buttons to retry it (optionally edited) or delete it. */
import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { fromHex, text, toHex, utf8 } from '../../src/platform/base/index.ts'
import { codecs, type DeadJob } from '../../src/client/index.ts'
import { Action } from './action.tsx'
import { Command } from './command.tsx'
import { editableText } from './format.ts'
import { Formatted } from './formatted-value.tsx'
import { escapeText } from './escape.ts'
import { JobRow } from './job-row.tsx'
import { useClient, usePage } from './page.tsx'
import { count, formatTimestamp } from './units.ts'

/** Longest job value to include in a copyable command. */
const MAX_COMMAND_VALUE_BYTES = 1_000

export type Dead = DeadJob<Uint8Array>

type RowProps = {
  readonly queue: string
  readonly job: Dead
  readonly isTicked: boolean
  readonly onTick: (isTicked: boolean) => void
  readonly onDone: () => void
}

export function DeadJobRow({ queue, job, isTicked, onTick, onDone }: RowProps): JSX.Element {
  const { id, value, attempts, error, failedMs } = job
  const checkbox = (
    <input
      type="checkbox"
      aria-label={`Select ${escapeText(id)}`}
      checked={isTicked}
      onChange={({ currentTarget }) => onTick(currentTarget.checked)}
    />
  )
  const detail = (
    <>
      <bdi class="error">{escapeText(error)}</bdi>
      <small>after {count(attempts, 'attempt')}</small>
    </>
  )
  return (
    <JobRow
      id={id}
      value={value}
      detail={detail}
      time={formatTimestamp(failedMs)}
      failure={job.failure}
      before={checkbox}
    >
      <DeadJobActions queue={queue} job={job} onDone={onDone} />
    </JobRow>
  )
}

type Props = { readonly queue: string; readonly job: Pick<Dead, 'id' | 'value'>; readonly onDone: () => void }

/** The job's value, which can be edited, and the buttons. */
export function DeadJobActions({ queue, job, onDone }: Props): JSX.Element {
  const { ask } = usePage()
  const { dead } = useClient().queue(queue, codecs.bytes)
  const [isChanged, setChanged] = useState(false)
  const { id, value } = job
  const at = utf8(`${queue}/dead/${id}`)
  const retry = async (): Promise<void> => {
    await dead.retry(id)
    onDone()
  }
  const remove = async (): Promise<void> => {
    const detail = <JobCommand queue={queue} verb="delete" id={id} />
    if (!(await ask({ title: `Delete the job ${escapeText(id)}?`, action: 'Delete job', detail }))) return
    await dead.delete(id)
    onDone()
  }
  return (
    <>
      {isChanged ? (
        <Changed queue={queue} job={job} onDone={onDone} onCancel={() => setChanged(false)} />
      ) : (
        <>
          <Formatted bytes={value} />
          <div class="actions">
            <Action does="retry a job" at={at} run={retry}>
              Retry
            </Action>
            <Action does="retry a job" at={at} run={async () => setChanged(true)}>
              Edit and retry
            </Action>
            <Action does="delete a job" at={at} run={remove}>
              Delete
            </Action>
          </div>
          <JobCommand queue={queue} verb="retry" id={id} />
        </>
      )}
    </>
  )
}

function Changed({ queue, job: { id, value: old }, onDone, onCancel }: Props & { readonly onCancel: () => void }) {
  const { dead } = useClient().queue(queue, codecs.bytes)
  const written = editableText(old)
  const [typed, setTyped] = useState(written ?? toHex(old))
  const value = written === undefined ? fromHex(typed.replaceAll(/\s/g, '')) : utf8(typed)
  const retry = async (): Promise<void> => {
    if (value === undefined) return
    await dead.retry(id, { value })
    onDone()
  }
  return (
    <div class="editor">
      <label>
        {written === undefined ? 'New value in hex' : 'New value'}
        <textarea
          value={typed}
          spellcheck={false}
          rows={Math.min(24, typed.split('\n').length + 1)}
          onInput={({ currentTarget }) => setTyped(currentTarget.value)}
        />
      </label>
      {value === undefined && <p class="problem">This is not hex: it takes two digits for each byte.</p>}
      <div class="actions">
        <Action does="retry a job" at={utf8(`${queue}/dead/${id}`)} isOff={value === undefined} run={retry}>
          Retry with this value
        </Action>
        <button type="button" onClick={onCancel}>
          Cancel
        </button>
      </div>
      {value !== undefined && <JobCommand queue={queue} verb="retry" id={id} value={value} />}
    </div>
  )
}

type CommandProps = {
  readonly queue: string
  readonly verb: 'retry' | 'delete'
  /** Omitted for every job in the dead-letter queue. */
  readonly id?: string
  /** The new value of the job. */
  readonly value?: Uint8Array
}

export function JobCommand({ queue, verb, id, value }: CommandProps): JSX.Element {
  const { space } = usePage().route
  const isLong = value !== undefined && value.length > MAX_COMMAND_VALUE_BYTES
  if (isLong || (value !== undefined && editableText(value) === undefined))
    return <p class="dim">There is no equivalent one-line command.</p>
  const options = value === undefined ? [] : [['--value', text(value)] as const]
  const words = id === undefined ? ['queue', verb, '--all-dead'] : ['queue', verb]
  const keys = id === undefined ? [utf8(queue)] : [utf8(queue), utf8(id)]
  return <Command words={words} space={space} keys={keys} takesHex={false} options={options} />
}
