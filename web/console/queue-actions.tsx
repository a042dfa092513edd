/** Lets an operator add a job to a queue, and empty the queue after a confirmation. */
import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { EMPTY, utf8 } from '../../src/platform/base/index.ts'
import { codecs } from '../../src/client/index.ts'
import { Action } from './action.tsx'
import { editingOf } from './edited-value.ts'
import { escapeText } from './escape.ts'
import { useClient, usePage } from './page.tsx'
import type { QueueFacts } from './queue-state.ts'
import { count } from './units.ts'

type Props = { readonly facts: QueueFacts; readonly onDone: () => void }

export function QueueActions({ facts, onDone }: Props): JSX.Element {
  const { name, counts } = facts
  const { ask } = usePage()
  const queue = useClient().queue(name, codecs.bytes)
  const [isAdding, setAdding] = useState(false)
  const pending = counts.waiting + counts.delayed
  const at = utf8(`${name}/jobs/`)
  const empty = async (): Promise<void> => {
    const title = `Empty the queue ${escapeText(name)}?`
    const detail = (
      <p>
        Its waiting and delayed jobs are deleted. Active and dead-lettered jobs stay, as do those between two steps.
      </p>
    )
    if (!(await ask({ title, detail, action: `Delete ${count(pending, 'job')}`, count: pending, name }))) return
    await queue.purge()
    onDone()
  }
  const close = (): void => {
    setAdding(false)
    onDone()
  }
  if (isAdding) return <NewJob facts={facts} onDone={close} />
  return (
    <div class="actions">
      <Action does="add a job" at={at} run={async () => setAdding(true)}>
        Add a job
      </Action>
      <Action does="delete a job" at={at} isOff={pending === 0} run={empty}>
        Empty the queue
      </Action>
    </div>
  )
}

function NewJob({ facts: { name }, onDone }: Props): JSX.Element {
  const queue = useClient().queue(name, codecs.text)
  const [typed, setTyped] = useState({ value: '', group: '', priority: '' })
  const field = (which: keyof typeof typed) => ({
    value: typed[which],
    onInput: ({ currentTarget: { value } }: { readonly currentTarget: { readonly value: string } }) =>
      setTyped((before) => ({ ...before, [which]: value })),
  })
  const { value, group, priority } = typed
  const { problem } = editingOf(EMPTY).read(value)
  const push = async (): Promise<void> => {
    await queue.push(value, { ...(group !== '' && { group }), ...(priority !== '' && { priority: Number(priority) }) })
    onDone()
  }
  return (
    <div class="card editor">
      <label>
        Data, as the workers’ codec reads it (JSON by default)
        <textarea spellcheck={false} rows={4} {...field('value')} />
      </label>
      <label>
        Group (optional) <input {...field('group')} />
      </label>
      <label>
        Priority (optional) <input {...field('priority')} />
      </label>
      {problem !== undefined && <p class="problem">{problem}</p>}
      <div class="actions">
        <Action isOff={value === '' || problem !== undefined} run={push}>
          Add job
        </Action>
        <button type="button" onClick={onDone}>
          Cancel
        </button>
      </div>
    </div>
  )
}
