/** The space-time diagram (Lamport 1978): a line for each process, an arrow for each message, on a canvas. */
import type { Picture } from '../../src/lab/visualization/picture.ts'
import type { Colours } from './colours.ts'
import { EVENT, type Events } from './events.ts'
import { type Row, rowsOf, RULER_PX, type Scale, scaleOf, tickMs, timeAt, xOf } from './layout.ts'
import { drawFaults, drawOperations, drawRoles, type Scene } from './lanes.ts'
import { drawMessages, endsOf, visibleMessages, label, messageAt, type Messages } from './messages.ts'
import type { State } from './state.ts'
import { duration } from './describe.ts'

/** With more visible messages than this, they are drawn behind the lines of the processes. */
const DENSE = 1_200

export interface Diagram {
  draw(state: State, messages: Messages, colours: Colours): void
  /** Returns the event at a point of the canvas: a message, or a client's operation. */
  eventAt(x: number, y: number): number | undefined
  /** The scale of the last drawing. */
  readonly scale: Scale
  readonly rows: readonly Row[]
}

export function createDiagram(canvas: HTMLCanvasElement, picture: Picture, events: Events): Diagram {
  const rows = rowsOf(picture)
  const last = rows.at(-1)
  const height = (last?.top ?? 0) + (last?.height ?? 0)
  const eventOf = new Map<string, number>()
  for (let event = 0; event < events.count; event++) eventOf.set(`${events.kind[event]}/${events.place[event]}`, event)
  let scale = scaleOf(0, 1, 1)
  let sight: readonly number[] = []

  const operationAt = (x: number, y: number): number | undefined => {
    const atMs = timeAt(scale, x)
    const slackMs = 3 / scale.pxPerMs
    const place = picture.operations.findIndex(({ lane, fromMs, toMs }) => {
      const row = rows[lane]
      const isOn = row !== undefined && Math.abs(y - row.middle) < row.height / 2 - 3
      return isOn && atMs >= fromMs - slackMs && atMs <= (toMs < 0 ? picture.endMs : toMs) + slackMs
    })
    return place < 0 ? undefined : place
  }

  return {
    rows,
    get scale() {
      return scale
    },
    eventAt(x, y) {
      const message = messageAt(picture, sight, { scale, rows }, { x, y })
      if (message !== undefined) return eventOf.get(`${EVENT.message}/${message}`)
      const operation = operationAt(x, y)
      return operation === undefined ? undefined : eventOf.get(`${EVENT.operation}/${operation}`)
    },
    draw(state, messages, colours) {
      const width = canvas.clientWidth
      const ratio = devicePixelRatio
      canvas.style.height = `${height}px`
      if (canvas.width !== Math.round(width * ratio) || canvas.height !== Math.round(height * ratio)) {
        canvas.width = Math.round(width * ratio)
        canvas.height = Math.round(height * ratio)
      }
      const context = canvas.getContext('2d')
      if (context === null) return
      context.setTransform(ratio, 0, 0, ratio, 0, 0)
      context.clearRect(0, 0, width, height)
      scale = scaleOf(state.fromMs, state.toMs, width)
      sight = visibleMessages(messages, picture, scale)
      const scene: Scene = { scale, rows, colours }
      drawGround(context, picture, scene, height)
      drawFaults(context, picture, scene)
      // Many messages look like a texture, so they are drawn behind the lines. A few are drawn above them.
      const isDense = sight.length > DENSE
      if (!isDense) drawRoles(context, picture, scene)
      drawMessages(context, picture, sight, scene)
      if (isDense) drawRoles(context, picture, scene)
      const marked = new Set(picture.problems[state.problem]?.operations)
      if (!state.hiddenTopics.has('operation')) drawOperations(context, picture, marked, scene)
      drawProblems(context, picture, scene, height)
      for (const event of [state.hover, state.cursor])
        if (event !== undefined) drawChosen(context, picture, events, event, scene, event === state.cursor)
      drawCursor(context, events.atMs[state.cursor] ?? 0, scene, height)
    },
  }
}

function drawGround(
  context: CanvasRenderingContext2D,
  picture: Picture,
  { scale, rows, colours }: Scene,
  height: number,
): void {
  for (const [lane, row] of rows.entries()) {
    if (lane % 2 === 1) continue
    context.fillStyle = colours['stripe'] ?? ''
    context.fillRect(0, row.top, scale.width, row.height)
  }
  const healedX = xOf(scale, picture.mendedMs)
  const step = tickMs(scale, 90)
  context.font = `11px ${colours['font'] ?? ''}`
  context.textBaseline = 'middle'
  for (let n = Math.ceil(scale.fromMs / step); n * step < timeAt(scale, scale.width); n++) {
    const x = Math.round(xOf(scale, n * step))
    context.fillStyle = colours['line'] ?? ''
    context.fillRect(x, RULER_PX - 6, 1, height)
    context.fillStyle = colours['dim'] ?? ''
    context.fillText(tickWords(n * step, step), x + 4, RULER_PX / 2)
  }
  context.fillStyle = colours['dim'] ?? ''
  if (healedX > 0 && healedX < scale.width) {
    context.fillRect(healedX, RULER_PX, 1, height)
    context.fillText('faults healed', healedX + 4, RULER_PX + 7)
  }
}

/**
 * Writes a time on the axis with as many digits as the step needs. With long steps it is in seconds, and with short
 * ones in milliseconds.
 */
function tickWords(ms: number, step: number): string {
  if (step >= 100) return `${Number((ms / 1_000).toFixed(1))} s`
  return `${Number(ms.toFixed(Math.max(0, -Math.floor(Math.log10(step)))))} ms`
}

function drawProblems(
  context: CanvasRenderingContext2D,
  picture: Picture,
  { scale, colours }: Scene,
  height: number,
): void {
  context.fillStyle = colours['problem'] ?? ''
  for (const { atMs } of picture.problems) {
    if (atMs === undefined) continue
    const x = xOf(scale, atMs)
    if (x < -2 || x > scale.width) continue
    context.fillRect(x - 1, RULER_PX - 6, 2, height)
  }
}

function drawCursor(context: CanvasRenderingContext2D, atMs: number, { scale, colours }: Scene, height: number): void {
  const x = xOf(scale, atMs)
  if (x < 0 || x > scale.width) return
  context.fillStyle = colours['text'] ?? ''
  context.fillRect(x - 0.5, RULER_PX - 8, 1, height)
  context.beginPath()
  context.moveTo(x - 5, RULER_PX - 10)
  context.lineTo(x + 5, RULER_PX - 10)
  context.lineTo(x, RULER_PX - 3)
  context.fill()
}

/** Draws the event at the cursor or under the pointer above all others. */
function drawChosen(
  context: CanvasRenderingContext2D,
  picture: Picture,
  events: Events,
  event: number,
  scene: Scene,
  isCursor: boolean,
): void {
  if (events.kind[event] !== EVENT.message) return
  const { colours, scale, rows } = scene
  const place = events.place[event] ?? 0
  const { x, y, toX, toY } = endsOf(picture, place, scale, rows)
  if (Math.max(x, toX) < 0 || Math.min(x, toX) > scale.width) return
  context.strokeStyle = context.fillStyle = colours[picture.topics[picture.messages.topic[place] ?? 0] ?? ''] ?? ''
  context.lineWidth = isCursor ? 3 : 2
  context.beginPath()
  context.moveTo(x, y)
  context.lineTo(toX, toY)
  context.stroke()
  for (const [cx, cy] of [
    [x, y],
    [toX, toY],
  ] as const) {
    context.beginPath()
    context.arc(cx, cy, isCursor ? 4 : 3, 0, 2 * Math.PI)
    context.fill()
  }
  label(context, picture, place, scene)
}

/** Returns the text for the pointer that says how long a message took. */
export function delayOf({ messages }: Picture, place: number): string {
  const arrivedMs = messages.arrivedMs[place] ?? -1
  return arrivedMs < 0 ? 'never arrived' : `took ${duration(arrivedMs - (messages.sentMs[place] ?? 0))}`
}
