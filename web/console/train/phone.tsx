/** One simulated phone: its notes, its offline switch and its unsent changes. */
import type { JSX } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import type { Edge, EdgeState } from '../../../src/edge-web.ts'
import { Note } from './note.tsx'

const NOTES = [
  ['train', 'Train'],
  ['dinner', 'Dinner'],
  ['call', 'To do'],
] as const

type Props = { readonly name: string; readonly path: string; readonly edge: Edge; readonly isInside: boolean }

function sentence({ online, unsent }: EdgeState): string {
  const changes = unsent === 1 ? '1 change' : `${unsent} changes`
  if (unsent > 0) return online ? `Sending ${changes}.` : `No connection. ${changes} not sent yet.`
  return online ? 'Connected. Everything is sent.' : 'No connection. Nothing waits to be sent.'
}

export function Phone({ name, path, edge, isInside: wasInside }: Props): JSX.Element {
  const [, setTurn] = useState(0)
  const [isInside, setInside] = useState(wasInside)
  const [problem, setProblem] = useState('')
  useEffect(() => edge.subscribe(() => setTurn((turn) => turn + 1)), [edge])
  const change = async (): Promise<void> => {
    // Update optimistically, so that a re-render before the response does not flip the switch back.
    setInside(!isInside)
    try {
      const { ok } = await fetch(`${path}/tunnel`, { method: isInside ? 'DELETE' : 'PUT' })
      if (!ok) throw new Error('the demo has refused the request')
      setProblem('')
      edge.connect()
    } catch {
      setInside(isInside)
      setProblem('The demo has ended: start skein demo train again.')
    }
  }
  const { state } = edge
  return (
    <section class={isInside ? 'phone inside' : 'phone'} aria-label={name}>
      <header>
        <h2>{name}</h2>
        <label>
          <input type="checkbox" role="switch" checked={isInside} onChange={() => void change()} />
          In a tunnel
        </label>
      </header>
      <p role="status">{sentence(state)}</p>
      {problem && (
        <p class="problem" role="alert">
          {problem}
        </p>
      )}
      {NOTES.map(([key, title]) => (
        <Note key={key} edge={edge} name={`notes/${key}`} title={title} />
      ))}
      {state.refused.map((refusal) => (
        <p class="problem" key={refusal.name}>
          Not taken: “{refusal.value}” ({refusal.why}){' '}
          <button type="button" class="quiet" onClick={() => refusal.dismiss()}>
            Dismiss
          </button>
        </p>
      ))}
      {state.storage === 'memory' && (
        <small>This browser stores nothing for this page, so unsent changes end with it.</small>
      )}
    </section>
  )
}
