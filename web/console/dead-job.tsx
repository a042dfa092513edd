/** One dead-lettered job: its error and value, with buttons to retry it (optionally edited) or delete it. */
import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { text, utf8 } from '../../src/platform/base/index.ts'
import { codecs, type JobDetails, type RetryPlan, type StepStatus } from '../../src/client/index.ts'
import { Action } from './action.tsx'
import { Command } from './command.tsx'
import { editingOf } from './edited-value.ts'
import { editableText } from './format.ts'
import { Formatted } from './formatted-value.tsx'
import { escapeText } from './escape.ts'
import { JobRow } from './job-row.tsx'
import { useClient, usePage } from './page.tsx'
import { isAllowed } from './permissions.ts'
import { count, formatTimestamp } from './units.ts'

/** Longest job value to include in a copyable command. */
const MAX_COMMAND_VALUE_BYTES = 1_000
const MAX_LISTED_STEPS = 20

export type Dead = JobDetails<Uint8Array>

type RowProps = {
  readonly queue: string
  readonly job: Dead
  readonly isTicked: boolean
  readonly onTick: (isTicked: boolean) => void
  readonly onDone: () => void
}

export function DeadJobRow({ queue, job, isTicked, onTick, onDone }: RowProps): JSX.Element {
  const { id, value, attempts, error = '' } = job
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
      time={job.failure ? formatTimestamp(job.failure.failedMs) : ''}
      failure={job.failure}
      before={checkbox}
    >
      <DeadJobActions queue={queue} job={job} onDone={onDone} />
    </JobRow>
  )
}

export type JobOutcome = 'retried' | 'deleted'

type Props = {
  readonly queue: string
  readonly job: Pick<Dead, 'id' | 'value'>
  readonly onDone: (outcome: JobOutcome) => void
}

/** The job's value, which can be edited, and the buttons. */
export function DeadJobActions({
  queue,
  job,
  steps = [],
  onDone,
}: Props & { readonly steps?: readonly StepStatus[] }): JSX.Element {
  const { ask, permissions } = usePage()
  const { dead } = useClient().queue(queue, codecs.bytes)
  const [isChanged, setChanged] = useState(false)
  const [from, setFrom] = useState('')
  const { id, value } = job
  const at = utf8(`${queue}/dead/${id}`)
  const mayRetry = isAllowed(permissions, 'retry a job', at)
  const retry = async (): Promise<void> => {
    if (from !== '' && !(await ask(planQuestion(await dead.retry(id, { from, dryRun: true }))))) return
    await dead.retry(id, from === '' ? {} : { from })
    onDone('retried')
  }
  const remove = async (): Promise<void> => {
    const detail = <JobCommand queue={queue} verb="delete" id={id} />
    if (!(await ask({ title: `Delete the job ${escapeText(id)}?`, action: 'Delete job', detail }))) return
    await dead.delete(id)
    onDone('deleted')
  }
  return (
    <>
      {steps.length > 0 && mayRetry && <StepChoice steps={steps} from={from} onChange={setFrom} />}
      {isChanged ? (
        <Changed queue={queue} from={from} job={job} onDone={onDone} onCancel={() => setChanged(false)} />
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
          {mayRetry && <JobCommand queue={queue} verb="retry" id={id} from={from} />}
        </>
      )}
    </>
  )
}

function planQuestion({ reset, kept }: RetryPlan): { title: string; action: string; detail: JSX.Element } {
  const detail = (
    <>
      <p>They commit their writes again, and have new idempotency keys. The job keeps {count(kept.length, 'step')}.</p>
      <ul>
        {reset.slice(0, MAX_LISTED_STEPS).map((name) => (
          <li key={name}>
            <bdi>{escapeText(name)}</bdi>
          </li>
        ))}
        {reset.length > MAX_LISTED_STEPS && <li>and {reset.length - MAX_LISTED_STEPS} more</li>}
      </ul>
    </>
  )
  return { title: `Repeat ${count(reset.length, 'step')}?`, action: 'Repeat and retry', detail }
}

type ChoiceProps = {
  readonly steps: readonly StepStatus[]
  readonly from: string
  readonly onChange: (from: string) => void
}

function StepChoice({ steps, from, onChange }: ChoiceProps): JSX.Element {
  const choices = steps.filter(({ kind, state }) => kind !== 'race' && kind !== 'all' && state !== 'interrupted')
  return (
    <label>
      Retry from{' '}
      <select value={from} onChange={({ currentTarget }) => onChange(currentTarget.value)}>
        <option value="">where it failed, keeping all finished steps</option>
        {choices.map(({ name }) => (
          <option key={name} value={name}>
            {escapeText(name)}
          </option>
        ))}
      </select>
    </label>
  )
}

type ChangedProps = Props & { readonly from: string; readonly onCancel: () => void }

function Changed({ queue, job: { id, value: old }, from, onDone, onCancel }: ChangedProps) {
  const { ask } = usePage()
  const jobs = useClient().queue(queue, codecs.bytes)
  const [{ isHex, write, read }] = useState(() => editingOf(old))
  const [typed, setTyped] = useState(() => write(old))
  const { value, problem } = read(typed)
  const retry = async (): Promise<void> => {
    if (value === undefined) return
    const keepsSteps = from === '' && (await jobs.get(id))?.run !== undefined
    const detail = <p>Their results come from the old value. To repeat them, choose a step on the job’s page.</p>
    if (keepsSteps && !(await ask({ title: 'Keep the finished steps?', action: 'Keep and retry', detail }))) return
    if (from !== '' && !(await ask(planQuestion(await jobs.dead.retry(id, { value, from, dryRun: true }))))) return
    await jobs.dead.retry(id, { value, ...(from !== '' && { from }) })
    onDone('retried')
  }
  return (
    <div class="editor">
      <label>
        {isHex ? 'New value in hex' : 'New value'}
        <textarea
          value={typed}
          spellcheck={false}
          rows={Math.min(24, typed.split('\n').length + 1)}
          onInput={({ currentTarget }) => setTyped(currentTarget.value)}
        />
      </label>
      {problem !== undefined && <p class="problem">{escapeText(problem)}</p>}
      <div class="actions">
        <Action does="retry a job" at={utf8(`${queue}/dead/${id}`)} isOff={value === undefined} run={retry}>
          Retry with this value
        </Action>
        <button type="button" onClick={onCancel}>
          Cancel
        </button>
      </div>
      {value !== undefined && <JobCommand queue={queue} verb="retry" id={id} value={value} from={from} />}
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
  /** The first step to run again, unless it is empty. */
  readonly from?: string
}

export function JobCommand({ queue, verb, id, value, from = '' }: CommandProps): JSX.Element {
  const { space } = usePage().route
  const isLong = value !== undefined && value.length > MAX_COMMAND_VALUE_BYTES
  if (isLong || (value !== undefined && editableText(value) === undefined))
    return <p class="dim">There is no equivalent one-line command.</p>
  const options = [
    ...(value === undefined ? [] : [['--value', text(value)] as const]),
    ...(from === '' ? [] : [['--from', from] as const]),
  ]
  const words = id === undefined ? ['queue', verb, '--all-dead'] : ['queue', verb]
  const keys = id === undefined ? [utf8(queue)] : [utf8(queue), utf8(id)]
  return <Command words={words} space={space} keys={keys} takesHex={false} options={options} />
}
