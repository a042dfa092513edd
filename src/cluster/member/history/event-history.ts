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
import type { OnSaved } from './rows-file.ts'

/** Batching window for events: a server may become leader of hundreds of spaces at once. */
const BATCH_MS = 50
/**
 * How long after startup events wait to be timestamped until the peers have reported their clocks, since the local
 * clock may be wrong.
 */
const CLOCK_WAIT_MS = 3_000
/**
 * Interval of the heartbeat written to the history file. If all servers are killed at once, it is the only record of
 * when.
 */
const HEARTBEAT_MS = 250
/** Heartbeats this far apart mean that the process was paused. */
const PAUSE_MS = 1_000 + HEARTBEAT_MS
/** Each further pause within a day doubles that threshold, so that a throttled server does not evict all other events. */
const PAUSES_PER_DAY = 10
const DAY_MS = 86_400_000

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
  record(body: HistoryEventBody): void
  recordSpaceEvent(space: GroupId, event: SpaceEvent): void
  /** The known events, oldest first. With the `mark` of an earlier result, only those added since. */
  since(cursor?: string): { readonly mark: string; readonly events: readonly HistoryEvent[] }
  /** Merges a peer's events. Each incarnation's events must arrive in order. */
  merge(events: readonly HistoryEvent[]): void
  /** A summary of the known events, from which a peer computes what is missing. */
  summary(): EventSummary
  /** Calls back once persisted events are loaded. Until then `known` and `missing` are incomplete. */
  whenLoaded(then: () => void): void
  missing(summary: EventSummary): readonly HistoryEvent[]
  /** Writes pending events to disk. No event may be recorded afterwards. */
  close(done: () => void): void
}

export type EventHistoryContext = {
  readonly world: Pick<World, 'clock' | 'disk' | 'checksum' | 'diagnostics'>
  readonly directory: string
  readonly onSaved?: OnSaved
  readonly name: string
  /** Unique id of this server's current incarnation. */
  readonly run: string
  /** The cluster's median wall time, or undefined until a majority has reported. */
  readonly agreedMs: () => number | undefined
  /** Whether this server has lost contact with all of its peers. */
  readonly isIsolated?: () => boolean
  /** Called with new events of this server. */
  readonly onRecorded: (events: readonly HistoryEvent[]) => void
}

type PendingEvent = { readonly atMs: number; readonly body: HistoryEventBody; readonly spaces?: number[] }

export function createEventHistory(context: EventHistoryContext): EventHistory {
  const { world, directory, onSaved, name, run, agreedMs, isIsolated, onRecorded } = context
  const { clock } = world
  const startMs = clock.monotonicMs()
  const buffer = createEventBuffer(run)
  let pending: PendingEvent[] = []
  /** For each space, the index of its last event in the pending batch `waiting`. */
  const lastIndexes = new Map<GroupId, number>()
  /** The available spaces whose local replicas accept writes. */
  const serving = new Set<GroupId>()
  let lastHeartbeatMs = startMs
  let recentPausesMs: number[] = []
  let lastPause = { fromMs: 0, toMs: Number.NEGATIVE_INFINITY }
  let lastNumber = 0
  let isLoaded = false
  const loadWaiters: (() => void)[] = []
  /** Whether this incarnation has recorded its `started` event. */
  let hasStarted = false
  /** When this server's previous incarnation was last alive, and whether it shut down cleanly. */
  let previousRun: { readonly aliveMs: number; readonly wasStopped: boolean } | undefined
  let isStopping = false
  let onClosed: (() => void) | undefined
  let timer: Timer | undefined

  const whenLoaded = (then: () => void): void => {
    if (isLoaded) then()
    else loadWaiters.push(then)
  }
  const wallMs = (): number => agreedMs() ?? clock.wallMs()

  /** What a server reads as it resumes may have been sent at the start of its pause, by a peer that has died since. */
  const lastHeardMs = (readMs: number): number =>
    readMs <= lastPause.toMs ? Math.min(readMs, lastPause.fromMs) : readMs

  const flush = (): void => {
    const nowMs = clock.monotonicMs()
    const isEarly = agreedMs() === undefined && nowMs - startMs < CLOCK_WAIT_MS && onClosed === undefined
    if (pending.length === 0 || !isLoaded || isEarly) return
    hasStarted ||= pending.some(({ body }) => body.type === 'started')
    if (!hasStarted) return
    const clockOffsetMs = wallMs() - nowMs
    const events = pending.map(({ atMs, body, spaces }): HistoryEvent => {
      const header = { by: name, run, number: ++lastNumber, atMs: Math.round(atMs + clockOffsetMs) }
      const since =
        'sinceMs' in body
          ? { sinceMs: Math.round((body.type === 'away' ? lastHeardMs(body.sinceMs) : body.sinceMs) + clockOffsetMs) }
          : {}
      const lastRun = body.type === 'started' ? previousRun : {}
      return { ...header, ...body, ...lastRun, ...since, ...(spaces && { spaces: rangesOf(spaces) }) }
    })
    pending = []
    lastIndexes.clear()
    for (const event of events) buffer.add(event)
    file.add(events)
    onRecorded(events)
  }

  const flushPeriodically = (): void => {
    flush()
    timer = pending.length === 0 ? undefined : clock.setTimer(BATCH_MS, flushPeriodically)
  }
  const add = (event: PendingEvent): void => {
    pending.push(event)
    timer ??= clock.setTimer(BATCH_MS, flushPeriodically)
  }

  const file: EventsFile = openEventsFile({ world, onSaved, directory, all: buffer.all }, (stored) => {
    buffer.restore(stored)
    isLoaded = true
    const { lastHeartbeat } = stored
    if (lastHeartbeat !== undefined) previousRun = { aliveMs: lastHeartbeat.atMs, wasStopped: lastHeartbeat.hasStopped }
    for (const then of loadWaiters.splice(0)) then()
    if (onClosed !== undefined) finish(onClosed)
  })
  /**
   * Writes the liveness heartbeat to disk, but not before the `started` event has recorded the previous incarnation's
   * last one.
   */
  const writeHeartbeat = (hasStopped: boolean): void => {
    if (!hasStarted) return
    // An isolated replica of an available space accepts writes, and after a power loss no peer could say until when.
    const isDurable = serving.size > 0 && isIsolated?.() === true
    file.writeHeartbeat({ atMs: Math.round(wallMs()), hasStopped }, isDurable)
  }
  const finish = (done: () => void): void => {
    flush()
    writeHeartbeat(isStopping)
    file.close(done)
  }
  /** A leader reports its own pause as a stall. An available space has none, and no write waits while its replica is paused. */
  const recordPause = (nowMs: number): void => {
    lastPause = { fromMs: lastHeartbeatMs, toMs: nowMs + HEARTBEAT_MS }
    recentPausesMs = recentPausesMs.filter((atMs) => nowMs - atMs < DAY_MS)
    const excess = Math.max(0, recentPausesMs.length + 1 - PAUSES_PER_DAY)
    if (nowMs - lastHeartbeatMs < PAUSE_MS * 2 ** excess) return
    recentPausesMs.push(nowMs)
    const sinceMs = lastHeartbeatMs + HEARTBEAT_MS / 2
    for (const space of Array.from(serving)) {
      history.recordSpaceEvent(space, { type: 'stuck', sinceMs })
      history.recordSpaceEvent(space, { type: 'serves' })
    }
  }
  let heartbeatTimer = clock.setTimer(HEARTBEAT_MS, function beat() {
    heartbeatTimer = clock.setTimer(HEARTBEAT_MS, beat)
    const nowMs = clock.monotonicMs()
    // A heartbeat must not be saved before the pause's events: after a crash, the pause would count as uptime.
    if (nowMs - lastHeartbeatMs >= PAUSE_MS) recordPause(nowMs)
    else writeHeartbeat(false)
    lastHeartbeatMs = nowMs
  })

  const history: EventHistory = {
    record(body) {
      // Disconnects during shutdown do not mean that the peers are down.
      if (isStopping && body.type === 'away') return
      isStopping ||= body.type === 'stopping'
      add({ atMs: clock.monotonicMs(), body })
    },
    recordSpaceEvent(space, event) {
      if (event.type === 'serves') serving.add(space)
      else serving.delete(space)
      // Equal events of several spaces are merged, but only into one queued after this space's last event, to preserve
      // its event order.
      const after = lastIndexes.get(space) ?? -1
      const mergeIndex = pending.findIndex(
        ({ body, spaces }, index) =>
          index > after &&
          spaces !== undefined &&
          body.type === event.type &&
          termOf(body) === termOf(event) &&
          subjectOf(body) === subjectOf(event) &&
          (!('sinceMs' in body) || !('sinceMs' in event) || Math.abs(body.sinceMs - event.sinceMs) < BATCH_MS),
      )
      lastIndexes.set(space, mergeIndex < 0 ? pending.length : mergeIndex)
      if (mergeIndex < 0) add({ atMs: clock.monotonicMs(), body: { ...event, spaces: '' }, spaces: [space] })
      else pending[mergeIndex]?.spaces?.push(space)
    },
    since: buffer.since,
    merge: (events) =>
      whenLoaded(() => {
        const added = buffer.merge(events)
        if (added.length > 0) file.add(added)
      }),
    whenLoaded,
    summary: buffer.summary,
    missing: buffer.missing,
    close(done) {
      heartbeatTimer.cancel()
      timer?.cancel()
      onClosed = done
      if (isLoaded) finish(done)
    },
  }
  return history
}

const termOf = (event: HistoryEventBody | SpaceEvent): number | undefined => ('term' in event ? event.term : undefined)

/** An event's stall reason or leader name, if it has one. Events that differ in this value are not merged. */
function subjectOf(event: HistoryEventBody | SpaceEvent): string | undefined {
  return event.type === 'stalled' ? event.why : event.type === 'follows' ? event.server : undefined
}
