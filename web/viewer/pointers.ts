/**
 * Handles the pointer on the diagram. Hovering shows details, a click selects, dragging moves in time, and the wheel
 * zooms.
 */
import type { Picture } from '../../src/lab/visualization/picture.ts'
import { delayOf, type Diagram } from './diagram.ts'
import { EVENT, type Events } from './events.ts'
import { timeAt } from './layout.ts'
import type { Store } from './state.ts'
import type { RunNavigation } from './navigation.ts'
import { describe, formatTime } from './describe.ts'

const CLICK_PX = 4

export function bindPointer(
  canvas: HTMLCanvasElement,
  tip: HTMLElement,
  picture: Picture,
  events: Events,
  diagram: Diagram,
  store: Store,
  steps: RunNavigation,
): void {
  let grabbed: { readonly x: number; readonly fromMs: number; readonly toMs: number } | undefined
  let isDragged = false

  const showTip = (event: number | undefined, x: number, y: number): void => {
    tip.hidden = event === undefined
    if (event === undefined) return
    const { lanes, text } = describe(picture, events, event)
    const who = lanes.map((lane) => picture.lanes[lane]).join(' → ')
    const took = events.kind[event] === EVENT.message ? `, ${delayOf(picture, events.place[event] ?? 0)}` : ''
    tip.textContent = `${who}  ${text}\n${formatTime(events.atMs[event] ?? 0)}${took}`
    const left = Math.min(x + 14, canvas.clientWidth - tip.offsetWidth - 4)
    tip.style.transform = `translate(${canvas.offsetLeft + Math.max(0, left)}px, ${y + 16}px)`
  }

  canvas.addEventListener('pointerdown', (event) => {
    if (event.button !== 0) return
    canvas.setPointerCapture(event.pointerId)
    grabbed = { x: event.offsetX, fromMs: store.state.fromMs, toMs: store.state.toMs }
    isDragged = false
  })
  canvas.addEventListener('pointermove', ({ offsetX, offsetY }) => {
    if (grabbed !== undefined && (isDragged || Math.abs(offsetX - grabbed.x) > CLICK_PX)) {
      isDragged = true
      const byMs = (grabbed.x - offsetX) / diagram.scale.pxPerMs
      const shift = Math.min(Math.max(byMs, -grabbed.fromMs), picture.endMs - grabbed.toMs)
      showTip(undefined, 0, 0)
      store.change({ fromMs: grabbed.fromMs + shift, toMs: grabbed.toMs + shift })
      return
    }
    const hover = diagram.eventAt(offsetX, offsetY)
    canvas.style.cursor = hover === undefined ? '' : 'pointer'
    if (hover !== store.state.hover) store.change({ hover })
    showTip(hover, offsetX, offsetY)
  })
  canvas.addEventListener('pointerup', ({ offsetX, offsetY }) => {
    const chosen = grabbed !== undefined && !isDragged ? diagram.eventAt(offsetX, offsetY) : undefined
    grabbed = undefined
    if (chosen !== undefined) steps.goTo(chosen)
  })
  canvas.addEventListener('pointerleave', () => {
    store.change({ hover: undefined })
    showTip(undefined, 0, 0)
  })
  canvas.addEventListener('dblclick', ({ offsetX }) => steps.zoom(0.4, timeAt(diagram.scale, offsetX)))
  canvas.addEventListener(
    'wheel',
    (event) => {
      event.preventDefault()
      if (event.shiftKey || Math.abs(event.deltaX) > Math.abs(event.deltaY)) {
        const { fromMs, toMs } = store.state
        const byMs = (event.deltaX || event.deltaY) / diagram.scale.pxPerMs
        const shift = Math.min(Math.max(byMs, -fromMs), picture.endMs - toMs)
        store.change({ fromMs: fromMs + shift, toMs: toMs + shift })
      } else steps.zoom(1.0015 ** event.deltaY, timeAt(diagram.scale, event.offsetX))
    },
    { passive: false },
  )
}
