/** Lets an operator run a delayed job now, or cancel a job that has not ended. */
import type { JSX } from 'preact'
import { codecs } from '../../src/client/index.ts'
import { utf8 } from '../../src/platform/base/index.ts'
import { Action } from './action.tsx'
import { Command } from './command.tsx'
import type { JobOutcome } from './dead-job.tsx'
import { escapeText } from './escape.ts'
import { useClient, usePage } from './page.tsx'

type Props = {
  readonly queue: string
  readonly id: string
  readonly state: 'waiting' | 'active' | 'delayed'
  readonly onDone: (outcome: JobOutcome) => void
}

export function PendingJobActions({ queue: name, id, state, onDone }: Props): JSX.Element {
  const { ask, route } = usePage()
  const queue = useClient().queue(name, codecs.bytes)
  const at = utf8(`${name}/jobs/${id}`)
  const promote = async (): Promise<void> => {
    if (!(await queue.promote(id))) throw new Error('The job is no longer delayed.')
    onDone('retried')
  }
  const cancel = async (): Promise<void> => {
    const keys = [utf8(name), utf8(id)]
    // A run has started even while it sleeps, and only `active` also cancels its children.
    const job = state === 'active' ? undefined : await queue.get(id)
    const active = state === 'active' || (job?.state === state && job.steps !== undefined)
    const detail = (
      <>
        {active && (
          <p>
            The job has started. It will commit nothing more, and any unfinished children are cancelled too. A job with
            steps stays until a worker has run its compensation.
          </p>
        )}
        <Command
          words={['queue', 'cancel', ...(active ? ['--active'] : [])]}
          space={route.space}
          keys={keys}
          takesHex={false}
        />
      </>
    )
    if (!(await ask({ title: `Cancel the job ${escapeText(id)}?`, action: 'Delete job', detail }))) return
    if (!(await queue.cancel(id, { active })))
      throw new Error(`The job has already ${active ? 'ended' : 'started, or is gone'}.`)
    onDone('deleted')
  }
  return (
    <div class="actions">
      {state === 'delayed' && (
        <Action does="retry a job" at={at} run={promote}>
          Run now
        </Action>
      )}
      <Action does="delete a job" at={at} run={cancel}>
        Cancel job
      </Action>
    </div>
  )
}
