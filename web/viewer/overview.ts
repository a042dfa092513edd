/**
 * Draws the whole run as one strip: the number of messages over time, faults, problems, and the part that the diagram
 * shows.
 */
import type { Picture } from '../../src/lab/visualization/picture.ts'
import type { Colours } from './colours.ts'
import type { State, Store } from './state.ts'

const HEIGHT_PX = 44
const FAULTS_PX = 6

export function createOverview(
  canvas: HTMLCanvasElement,
  picture: Picture,
  store: Store,
): (state: State, colours: Colours) => void {
  const { endMs, messages, faults, problems } = picture
  const moveTo = (event: PointerEvent): void => {
    const { state } = store
    const half = (state.toMs - state.fromMs) / 2
    const atMs = (event.offsetX / canvas.clientWidth) * endMs
    store.change({ fromMs: atMs - half, toMs: atMs + half })
  }
  canvas.addEventListener('pointerdown', (event) => {
    canvas.setPointerCapture(event.pointerId)
    moveTo(event)
  })
  canvas.addEventListener('pointermove', (event) => {
    if (canvas.hasPointerCapture(event.pointerId)) moveTo(event)
  })

  return (state, colours) => {
    const width = canvas.clientWidth
    const ratio = devicePixelRatio
    canvas.width = Math.round(width * ratio)
    canvas.height = Math.round(HEIGHT_PX * ratio)
    const context = canvas.getContext('2d')
    if (context === null || width === 0) return
    context.scale(ratio, ratio)
    const pxPerMs = width / endMs
    const counts = new Uint32Array(Math.ceil(width / 2) + 1)
    for (const sentMs of messages.sentMs) {
      const column = Math.floor((sentMs * pxPerMs) / 2)
      counts[column] = (counts[column] ?? 0) + 1
    }
    const most = counts.reduce((a, b) => Math.max(a, b), 1)
    const room = HEIGHT_PX - FAULTS_PX - 4
    context.fillStyle = colours['band'] ?? ''
    for (const [column, count] of counts.entries()) {
      const height = Math.sqrt(count / most) * room
      context.fillRect(column * 2, room + 2 - height, 1.5, height)
    }
    context.fillStyle = colours['fault'] ?? ''
    context.globalAlpha = 0.5
    for (const { fromMs, toMs } of faults)
      context.fillRect(fromMs * pxPerMs, HEIGHT_PX - FAULTS_PX, Math.max(1.5, (toMs - fromMs) * pxPerMs), FAULTS_PX - 1)
    context.globalAlpha = 1
    context.fillStyle = colours['problem'] ?? ''
    for (const problem of problems) {
      const atMs = problem.atMs ?? picture.operations[problem.operations.at(-1) ?? -1]?.fromMs
      if (atMs !== undefined) context.fillRect(atMs * pxPerMs - 1, 0, 2, HEIGHT_PX - FAULTS_PX)
    }
    const [from, to] = [state.fromMs * pxPerMs, state.toMs * pxPerMs]
    context.fillStyle = colours['accent'] ?? ''
    context.globalAlpha = 0.14
    context.fillRect(from, 0, Math.max(2, to - from), HEIGHT_PX)
    context.globalAlpha = 1
    for (const x of [from, to]) context.fillRect(x - 1, 0, 2, HEIGHT_PX)
  }
}
