/**
 * The simulator's event queue and only source of order: a binary heap by time, then insertion. Cancelled events are
 * removed lazily, and the heap is rebuilt once they are the majority, which bounds memory.
 */
import type { Writable } from '../../platform/base/index.ts'

export interface SimEvent {
  readonly atMs: number
  readonly order: number
  /** The event's callback. Undefined once it has run or was cancelled. */
  run: (() => void) | undefined
}

export interface Scheduler {
  /** Milliseconds since the simulation began. */
  readonly nowMs: number
  /** Calls `run` at `atMs`, or at the present time if `atMs` has passed. */
  at(atMs: number, run: () => void): SimEvent
  cancel(event: SimEvent): void
  /** Returns the time of the next event, or infinity if there is none. */
  nextMs(): number
  /** Runs the next event. Returns false if there is none. */
  step(): boolean
  /** Moves time forward to `atMs`. No event may be due before that. */
  advance(atMs: number): void
}

const MIN_CANCELLED_TO_REBUILD = 1024

function before(left: SimEvent, right: SimEvent): boolean {
  return left.atMs < right.atMs || (left.atMs === right.atMs && left.order < right.order)
}

/** Restores the heap property by moving the event at index `from` down. */
function siftDown(heap: SimEvent[], from: number): void {
  const size = heap.length
  // The casts are safe, because every index is checked against the size.
  const moved = heap[from] as SimEvent
  let at = from
  for (;;) {
    let child = 2 * at + 1
    if (child >= size) break
    if (child + 1 < size && before(heap[child + 1] as SimEvent, heap[child] as SimEvent)) child++
    if (!before(heap[child] as SimEvent, moved)) break
    heap[at] = heap[child] as SimEvent
    at = child
  }
  heap[at] = moved
}

function siftUp(heap: SimEvent[], from: number): void {
  const moved = heap[from] as SimEvent
  let at = from
  while (at > 0) {
    const parent = (at - 1) >> 1
    if (!before(moved, heap[parent] as SimEvent)) break
    heap[at] = heap[parent] as SimEvent
    at = parent
  }
  heap[at] = moved
}

export function createScheduler(): Scheduler {
  let heap: SimEvent[] = []
  let order = 0
  let cancelled = 0

  function pop(): SimEvent | undefined {
    const first = heap[0]
    const last = heap.pop()
    if (first === undefined || last === undefined) return undefined
    if (heap.length > 0) {
      heap[0] = last
      siftDown(heap, 0)
    }
    return first
  }

  function dropCancelled(): void {
    while (heap.length > 0 && (heap[0] as SimEvent).run === undefined) {
      pop()
      cancelled--
    }
  }

  function rebuild(): void {
    heap = heap.filter((event) => event.run !== undefined)
    for (let at = (heap.length >> 1) - 1; at >= 0; at--) siftDown(heap, at)
    cancelled = 0
  }

  const scheduler: Writable<Scheduler> = {
    nowMs: 0,
    at(atMs, run) {
      const event: SimEvent = { atMs: atMs > scheduler.nowMs ? atMs : scheduler.nowMs, order: order++, run }
      heap.push(event)
      siftUp(heap, heap.length - 1)
      return event
    },
    cancel(event) {
      if (event.run === undefined) return
      event.run = undefined
      cancelled++
      if (cancelled > MIN_CANCELLED_TO_REBUILD && cancelled * 2 > heap.length) rebuild()
    },
    nextMs() {
      dropCancelled()
      return heap[0]?.atMs ?? Infinity
    },
    step() {
      dropCancelled()
      const event = pop()
      if (event?.run === undefined) return false
      scheduler.nowMs = event.atMs
      const { run } = event
      event.run = undefined
      run()
      return true
    },
    advance(atMs) {
      if (atMs > scheduler.nowMs) scheduler.nowMs = atMs
    },
  }
  return scheduler
}
