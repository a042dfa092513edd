/**
 * The in-memory event history of all servers. Peers compare the highest event number per incarnation (a version
 * vector), so there must be no gap below it that a peer could fill.
 */
import type { HistoryEvent } from '../../../protocol/wire/index.ts'
import type { StoredEvents } from './events-file.ts'

const MAX_EVENTS = 2_000
/** Cap on connection events, so that a flapping link cannot evict all others. */
const MAX_CONNECTION_EVENTS = 1_000

export type EventSummary = {
  /** If the event buffer is full, the time of its oldest event: peers need not send older ones. Otherwise 0. */
  readonly sinceMs: number
  /** Version vector: the highest known event number of each server incarnation. */
  readonly runs: readonly { readonly run: string; readonly number: number }[]
}

export interface EventBuffer {
  add(event: HistoryEvent): void
  /** Loads the persisted events. Call it before adding any others. */
  restore(kept: StoredEvents): void
  /** Merges a peer's events and returns the new ones. Each incarnation's events must arrive in order. */
  hear(events: readonly HistoryEvent[]): readonly HistoryEvent[]
  /** Returns all events, the oldest first. */
  all(): readonly HistoryEvent[]
  since(mark?: string): { readonly mark: string; readonly events: readonly HistoryEvent[] }
  known(): EventSummary
  missing(than: EventSummary): readonly HistoryEvent[]
}

/** An event and its position in the order of arrival at this server. */
type Known = { readonly event: HistoryEvent; readonly place: number }

const isAboutConnection = ({ type }: HistoryEvent): boolean => type === 'away' || type === 'back'

const keyOf = ({ run, number }: HistoryEvent): string => `${run} ${number}`

/**
 * Creates the event buffer. `run` identifies this server's incarnation; cursors returned by `since` are valid only
 * within it.
 */
export function createEventBuffer(run: string): EventBuffer {
  const known: Known[] = []
  let places = 0
  let connectionEvents = 0
  /** The highest event number per incarnation, including evicted events. */
  const newest = new Map<string, number>()
  /** Events salvaged from a damaged history file, kept to detect duplicates when peers resend all events. */
  let saved: ReadonlyMap<string, HistoryEvent> = new Map()

  const note = ({ run: one, number }: HistoryEvent): void => {
    newest.set(one, Math.max(number, newest.get(one) ?? 0))
    const [oldestRun] = newest.keys()
    if (newest.size > MAX_EVENTS && oldestRun !== undefined) newest.delete(oldestRun)
  }
  const add = (event: HistoryEvent): void => {
    note(event)
    let at = known.length
    while (at > 0 && (known[at - 1] as Known).event.atMs > event.atMs) at--
    known.splice(at, 0, { event, place: places++ })
    if (isAboutConnection(event)) connectionEvents++
    if (known.length <= MAX_EVENTS) return
    const hasMany = connectionEvents > MAX_CONNECTION_EVENTS
    const [evicted] = known.splice(hasMany ? known.findIndex((one) => isAboutConnection(one.event)) : 0, 1)
    if (evicted !== undefined && isAboutConnection(evicted.event)) connectionEvents--
  }

  return {
    add,
    restore({ events, isDamaged }) {
      // Deduplicate: after a crash the history file may contain an event twice.
      const once = new Map(events.map((event) => [keyOf(event), event]))
      for (const event of once.values()) add(event)
      if (!isDamaged) return
      // The history file was damaged: reset the version vector, so that peers resend the lost events.
      newest.clear()
      saved = once
    },
    hear(events) {
      const added = events.filter((event) => event.number > (newest.get(event.run) ?? 0) && !saved.has(keyOf(event)))
      for (const event of events) note(event)
      for (const event of added) add(event)
      return added
    },
    all: () => known.map(({ event }) => event),
    since(mark) {
      const [of, place] = mark?.split(':') ?? []
      const first = of === run ? Number(place) : 0
      const events = known.flatMap((one) => (one.place >= first ? [one.event] : []))
      return { mark: `${run}:${places}`, events }
    },
    known: () => ({
      sinceMs: known.length < MAX_EVENTS ? 0 : Math.max(0, known[0]?.event.atMs ?? 0),
      runs: Array.from(newest, ([one, number]) => ({ run: one, number })),
    }),
    missing({ sinceMs, runs }) {
      const has = new Map(runs.map((one) => [one.run, one.number]))
      return known
        .flatMap(({ event }) => (event.number > (has.get(event.run) ?? 0) && event.atMs >= sinceMs ? [event] : []))
        .toSorted((one, other) => one.number - other.number)
    },
  }
}
