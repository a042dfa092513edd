/** Draws the process lanes: server roles, client operations, faults and violations. */
import type { Picture } from '../../src/lab/visualization/picture.ts'
import type { Colours } from './colours.ts'
import { bisect } from './events.ts'
import { type Row, type Scale, timeAt, xOf } from './layout.ts'

export type Scene = { readonly scale: Scale; readonly rows: readonly Row[]; readonly colours: Colours }

const ROLE_COLOURS: Readonly<Record<string, string>> = {
  follower: 'band',
  preCandidate: 'vote',
  candidate: 'vote',
  leader: 'accent',
}
const MIN_WIDTH_PX = 3

export function drawFaults(context: CanvasRenderingContext2D, picture: Picture, { scale, rows, colours }: Scene): void {
  context.font = `11px ${colours['font'] ?? ''}`
  context.textBaseline = 'top'
  const toMs = timeAt(scale, scale.width)
  for (const { kind, fromMs, toMs: endMs, lanes } of picture.faults) {
    if (fromMs > toMs || endMs < scale.fromMs) continue
    const x = xOf(scale, fromMs)
    const width = Math.max(2, (endMs - fromMs) * scale.pxPerMs)
    for (const lane of lanes) {
      const row = rows[lane]
      if (row === undefined) continue
      context.fillStyle = colours['fault'] ?? ''
      context.globalAlpha = 0.13
      context.fillRect(x, row.top + 1, width, row.height - 2)
      context.globalAlpha = 1
      context.fillRect(x, row.top + 1, 2, row.height - 2)
      if (width > 40) context.fillText(kind, Math.max(x, 0) + 5, row.top + 3, width - 8)
    }
  }
}

export function drawRoles(context: CanvasRenderingContext2D, picture: Picture, { scale, rows, colours }: Scene): void {
  const endMs = Math.min(timeAt(scale, scale.width), picture.endMs)
  for (const [server, { atMs, role, term }] of picture.states.entries()) {
    const row = rows[server]
    if (row === undefined) continue
    let at = Math.max(0, bisect(atMs, scale.fromMs, true) - 1)
    while (at < atMs.length && (atMs[at] ?? 0) < endMs) {
      let next = at + 1
      while (next < atMs.length && role[next] === role[at] && term[next] === term[at]) next++
      const fromMs = Math.max(scale.fromMs, atMs[at] ?? 0)
      const untilMs = Math.min(endMs, atMs[next] ?? picture.endMs)
      const name = picture.roles[role[at] ?? 0] ?? ''
      const x = xOf(scale, fromMs)
      const width = (untilMs - fromMs) * scale.pxPerMs
      if (name === 'down') dashed(context, x, row.middle, width, colours)
      else {
        context.fillStyle = colours[ROLE_COLOURS[name] ?? 'band'] ?? ''
        const half = name === 'leader' ? 5 : 2.5
        context.fillRect(x, row.middle - half, Math.max(width, 1), 2 * half)
        if (name === 'leader' && width > 52) {
          context.font = `600 10px ${colours['font'] ?? ''}`
          context.textBaseline = 'middle'
          context.fillText(`term ${term[at]}`, x + 4, row.middle + 13, width - 6)
        }
      }
      at = next
    }
  }
}

function dashed(context: CanvasRenderingContext2D, x: number, y: number, width: number, colours: Colours): void {
  context.strokeStyle = colours['fault'] ?? ''
  context.lineWidth = 1.5
  context.setLineDash([2, 5])
  context.beginPath()
  context.moveTo(x, y)
  context.lineTo(x + width, y)
  context.stroke()
  context.setLineDash([])
}

/** Draws the operations of clients. Those in `marked` get a frame, because they show the selected problem. */
export function drawOperations(
  context: CanvasRenderingContext2D,
  picture: Picture,
  marked: ReadonlySet<number>,
  { scale, rows, colours }: Scene,
): void {
  const toMs = timeAt(scale, scale.width)
  context.textBaseline = 'middle'
  context.font = `11px ${colours['font'] ?? ''}`
  const frames: [number, number, number, number][] = []
  context.fillStyle = colours['line'] ?? ''
  for (const row of rows.slice(picture.servers)) context.fillRect(0, row.middle - 0.5, scale.width, 1)
  // If an operation is narrower than a pixel, it is drawn only if the last one in its row lies at least a pixel before
  // it.
  const drawn = new Float64Array(rows.length).fill(-Infinity)
  for (const [place, operation] of picture.operations.entries()) {
    const { lane, fromMs, text, outcome } = operation
    const endMs = operation.toMs < 0 ? picture.endMs : operation.toMs
    const row = rows[lane]
    if (row === undefined || fromMs > toMs || endMs < scale.fromMs) continue
    const x = xOf(scale, fromMs)
    const width = Math.max(MIN_WIDTH_PX, (endMs - fromMs) * scale.pxPerMs)
    const isMarked = marked.has(place)
    if (!isMarked && x + width - (drawn[lane] ?? 0) < 1) continue
    drawn[lane] = x + width
    const half = Math.min(8, row.height / 2 - 4)
    context.fillStyle = colours[outcome === 'answered' ? 'answered' : 'unknown'] ?? ''
    context.fillRect(x, row.middle - half, width, 2 * half)
    if (isMarked) frames.push([x, row.middle - half, width, 2 * half])
    if (width > 60) {
      context.fillStyle = colours['text'] ?? ''
      const left = Math.max(x, 0)
      context.save()
      context.beginPath()
      context.rect(left, row.top, x + width - left, row.height)
      context.clip()
      context.fillText(text, left + 5, row.middle)
      context.restore()
    }
  }
  context.strokeStyle = colours['problem'] ?? ''
  context.lineWidth = 2
  for (const [x, y, width, height] of frames) context.strokeRect(x - 1, y - 1, width + 2, height + 2)
}
