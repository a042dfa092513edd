/** A paginated list: shows one page, and doubles the count on each click. */
import type { ComponentChildren, JSX } from 'preact'
import { useState } from 'preact/hooks'
import { count } from './units.ts'

const FIRST = 100

type Props<T> = {
  readonly items: readonly T[]
  /** Renders the visible items. */
  readonly children: (shown: readonly T[]) => ComponentChildren
}

export function Paginated<T>({ items, children }: Props<T>): JSX.Element {
  const [most, setMost] = useState(FIRST)
  const left = items.length - most
  return (
    <>
      {children(left > 0 ? items.slice(0, most) : items)}
      {left > 0 && (
        <button type="button" class="more" onClick={() => setMost(most * 2)}>
          Show {Math.min(left, most).toLocaleString('en-US')} more of {count(items.length, 'entry', 'entries')}
        </button>
      )}
    </>
  )
}
