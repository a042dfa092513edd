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
  restore(stored: StoredEvents): void
  /** Merges a peer's events and returns the new ones. Each incarnation's events must arrive in order. */
  merge(events: readonly HistoryEvent[]): readonly HistoryEvent[]
  /** Returns all events, the oldest first. */
  all(): readonly HistoryEvent[]
  since(cursor?: string): { readonly mark: string; readonly events: readonly HistoryEvent[] }
  summary(): EventSummary
  missing(summary: EventSummary): readonly HistoryEvent[]
}

/** An event and its position in the order of arrival at this server. */
type BufferedEvent = { readonly event: HistoryEvent; readonly position: number }

const isAboutConnection = ({ type }: HistoryEvent): boolean => type === 'away' || type === 'back'

const keyOf = ({ run, number }: HistoryEvent): string => `${run} ${number}`

/**
 * Creates the event buffer. `run` identifies this server's incarnation; cursors returned by `since` are valid only
 * within it.
 */
export function createEventBuffer(run: string): EventBuffer {
  const buffered: BufferedEvent[] = []
  let nextPosition = 0
  let connectionEvents = 0
  /** The highest event number per incarnation, including evicted events. */
  const newest = new Map<string, number>()
  /** Events salvaged from a damaged history file, kept to detect duplicates when peers resend all events. */
  let salvaged: ReadonlyMap<string, HistoryEvent> = new Map()

  const updateVector = ({ run: entry, number }: HistoryEvent): void => {
    newest.set(entry, Math.max(number, newest.get(entry) ?? 0))
    const [oldestRun] = newest.keys()
    if (newest.size > MAX_EVENTS && oldestRun !== undefined) newest.delete(oldestRun)
  }
  const add = (event: HistoryEvent): void => {
    updateVector(event)
    let index = buffered.length
    while (index > 0 && (buffered[index - 1] as BufferedEvent).event.atMs > event.atMs) index--
    buffered.splice(index, 0, { event, position: nextPosition++ })
    if (isAboutConnection(event)) connectionEvents++
    if (buffered.length <= MAX_EVENTS) return
    const hasTooManyConnectionEvents = connectionEvents > MAX_CONNECTION_EVENTS
    const [evicted] = buffered.splice(
      hasTooManyConnectionEvents ? buffered.findIndex((entry) => isAboutConnection(entry.event)) : 0,
      1,
    )
    if (evicted !== undefined && isAboutConnection(evicted.event)) connectionEvents--
  }

  return {
    add,
    restore({ events, isDamaged }) {
      // Deduplicate: after a crash the history file may contain an event twice.
      const unique = new Map(events.map((event) => [keyOf(event), event]))
      for (const event of unique.values()) add(event)
      if (!isDamaged) return
      // The history file was damaged: reset the version vector, so that peers resend the lost events.
      newest.clear()
      salvaged = unique
    },
    merge(events) {
      const added = events.filter((event) => event.number > (newest.get(event.run) ?? 0) && !salvaged.has(keyOf(event)))
      for (const event of events) updateVector(event)
      for (const event of added) add(event)
      return added
    },
    all: () => buffered.map(({ event }) => event),
    since(cursor) {
      const [cursorRun, position] = cursor?.split(':') ?? []
      const first = cursorRun === run ? Number(position) : 0
      const events = buffered.flatMap((entry) => (entry.position >= first ? [entry.event] : []))
      return { mark: `${run}:${nextPosition}`, events }
    },
    summary: () => ({
      sinceMs: buffered.length < MAX_EVENTS ? 0 : Math.max(0, buffered[0]?.event.atMs ?? 0),
      runs: Array.from(newest, ([entry, number]) => ({ run: entry, number })),
    }),
    missing({ sinceMs, runs }) {
      const peerNumbers = new Map(runs.map((entry) => [entry.run, entry.number]))
      return buffered
        .flatMap(({ event }) =>
          event.number > (peerNumbers.get(event.run) ?? 0) && event.atMs >= sinceMs ? [event] : [],
        )
        .toSorted((entry, other) => entry.number - other.number)
    },
  }
}
