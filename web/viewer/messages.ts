/**
 * Draws the messages of the diagram: chooses those in the visible time, and finds the one under the pointer. If several
 * messages lie on the same pixels, only one is drawn.
 */
import type { Picture } from '../../src/lab/visualization/picture.ts'
import type { Colours } from './colours.ts'
import { EVENT, type Events, bisect } from './events.ts'
import { type Row, type Scale, timeAt, xOf } from './layout.ts'

/**
 * Messages that take longer than this are searched for separately, so that the others are found by their time of
 * sending.
 */
const LONG_MS = 50
const HEADS_BELOW = 500
const LABELS_BELOW = 14
const NEAR_PX = 7

export type Messages = {
  /** Indices of the matching messages in the picture, in the order in which they were sent. */
  readonly places: Uint32Array
  readonly sentMs: Float64Array
  readonly long: readonly number[]
}

export function messagesOf(picture: Picture, events: Events, wanted: Uint32Array): Messages {
  const places = wanted.filter((event) => events.kind[event] === EVENT.message).map((event) => events.place[event] ?? 0)
  const { sentMs, arrivedMs } = picture.messages
  const long = [...places].filter((place) => (arrivedMs[place] ?? 0) - (sentMs[place] ?? 0) > LONG_MS)
  return { places, sentMs: Float64Array.from(places, (place) => sentMs[place] ?? 0), long }
}

/** The messages in flight during the visible time range. */
export function visibleMessages({ places, sentMs, long }: Messages, picture: Picture, scale: Scale): readonly number[] {
  const toMs = timeAt(scale, scale.width)
  const first = bisect(sentMs, scale.fromMs - LONG_MS, false)
  const late = long.filter((place) => {
    const { sentMs: sent, arrivedMs: arrived } = picture.messages
    return (sent[place] ?? 0) < scale.fromMs - LONG_MS && (arrived[place] ?? 0) > scale.fromMs
  })
  return [...late, ...places.subarray(first, bisect(sentMs, toMs, true))]
}

type Ends = {
  readonly x: number
  readonly y: number
  readonly toX: number
  readonly toY: number
  readonly isLost: boolean
}

/** Returns the ends of a message's line. If a message never arrived, the line ends halfway. */
export function endsOf({ messages }: Picture, place: number, scale: Scale, rows: readonly Row[]): Ends {
  const sentMs = messages.sentMs[place] ?? 0
  const arrivedMs = messages.arrivedMs[place] ?? -1
  const x = xOf(scale, sentMs)
  const y = rows[messages.from[place] ?? 0]?.middle ?? 0
  const toY = rows[messages.to[place] ?? 0]?.middle ?? 0
  if (arrivedMs >= 0) return { x, y, toX: xOf(scale, arrivedMs), toY, isLost: false }
  return { x, y, toX: x + Math.min(24, 0.3 * scale.pxPerMs), toY: (y + toY) / 2, isLost: true }
}

export function drawMessages(
  context: CanvasRenderingContext2D,
  picture: Picture,
  sight: readonly number[],
  { scale, rows, colours }: { readonly scale: Scale; readonly rows: readonly Row[]; readonly colours: Colours },
): void {
  const { from, to, topic } = picture.messages
  const lanes = picture.lanes.length
  const hasHeads = sight.length < HEADS_BELOW
  context.lineWidth = 1
  context.globalAlpha = Math.min(1, Math.max(0.07, 500 / (sight.length + 1)))
  for (const [number, name] of picture.topics.entries()) {
    // The last message that was drawn between each pair of processes. The next one must be a pixel away.
    const drawn = new Float64Array(lanes * lanes).fill(-Infinity)
    const colour = colours[name] ?? ''
    context.strokeStyle = context.fillStyle = colour
    context.beginPath()
    for (const place of sight) {
      if (topic[place] !== number) continue
      const pair = (from[place] ?? 0) * lanes + (to[place] ?? 0)
      const { x, y, toX, toY, isLost } = endsOf(picture, place, scale, rows)
      if (Math.abs(toX - (drawn[pair] ?? 0)) < 0.7) continue
      drawn[pair] = toX
      context.moveTo(x, y)
      context.lineTo(toX, toY)
      if (isLost) cross(context, toX, toY)
      else if (hasHeads) head(context, x, y, toX, toY)
    }
    context.stroke()
  }
  context.globalAlpha = 1
  if (sight.length < LABELS_BELOW) for (const place of sight) label(context, picture, place, { scale, rows, colours })
}

function head(context: CanvasRenderingContext2D, x: number, y: number, toX: number, toY: number): void {
  const angle = Math.atan2(toY - y, toX - x)
  for (const turn of [-0.4, 0.4]) {
    context.moveTo(toX, toY)
    context.lineTo(toX - 7 * Math.cos(angle + turn), toY - 7 * Math.sin(angle + turn))
  }
}

function cross(context: CanvasRenderingContext2D, x: number, y: number): void {
  for (const way of [-1, 1]) {
    context.moveTo(x - 3.5, y - 3.5 * way)
    context.lineTo(x + 3.5, y + 3.5 * way)
  }
}

/** Draws a message's label. */
export function label(
  context: CanvasRenderingContext2D,
  picture: Picture,
  place: number,
  { scale, rows, colours }: { readonly scale: Scale; readonly rows: readonly Row[]; readonly colours: Colours },
): void {
  const { x, y, toX, toY } = endsOf(picture, place, scale, rows)
  const words = picture.texts[picture.messages.text[place] ?? 0] ?? ''
  const shown = words.length > 60 ? `${words.slice(0, 59)}…` : words
  context.font = `11px ${colours['font'] ?? ''}`
  context.textBaseline = 'middle'
  const width = context.measureText(shown).width
  const left = Math.min(Math.max(4, (x + toX) / 2 + 6), scale.width - width - 6)
  const middle = (y + toY) / 2
  context.fillStyle = colours['panel'] ?? ''
  context.globalAlpha = 0.85
  context.fillRect(left - 3, middle - 8, width + 6, 16)
  context.globalAlpha = 1
  context.fillStyle = colours['text'] ?? ''
  context.fillText(shown, left, middle)
}

/** Returns the message that passes nearest to a point, if one is near enough. */
export function messageAt(
  picture: Picture,
  sight: readonly number[],
  { scale, rows }: { readonly scale: Scale; readonly rows: readonly Row[] },
  point: { readonly x: number; readonly y: number },
): number | undefined {
  let best: number | undefined
  let least = NEAR_PX
  for (const place of sight) {
    const { x, y, toX, toY } = endsOf(picture, place, scale, rows)
    const [width, height] = [toX - x, toY - y]
    const along = ((point.x - x) * width + (point.y - y) * height) / (width ** 2 + height ** 2 || 1)
    const part = Math.min(1, Math.max(0, along))
    const distance = Math.hypot(point.x - x - part * width, point.y - y - part * height)
    if (distance >= least) continue
    least = distance
    best = place
  }
  return best
}
