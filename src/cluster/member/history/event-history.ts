/**
 * The event history: when writes were available and which servers were unreachable. `ops/health/incidents.ts` turns it into
 * incidents.
 *
 * Guarantees: (1) at most 2,000 events, in a file of bounded size; (2) flapping connections do not evict other events;
 * (3) timestamps use the cluster's median clock; (4) no client response waits for it; (5) a failed start records
 * nothing, so it is not mistaken for uptime.
 */
import type { GroupId, Term } from '../../../platform/base/index.ts'
import type { WriteAvailabilityEvent } from '../../../replication/replica/index.ts'
import { rangesOf, type HistoryEvent, type HistoryEventBody } from '../../../protocol/wire/index.ts'
import type { Timer, World } from '../../../platform/world/index.ts'
import { openEventsFile, type EventsFile } from './events-file.ts'
import { createEventBuffer, type EventSummary } from './event-buffer.ts'

/** Batching window for events: a server may become leader of hundreds of spaces at once. */
const GATHER_MS = 50
/**
 * How long after startup events wait to be timestamped until the peers have reported their clocks, since the local
 * clock may be wrong.
 */
const CLOCKS_MS = 3_000
/**
 * Interval of the heartbeat written to the history file. If all servers are killed at once, it is the only record of
 * when.
 */
const HEARTBEAT_MS = 250

/**
 * An event about a space, reported by its leader, by a follower if the leader's version keeps no history, or by a
 * replica of an available space.
 */
type SpaceEvent =
  | WriteAvailabilityEvent
  | { readonly type: 'serves' | 'leaves' }
  | { readonly type: 'stuck'; readonly sinceMs: number }
  | { readonly type: 'follows'; readonly term: Term; readonly server: string }

export interface EventHistory {
  /** Records an event. Times in `news` are on the local monotonic clock. */
  record(news: HistoryEventBody): void
  recordSpaceEvent(space: GroupId, told: SpaceEvent): void
  /** The known events, oldest first. With the `mark` of an earlier result, only those added since. */
  since(mark?: string): { readonly mark: string; readonly events: readonly HistoryEvent[] }
  /** Merges a peer's events. Each incarnation's events must arrive in order. */
  hear(events: readonly HistoryEvent[]): void
  /** A summary of the known events, from which a peer computes what is missing. */
  known(): EventSummary
  /** Calls back once persisted events are loaded. Until then `known` and `missing` are incomplete. */
  whenRead(then: () => void): void
  missing(than: EventSummary): readonly HistoryEvent[]
  /** Writes pending events to disk. No event may be recorded afterwards. */
  close(done: () => void): void
}

export type EventHistoryContext = {
  readonly world: Pick<World, 'clock' | 'disk' | 'checksum' | 'diagnostics'>
  readonly directory: string
  readonly name: string
  /** Unique id of this server's current incarnation. */
  readonly run: string
  /** The cluster's median wall time, or undefined until a majority has reported. */
  readonly agreedMs: () => number | undefined
  /** Called with new events of this server. */
  readonly onRecorded: (events: readonly HistoryEvent[]) => void
}

type Waiting = { readonly atMs: number; readonly news: HistoryEventBody; readonly spaces?: number[] }

export function createEventHistory({
  world,
  directory,
  name,
  run,
  agreedMs,
  onRecorded: onTold,
}: EventHistoryContext): EventHistory {
  const { clock } = world
  const beganMs = clock.monotonicMs()
  const memory = createEventBuffer(run)
  let waiting: Waiting[] = []
  /** For each space, the index of its last event in the pending batch `waiting`. */
  const lastPlaces = new Map<GroupId, number>()
  let count = 0
  let isLoaded = false
  const afterReading: (() => void)[] = []
  /** Whether this incarnation has recorded its `started` event. */
  let hasStarted = false
  /** When this server's previous incarnation was last alive, and whether it shut down cleanly. */
  let before: { readonly aliveMs: number; readonly wasStopped: boolean } | undefined
  let isStopping = false
  let closing: (() => void) | undefined
  let timer: Timer | undefined

  const whenRead = (then: () => void): void => {
    if (isLoaded) then()
    else afterReading.push(then)
  }
  const wallMs = (): number => agreedMs() ?? clock.wallMs()

  const flush = (): void => {
    const nowMs = clock.monotonicMs()
    const isEarly = agreedMs() === undefined && nowMs - beganMs < CLOCKS_MS && closing === undefined
    if (waiting.length === 0 || !isLoaded || isEarly) return
    hasStarted ||= waiting.some(({ news }) => news.type === 'started')
    if (!hasStarted) return
    const aheadMs = wallMs() - nowMs
    const told = waiting.map(({ atMs, news, spaces }): HistoryEvent => {
      const about = { by: name, run, number: ++count, atMs: Math.round(atMs + aheadMs) }
      const since = 'sinceMs' in news ? { sinceMs: Math.round(news.sinceMs + aheadMs) } : {}
      const lastRun = news.type === 'started' ? before : {}
      return { ...about, ...news, ...lastRun, ...since, ...(spaces && { spaces: rangesOf(spaces) }) }
    })
    waiting = []
    lastPlaces.clear()
    for (const event of told) memory.add(event)
    file.add(told)
    onTold(told)
  }

  const gather = (): void => {
    flush()
    timer = waiting.length === 0 ? undefined : clock.setTimer(GATHER_MS, gather)
  }
  const add = (one: Waiting): void => {
    waiting.push(one)
    timer ??= clock.setTimer(GATHER_MS, gather)
  }

  const file: EventsFile = openEventsFile({ world, directory, all: memory.all }, (kept) => {
    memory.restore(kept)
    isLoaded = true
    const { lastSign } = kept
    if (lastSign !== undefined) before = { aliveMs: lastSign.atMs, wasStopped: lastSign.hasStopped }
    for (const then of afterReading.splice(0)) then()
    if (closing !== undefined) finish(closing)
  })
  /**
   * Writes the liveness heartbeat to disk, but not before the `started` event has recorded the previous incarnation's
   * last one.
   */
  const writeHeartbeat = (hasStopped: boolean): void => {
    if (hasStarted) file.sign({ atMs: Math.round(wallMs()), hasStopped })
  }
  const finish = (done: () => void): void => {
    flush()
    writeHeartbeat(isStopping)
    file.close(done)
  }
  let signs = clock.setTimer(HEARTBEAT_MS, function sign() {
    signs = clock.setTimer(HEARTBEAT_MS, sign)
    writeHeartbeat(false)
  })

  return {
    record(news) {
      // Disconnects during shutdown do not mean that the peers are down.
      if (isStopping && news.type === 'away') return
      isStopping ||= news.type === 'stopping'
      add({ atMs: clock.monotonicMs(), news })
    },
    recordSpaceEvent(space, told) {
      // Equal events of several spaces are merged, but only into one queued after this space's last event, to preserve
      // its event order.
      const after = lastPlaces.get(space) ?? -1
      const same = waiting.findIndex(
        ({ news, spaces }, place) =>
          place > after &&
          spaces !== undefined &&
          news.type === told.type &&
          termOf(news) === termOf(told) &&
          aboutOf(news) === aboutOf(told) &&
          (!('sinceMs' in news) || !('sinceMs' in told) || Math.abs(news.sinceMs - told.sinceMs) < GATHER_MS),
      )
      lastPlaces.set(space, same < 0 ? waiting.length : same)
      if (same < 0) add({ atMs: clock.monotonicMs(), news: { ...told, spaces: '' }, spaces: [space] })
      else waiting[same]?.spaces?.push(space)
    },
    since: memory.since,
    hear: (events) =>
      whenRead(() => {
        const added = memory.hear(events)
        if (added.length > 0) file.add(added)
      }),
    whenRead,
    known: memory.known,
    missing: memory.missing,
    close(done) {
      signs.cancel()
      timer?.cancel()
      closing = done
      if (isLoaded) finish(done)
    },
  }
}

const termOf = (told: HistoryEventBody | SpaceEvent): number | undefined => ('term' in told ? told.term : undefined)

/** An event's stall reason or leader name, if it has one. Events that differ in this value are not merged. */
function aboutOf(told: HistoryEventBody | SpaceEvent): string | undefined {
  return told.type === 'stalled' ? told.why : told.type === 'follows' ? told.server : undefined
}
