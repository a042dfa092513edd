/** The confirmation dialog for destructive actions. For bulk actions the user must also type the name. */
import type { ComponentChildren, JSX } from 'preact'
import { useEffect, useRef, useState } from 'preact/hooks'

export type Confirmation = {
  readonly title: string
  readonly detail?: ComponentChildren
  /** The text of the button, such as `Delete 12 keys`. */
  readonly action: string
  /** The number of items that the action destroys. */
  readonly count?: number
  /** The name to type in confirmation if `count` exceeds 100. */
  readonly name?: string
  /** An optional checkbox that widens the action's scope. */
  readonly more?: {
    readonly label: string
    /** The button text and item count when the checkbox is ticked. */
    readonly action: string
    readonly count: number
    readonly choose: (isTicked: boolean) => void
  }
}

/** Above this many items, the user must type the name to confirm. */
const MANY = 100

type Props = { readonly question: Confirmation; readonly onDecision: (isAgreed: boolean) => void }

export function ConfirmDialog({ question, onDecision }: Props): JSX.Element {
  const { title, detail, name, more } = question
  const dialog = useRef<HTMLDialogElement>(null)
  const [typed, setTyped] = useState('')
  const [isTicked, setTicked] = useState(false)
  const { action, count = 1 } = isTicked && more !== undefined ? more : question
  const mustType = count > MANY && name !== undefined
  useEffect(() => {
    dialog.current?.showModal()
    // Browsers focus the first button by default. That is the destructive one, which a held Enter key would press.
    dialog.current?.querySelector<HTMLElement>('input:not([type=checkbox]), [value=no]')?.focus()
  }, [])
  return (
    <dialog ref={dialog} aria-labelledby="question" onClose={() => onDecision(dialog.current?.returnValue === 'yes')}>
      <form method="dialog">
        <h2 id="question">{title}</h2>
        {detail}
        {more !== undefined && (
          <label class="tick">
            <input
              type="checkbox"
              checked={isTicked}
              onChange={({ currentTarget: { checked } }) => {
                setTicked(checked)
                more.choose(checked)
              }}
            />
            {more.label}
          </label>
        )}
        {mustType && (
          <label>
            Type {name} to confirm
            <input value={typed} autocomplete="off" onInput={({ currentTarget }) => setTyped(currentTarget.value)} />
          </label>
        )}
        <div class="actions">
          <button value="yes" class="destroys" disabled={count === 0 || (mustType && typed !== name)}>
            {action}
          </button>
          <button value="no">Cancel</button>
        </div>
      </form>
    </dialog>
  )
}
