/** Moves through the run: from event to event, to a problem, and by zooming. */
import type { Picture } from '../../src/lab/visualization/picture.ts'
import { EVENT, type Events, bisect } from './events.ts'
import type { Store } from './state.ts'

const MIN_SPAN_MS = 0.05
/** The margin around focused events, as a fraction of their span. `AROUND_MS` is its minimum. */
const MARGIN = 0.35
const AROUND_MS = 10
/** How many preceding events are shown with a violation, to include its cause. */
const EVENTS_BEFORE = 150

export interface RunNavigation {
  readonly goTo: (event: number) => void
  /** Goes to the first event at or after a time. */
  readonly goToMoment: (atMs: number) => void
  readonly goToProblem: (problem: number) => void
  readonly goToOperation: (operation: number) => void
  /** Moves to the previous or next visible event. With `isBig` it skips messages. */
  step(way: -1 | 1, isBig: boolean): void
  nextProblem(): void
  /** Scales the visible time range by `times`, keeping `aroundMs` fixed. */
  zoom(times: number, aroundMs?: number): void
  showAll(): void
}

export function createNavigation(
  picture: Picture,
  events: Events,
  store: Store,
  wanted: () => Uint32Array,
): RunNavigation {
  const show = (fromMs: number, toMs: number): void => {
    const length = Math.min(Math.max(toMs - fromMs, MIN_SPAN_MS), picture.endMs)
    const from = Math.min(Math.max(0, fromMs), picture.endMs - length)
    store.change({ fromMs: from, toMs: from + length })
  }
  const goTo = (event: number): void => {
    const { fromMs, toMs } = store.state
    const atMs = events.atMs[event] ?? 0
    store.change({ cursor: event })
    const edge = (toMs - fromMs) * 0.04
    if (atMs < fromMs + edge || atMs > toMs - edge) show(atMs - (toMs - fromMs) / 2, atMs + (toMs - fromMs) / 2)
  }
  const eventOf = (kind: number, place: number): number => {
    for (let event = 0; event < events.count; event++)
      if (events.kind[event] === kind && events.place[event] === place) return event
    return 0
  }
  const goToOperation = (operation: number): void => goTo(eventOf(EVENT.operation, operation))
  const goToProblem = (problem: number): void => {
    store.change({ problem })
    const found = picture.problems[problem]
    const shown = found?.operations.map((place) => picture.operations[place]).filter((one) => one !== undefined) ?? []
    const last = found?.operations.at(-1)
    if (last !== undefined) {
      const fromMs = Math.min(...shown.map((one) => one.fromMs))
      const toMs = Math.max(...shown.map((one) => (one.toMs < 0 ? one.fromMs : one.toMs)))
      const margin = Math.max(AROUND_MS, (toMs - fromMs) * MARGIN)
      show(fromMs - margin, toMs + margin)
      goToOperation(last)
    } else if (found?.atMs !== undefined) {
      const event = eventOf(EVENT.problem, problem)
      const before = events.atMs[Math.max(0, event - EVENTS_BEFORE)] ?? 0
      show(before, found.atMs + (found.atMs - before) * MARGIN)
      goTo(event)
    }
  }
  const isBig = (event: number): boolean => {
    const kind = events.kind[event]
    return kind === EVENT.role || kind === EVENT.fault || kind === EVENT.problem
  }

  return {
    goTo,
    goToMoment: (atMs) => goTo(Math.min(events.count - 1, bisect(events.atMs, atMs, false))),
    goToProblem,
    goToOperation,
    step(way, onlyBig) {
      const list = wanted()
      const { cursor } = store.state
      let at = way > 0 ? bisect(list, cursor, true) : bisect(list, cursor, false) - 1
      const isPassed = (event: number | undefined): boolean => onlyBig && event !== undefined && !isBig(event)
      while (isPassed(list[at])) at += way
      const event = list[at]
      if (event !== undefined) goTo(event)
    },
    nextProblem() {
      const { length } = picture.problems
      if (length > 0) goToProblem((store.state.problem + 1) % length)
    },
    zoom(times, aroundMs) {
      const { fromMs, toMs, cursor } = store.state
      const cursorMs = events.atMs[cursor] ?? 0
      const isSeen = cursorMs >= fromMs && cursorMs <= toMs
      const around = aroundMs ?? (isSeen ? cursorMs : (fromMs + toMs) / 2)
      show(around - (around - fromMs) * times, around + (toMs - around) * times)
    },
    showAll: () => show(0, picture.endMs),
  }
}
