/**
 * The routing table: maps key ranges to store slots. A restore fills a free slot and then updates this small record,
 * which makes it atomic at any size. The range's old pairs remain as unreachable garbage until deleted.
 *
 * Record: format u8; route count u32, then per route: slot u16, start length u16, start; garbage count u32, then per
 * item: slot u16, start length u16, start, end length u16, end. Big-endian.
 */
import { compareBytes, EMPTY, invariant } from '../../platform/base/index.ts'

/** A key range [start, end) and the slot (LMDB database) that holds it. */
export type SlotRange = { readonly slot: number; readonly start: Uint8Array; readonly end: Uint8Array }

/**
 * Maps the keys from `start` up to the next route's start to a slot (LMDB database). The first route starts at the
 * empty key.
 */
type Route = { readonly slot: number; readonly start: Uint8Array }

export type Routes = { readonly routes: readonly Route[]; readonly garbage: readonly SlotRange[] }

const FORMAT = 1
/** Sorts after every valid key; the end of the last route. */
export const MAX_KEY: Uint8Array = new Uint8Array(2048).fill(255)

export function wholeRoute(slot: number): Routes {
  return { routes: [{ slot, start: EMPTY }], garbage: [] }
}

function endOf({ routes }: Routes, at: number): Uint8Array {
  return routes[at + 1]?.start ?? MAX_KEY
}

export function slotOf({ routes }: Routes, key: Uint8Array): number {
  return (routes[routeAt(routes, key)] as Route).slot
}

/** Binary search: there can be thousands of routes, and every read and write looks one up. */
function routeAt(routes: readonly Route[], key: Uint8Array): number {
  let [low, high] = [0, routes.length - 1]
  while (low < high) {
    const middle = (low + high + 1) >>> 1
    if (compareBytes((routes[middle] as Route).start, key) <= 0) low = middle
    else high = middle - 1
  }
  return low
}

export function overlaps(part: SlotRange, start: Uint8Array, end: Uint8Array): boolean {
  return compareBytes(part.start, end) < 0 && compareBytes(start, part.end) < 0
}

/**
 * Splits [start, end) into subranges by the slot (LMDB database) that holds them, in key order. Returns at least one.
 */
export function slotRangesOf(all: Routes, start: Uint8Array, end: Uint8Array): SlotRange[] {
  const { routes } = all
  if (routes.length === 1) return [{ slot: (routes[0] as Route).slot, start, end }]
  const parts: SlotRange[] = []
  for (let at = routeAt(routes, start); at < routes.length; at++) {
    const { slot, start: routeStart } = routes[at] as Route
    if (compareBytes(routeStart, end) >= 0) break
    const routeEnd = endOf(all, at)
    const from = compareBytes(routeStart, start) > 0 ? routeStart : start
    const to = compareBytes(routeEnd, end) < 0 ? routeEnd : end
    if (compareBytes(from, to) < 0) parts.push({ slot, start: from, end: to })
  }
  if (parts.length === 0) parts.push({ slot: slotOf(all, start), start, end: start })
  return parts
}

/** Returns a routing table that maps [start, end) to `slot`. The range's previous data becomes garbage. */
export function reroute(all: Routes, start: Uint8Array, end: Uint8Array, slot: number): Routes {
  const routes: Route[] = []
  const add = (next: Route): void => {
    if (routes.at(-1)?.slot !== next.slot) routes.push(next)
  }
  for (const part of slotRangesOf(all, EMPTY, start)) if (compareBytes(part.start, part.end) < 0) add(part)
  add({ slot, start })
  if (compareBytes(end, MAX_KEY) < 0) for (const part of slotRangesOf(all, end, MAX_KEY)) add(part)
  return {
    routes: routes.map((route) => ({ slot: route.slot, start: route.start })),
    garbage: [...all.garbage, ...slotRangesOf(all, start, end)],
  }
}

export function encodeRoutes({ routes, garbage }: Routes): Uint8Array {
  let sizeBytes = 9
  for (const { start } of routes) sizeBytes += 4 + start.length
  for (const { start, end } of garbage) sizeBytes += 6 + start.length + end.length
  const bytes = new Uint8Array(sizeBytes)
  const view = new DataView(bytes.buffer)
  let at = 5
  const u16 = (value: number): void => {
    view.setUint16(at, value)
    at += 2
  }
  const key = (value: Uint8Array): void => {
    u16(value.length)
    bytes.set(value, at)
    at += value.length
  }
  bytes[0] = FORMAT
  view.setUint32(1, routes.length)
  for (const { slot, start } of routes) {
    u16(slot)
    key(start)
  }
  view.setUint32(at, garbage.length)
  at += 4
  for (const { slot, start, end } of garbage) {
    u16(slot)
    key(start)
    key(end)
  }
  return bytes
}

/** Decodes the stored routing table, or returns undefined if it is malformed. */
export function decodeRoutes(bytes: Uint8Array): Routes | undefined {
  try {
    const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
    let at = 5
    const u16 = (): number => {
      at += 2
      return view.getUint16(at - 2)
    }
    const key = (): Uint8Array => {
      const length = u16()
      at += length
      invariant(at <= bytes.length, 'routes-record')
      return bytes.slice(at - length, at)
    }
    invariant(bytes[0] === FORMAT, 'routes-record')
    const routes: Route[] = []
    for (let count = view.getUint32(1); count > 0; count--) routes.push({ slot: u16(), start: key() })
    const garbage: SlotRange[] = []
    at += 4
    for (let count = view.getUint32(at - 4); count > 0; count--) garbage.push({ slot: u16(), start: key(), end: key() })
    return routes.length > 0 && at === bytes.length ? { routes, garbage } : undefined
  } catch {
    return undefined
  }
}
