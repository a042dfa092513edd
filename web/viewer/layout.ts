/** Computes positions in the diagram: processes from top to bottom, time from left to right. */
import type { Picture } from '../../src/lab/visualization/picture.ts'

export const RULER_PX = 26
const SERVER_PX = 46
const CLIENT_PX = 28

export type Row = { readonly top: number; readonly height: number; readonly middle: number }

export function rowsOf({ lanes, servers }: Picture): readonly Row[] {
  let top = RULER_PX
  return lanes.map((_, lane) => {
    const height = lane < servers ? SERVER_PX : CLIENT_PX
    const row = { top, height, middle: top + height / 2 }
    top += height
    return row
  })
}

export type Scale = {
  readonly fromMs: number
  readonly pxPerMs: number
  readonly width: number
}

export function scaleOf(fromMs: number, toMs: number, width: number): Scale {
  return { fromMs, pxPerMs: width / Math.max(toMs - fromMs, 1e-6), width }
}

export const xOf = ({ fromMs, pxPerMs }: Scale, atMs: number): number => (atMs - fromMs) * pxPerMs
export const timeAt = ({ fromMs, pxPerMs }: Scale, x: number): number => fromMs + x / pxPerMs

/** Returns a step for the time axis: 1, 2 or 5 times a power of ten, and at least `leastPx` wide. */
export function tickMs({ pxPerMs }: Scale, leastPx: number): number {
  const least = leastPx / pxPerMs
  const power = 10 ** Math.floor(Math.log10(least))
  return power * ([1, 2, 5, 10].find((times) => power * times >= least) ?? 10)
}
