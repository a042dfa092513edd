/** Shows the events as a list. Only the visible rows exist as elements. */
import type { Picture } from '../../src/lab/visualization/picture.ts'
import { type Events, bisect } from './events.ts'
import { describe, formatTime } from './describe.ts'

const ROW_PX = 24

export interface List {
  /** Draws the list, and scrolls to the cursor's row. */
  draw(wanted: Uint32Array, cursor: number): void
}

export function createList(
  element: HTMLElement,
  picture: Picture,
  events: Events,
  onChoose: (event: number) => void,
): List {
  const rows = element.querySelector('.rows') as HTMLElement
  let shown: Uint32Array = new Uint32Array(0)
  let chosen = 0

  const render = (): void => {
    const first = Math.max(0, Math.floor(element.scrollTop / ROW_PX) - 5)
    const last = Math.min(shown.length, first + Math.ceil(element.clientHeight / ROW_PX) + 10)
    rows.style.height = `${shown.length * ROW_PX}px`
    rows.replaceChildren(...Array.from(shown.subarray(first, last), (event, i) => rowOf(event, first + i)))
  }
  const rowOf = (event: number, at: number): HTMLElement => {
    const { lanes, text, tone } = describe(picture, events, event)
    const row = document.createElement('div')
    row.className = 'row'
    row.role = 'option'
    row.id = `event-${event}`
    row.ariaSelected = String(event === chosen)
    row.dataset['tone'] = tone
    row.dataset['event'] = String(event)
    row.style.top = `${at * ROW_PX}px`
    const who = lanes.map((lane) => picture.lanes[lane]).join(tone === 'fault' ? ', ' : ' → ')
    for (const words of [formatTime(events.atMs[event] ?? 0), who, text]) {
      const cell = document.createElement('span')
      cell.textContent = words
      row.append(cell)
    }
    return row
  }
  element.addEventListener('scroll', render, { passive: true })
  element.addEventListener('click', ({ target }) => {
    const row = (target as Element).closest<HTMLElement>('.row')
    if (row !== null) onChoose(Number(row.dataset['event']))
  })

  return {
    draw(wanted, cursor) {
      shown = wanted
      chosen = cursor
      rows.style.height = `${shown.length * ROW_PX}px`
      element.setAttribute('aria-activedescendant', `event-${cursor}`)
      const at = Math.min(bisect(shown, cursor, false), Math.max(0, shown.length - 1))
      const top = at * ROW_PX
      const isInSight = top >= element.scrollTop && top + ROW_PX <= element.scrollTop + element.clientHeight
      if (!isInSight) element.scrollTop = top - element.clientHeight / 2
      render()
    },
  }
}
