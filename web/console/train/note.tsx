/** A note that is editable offline. After concurrent edits it shows both values. */
import type { JSX } from 'preact'
import { useEffect, useRef, useState } from 'preact/hooks'
import type { Edge } from '../../../src/edge-web.ts'
import { clockTime } from '../units.ts'

type Props = { readonly edge: Edge; readonly name: string; readonly title: string }

export function Note({ edge, name, title }: Props): JSX.Element {
  const register = edge.register(name)
  const { values } = register
  const [draft, setDraft] = useState<string>()
  const [sign, setSign] = useState('')
  /** The last value written on this phone. */
  const own = useRef<string | undefined>(undefined)
  const all = JSON.stringify(values)
  useEffect(() => {
    const isOwn = values.length === 1 && values[0] === own.current
    if (!isOwn && values.length > 0 && edge.state.online) setSign(`Arrived at ${clockTime(Date.now())}.`)
  }, [all])

  const write = (text: string): void => {
    setDraft(undefined)
    if (values.length === 1 && values[0] === text) return
    own.current = text
    setSign('Not sent yet.')
    const isLast = (): boolean => own.current === text
    register.put(text).sent.then(
      () => isLast() && setSign(`Sent at ${clockTime(Date.now())}.`),
      () => isLast() && setSign('Not taken.'),
    )
  }
  return (
    <div class="note">
      <label>
        {title}
        <input
          value={draft ?? values[0] ?? ''}
          maxLength={200}
          onInput={(event) => setDraft(event.currentTarget.value)}
          onChange={(event) => write(event.currentTarget.value)}
        />
      </label>
      {values.length > 1 && (
        <div class="both">
          <p>Both phones have changed this. Keep one, or write another:</p>
          {values.map((text) => (
            <button type="button" key={text} onClick={() => write(text)}>
              {text || 'nothing'}
            </button>
          ))}
        </div>
      )}
      <small>{sign}</small>
    </div>
  )
}
