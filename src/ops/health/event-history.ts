/**
 * Merges the servers' event histories, and derives leadership, server downtime and write gaps. Each event is recorded
 * once, by the server that observed it. Leaders are ordered by term, not by clock.
 */
import { groupBy } from '../../platform/base/index.ts'
import type { EventHistoryResponse, HistoryEvent, HistorySpace } from '../../protocol/wire/index.ts'
import { groupSpaces, type SpaceGroup } from './space-groups.ts'

export type ClusterHistory = {
  readonly fromMs: number
  /** The end of the history: the latest current time that any server reported. */
  readonly toMs: number
  readonly servers: readonly string[]
  /** The servers that did not return their event history. */
  readonly silent: readonly string[]
  readonly spaces: ReadonlyMap<number, HistorySpace>
  /** The events of all servers, oldest first. */
  readonly events: readonly HistoryEvent[]
}

/** An interval in which a server was down. */
export type Downtime = {
  readonly server: string
  readonly fromMs: number
  /** When the server came back. Undefined while it is still down. */
  readonly toMs: number | undefined
  readonly how: 'was killed' | 'was stopped' | 'stopped answering'
}

/** An interval, however short, in which a space could not acknowledge writes. */
export type WriteGap = {
  /**
   * The spaces that rejected writes during this interval. They are grouped because their event histories are identical.
   */
  readonly spaces: SpaceGroup
  readonly fromMs: number
  /** When writes resumed. Undefined while the outage lasts. */
  readonly toMs: number | undefined
  /**
   * The leaders before and after the write outage: the same server if it only stalled. Absent for leaderless spaces.
   */
  readonly before?: string
  readonly after?: string | undefined
  /**
   * Why writes failed, if known: a quota alarm, a corruption alarm, or no replica of an available space could write to
   * disk.
   */
  readonly why?: 'quota' | 'damage' | 'disks' | undefined
}

export type Leadership = {
  /** The number of the first space in `spaces`. */
  readonly space: number
  /** The group of spaces that share this leadership history. */
  readonly spaces: SpaceGroup
  readonly leader: string
  readonly fromMs: number
  readonly toMs: number
}

/**
 * Merges the servers' event histories. `reported` maps each server's name to its response, or to undefined if it gave
 * none.
 */
export function mergeHistories(
  reported: ReadonlyMap<string, EventHistoryResponse | undefined>,
  lengthMs: number,
): ClusterHistory {
  const responses = [...reported.values()].filter((response) => response !== undefined)
  const events = new Map<string, HistoryEvent>()
  const spaces = new Map<number, HistorySpace>()
  for (const response of responses) {
    for (const event of response.events) events.set(`${event.run} ${event.number}`, event)
    for (const [number, space] of Object.entries(response.spaces)) spaces.set(Number(number), space)
  }
  const toMs = Math.max(0, ...responses.map(({ nowMs }) => nowMs))
  return {
    fromMs: toMs - lengthMs,
    toMs,
    servers: [...reported.keys()],
    silent: [...reported].flatMap(([name, response]) => (response === undefined ? [name] : [])),
    spaces,
    events: [...events.values()].toSorted((a, b) => a.atMs - b.atMs || a.number - b.number),
  }
}

/** One incarnation of a server: its process, from start to exit. */
export type Incarnation = {
  readonly server: string
  readonly fromMs: number
  /** When the server process was last known to be alive. Undefined if it is still running. */
  readonly toMs: number | undefined
  readonly wasStopped: boolean
}

/**
 * Sorts a server's incarnations (process lifetimes) by its restart counter, because its clock may have changed between
 * them.
 */
function inOrder(
  runs: Iterable<readonly [string, readonly [HistoryEvent, ...HistoryEvent[]]]>,
): readonly [string, readonly [HistoryEvent, ...HistoryEvent[]]][] {
  const placeOf = (run: string): readonly [string, number] => [run.replace(/\.\d+$/, ''), restartsOf(run)]
  return Array.from(
    runs,
    ([run, events]) => [run, events] as [string, readonly [HistoryEvent, ...HistoryEvent[]]],
  ).toSorted(([runName, [first]], [other, [second]]) => {
    const [[member, count], [otherMember, otherCount]] = [placeOf(runName), placeOf(other)]
    return member === otherMember ? count - otherCount : first.atMs - second.atMs
  })
}

/**
 * Whether an unresponsive server is really down, not just unreachable by this client: each peer must have last logged a
 * disconnect.
 */
function isGone({ events, servers, silent }: ClusterHistory, server: string): boolean {
  const witnesses = Array.from(groupBy(events, ({ by }) => by)).filter(
    ([by]) => servers.includes(by) && !silent.includes(by),
  )
  const last = witnesses.flatMap(([, reported]) => {
    // Use only the events since the peer's latest restart: older ones say nothing about its current connections.
    const [, present] = inOrder(groupBy(reported, ({ run }) => run)).at(-1) ?? ['', []]
    return (
      present.findLast(({ type, ...event }) => isOfConnection(type) && 'server' in event && event.server === server) ??
      []
    )
  })
  return last.length > 0 && last.every(({ type }) => type === 'away')
}

const restartsOf = (run: string): number => Number(run.split('.').at(-1))

const isOfConnection = (type: HistoryEvent['type']): boolean => type === 'away' || type === 'back'

/** How much later than a server its peer may record the same new connection. */
const HANDSHAKE_SKEW_MS = 250
/** How far behind a restarted server's clock may be, which dates its start before it has learned the cluster's time. */
const RESTART_SKEW_MS = 2_000

/** A disconnect seen by a peer: when it last heard from `server`, and when the connection had been established. */
type Disconnect = {
  readonly server: string
  readonly lastHeardMs: number
  readonly connectedMs: number
  /** False if `connectedMs` is only a lower bound. */
  readonly isDated: boolean
}

function disconnectsIn(events: readonly HistoryEvent[]): readonly Disconnect[] {
  const connected = new Map<string, number>()
  const started = new Map<string, number>()
  return events.flatMap((event) => {
    if (event.type === 'started') started.set(event.run, event.atMs)
    if (event.type !== 'away' && event.type !== 'back') return []
    const { run, server, atMs } = event
    const pair = JSON.stringify([run, server])
    if (event.type === 'back') {
      connected.set(pair, atMs)
      return []
    }
    // In a large cluster, a peer does not record its first connections. They are no older than its process.
    const connectedMs = connected.get(pair) ?? started.get(run) ?? Number.NEGATIVE_INFINITY
    return [{ server, lastHeardMs: event.sinceMs, connectedMs, isDated: connected.has(pair) }]
  })
}

/** The connections that a peer still had at its last heartbeat. It crashed before it could record their end. */
function connectionsAtCrashes(events: readonly HistoryEvent[]): readonly Disconnect[] {
  return [...groupBy(events, ({ by }) => by).values()].flatMap((peerEvents) => {
    const incarnations = inOrder(groupBy(peerEvents, ({ run }) => run)).map(([, own]) => own)
    return incarnations.flatMap((own, i) => {
      const lastHeardMs = incarnations[i + 1]?.find((event) => event.type === 'started')?.aliveMs
      if (lastHeardMs === undefined) return []
      const open = new Map<string, number>()
      for (const event of own) {
        if (event.type === 'back') open.set(event.server, event.atMs)
        if (event.type === 'away') open.delete(event.server)
      }
      return Array.from(open, ([server, connectedMs]) => ({ server, lastHeardMs, connectedMs, isDated: true }))
    })
  })
}

/** A starting server waits up to three seconds for its peers' clocks before it records anything. */
const UNRECORDED_MS = 3_500

/**
 * The incarnations of servers that were killed before they had recorded their first start. Only their peers know them, by
 * a last, short connection.
 */
function unrecordedIncarnations(eventHistory: ClusterHistory): readonly Incarnation[] {
  const { events, servers, silent } = eventHistory
  const [own, disconnects] = [groupBy(events, ({ by }) => by), groupBy(disconnectsIn(events), ({ server }) => server)]
  const connections = groupBy(
    events.filter((event) => event.type === 'back'),
    ({ server }) => server,
  )
  return servers.flatMap((server) => {
    const first = own.get(server)?.[0]
    if (first === undefined ? !silent.includes(server) || !isGone(eventHistory, server) : first.type !== 'started')
      return []
    const recordedMs = first?.atMs ?? Infinity
    const earlier = (disconnects.get(server) ?? []).filter(({ lastHeardMs }) => lastHeardMs < recordedMs)
    if (earlier.length === 0) return []
    const fromMs = Math.min(...earlier.map(({ connectedMs }) => connectedMs))
    const toMs = Math.max(fromMs, ...earlier.map(({ lastHeardMs }) => lastHeardMs))
    // A version without an event history also records nothing, but it reconnects, or runs for longer.
    const hasReconnected = connections
      .get(server)
      ?.some(({ atMs }) => atMs > toMs + HANDSHAKE_SKEW_MS && atMs < recordedMs - RESTART_SKEW_MS)
    return toMs - fromMs > UNRECORDED_MS || hasReconnected === true ? [] : [{ server, fromMs, toMs, wasStopped: false }]
  })
}

/**
 * Reconstructs every incarnation (process lifetime) of every server from the event history, keyed by incarnation id.
 */
export function incarnationsOf(eventHistory: ClusterHistory): ReadonlyMap<string, Incarnation> {
  const { events, servers, silent } = eventHistory
  const runs = new Map(unrecordedIncarnations(eventHistory).map((run) => [`unrecorded ${run.server}`, run]))
  const disconnects = groupBy(disconnectsIn(events), ({ server }) => server)
  const unclosed = groupBy(connectionsAtCrashes(events), ({ server }) => server)
  for (const [server, serverItems] of groupBy(events, ({ by }) => by)) {
    const reported = inOrder(groupBy(serverItems, ({ run }) => run))
    // A server that was removed from the cluster is missing from `servers`. Treat it like one that did not respond.
    const isOver = (silent.includes(server) || !servers.includes(server)) && isGone(eventHistory, server)
    for (const [i, [run, [first, ...more]]] of reported.entries()) {
      const next = reported[i + 1]?.[1]
      const runEvents = [first, ...more]
      const started = next?.find((event) => event.type === 'started')
      const nextMs = started?.atMs ?? next?.[0].atMs ?? Infinity
      // A server process ended at its last sign of life: its own last event or heartbeat, or a peer's last contact with
      // it. Ignore peer connections made after its own signs: they belong to a failed restart. A power loss rolls the
      // heartbeat back, but not the events, which peers have replicated.
      const lastEventMs = runEvents.at(-1)?.atMs ?? 0
      const hasFailedRestarts = started !== undefined && restartsOf(started.run) > restartsOf(run) + 1
      const aliveMs = Math.max(started?.aliveMs ?? (hasFailedRestarts ? 0 : Infinity), lastEventMs + HANDSHAKE_SKEW_MS)
      const lastSeen = (disconnects.get(server) ?? []).flatMap(({ lastHeardMs, connectedMs, isDated }) => {
        // A connection to this process cannot outlast it, even if the next one's start is dated earlier.
        const isOwnConnection = isDated && Number.isFinite(aliveMs) && connectedMs < nextMs
        const untilMs = isOwnConnection ? nextMs + RESTART_SKEW_MS : nextMs
        return lastHeardMs < untilMs && lastHeardMs > first.atMs && connectedMs <= aliveMs ? [lastHeardMs] : []
      })
      const signs = [lastEventMs, ...lastSeen, Math.min(started?.aliveMs ?? 0, nextMs)]
      // If its heartbeat was lost with its disk, those of the peers that crashed with it stand in.
      const hasLostHeartbeat = next !== undefined && started?.aliveMs === undefined
      if (hasLostHeartbeat && lastSeen.every((seenMs) => seenMs <= lastEventMs))
        for (const { lastHeardMs, connectedMs } of unclosed.get(server) ?? [])
          if (connectedMs - HANDSHAKE_SKEW_MS <= lastEventMs && lastHeardMs < nextMs) signs.push(lastHeardMs)
      runs.set(run, {
        server,
        fromMs: first.atMs,
        toMs: next !== undefined || isOver ? Math.max(...signs) : undefined,
        wasStopped: runEvents.some(({ type }) => type === 'stopping'),
      })
    }
  }
  return runs
}

export function downtimesOf({ silent }: ClusterHistory, runs: ReadonlyMap<string, Incarnation>): readonly Downtime[] {
  const downtimes: Downtime[] = []
  for (const [server, serverItems] of groupBy(runs.values(), (run) => run.server))
    for (const [i, { toMs, wasStopped }] of serverItems.entries()) {
      if (toMs === undefined) continue
      const next = serverItems[i + 1]
      const isSilent = next === undefined && silent.includes(server)
      const how = wasStopped ? 'was stopped' : isSilent ? 'stopped answering' : 'was killed'
      downtimes.push({ server, fromMs: toMs, toMs: next && Math.max(toMs, next.fromMs), how })
    }
  return downtimes.toSorted((a, b) => a.fromMs - b.fromMs)
}

/** One leader's term in a space. */
type LeaderTerm = {
  readonly leader: string
  readonly term: number
  readonly fromMs: number
  /** The last time at which this leader could commit writes. Undefined if the event history records no end. */
  endMs: number | undefined
  /** Intervals in which the leader kept its term but could not commit writes. */
  readonly stalls: { readonly fromMs: number; toMs?: number; readonly why: WriteGap['why'] }[]
  /**
   * True if the leader runs an older version without an event history, so that this term is known only from its
   * followers.
   */
  readonly isOlder: boolean
}

function leaderTermsOf(
  { events, spaces: existing }: ClusterHistory,
  runs: ReadonlyMap<string, Incarnation>,
): ReadonlyMap<SpaceGroup, readonly LeaderTerm[]> {
  const spaceGroups = groupSpaces(events, existing)
  const spaces = new Map<SpaceGroup, Map<number, LeaderTerm>>()
  for (const event of events) {
    if (!('term' in event)) continue
    const { type, term, by, atMs, run } = event
    for (const space of spaceGroups.get(event.spaces) ?? []) {
      const leaderTerms = spaces.get(space) ?? new Map<number, LeaderTerm>()
      spaces.set(space, leaderTerms)
      const fromMs = 'sinceMs' in event ? event.sinceMs : atMs
      const isOlder = type === 'follows'
      const leadership = isOlder
        ? { leader: event.server, endMs: undefined }
        : { leader: by, endMs: runs.get(run)?.toMs }
      const leaderTerm = leaderTerms.get(term) ?? { ...leadership, term, fromMs, stalls: [], isOlder }
      leaderTerms.set(term, leaderTerm)
      const stall = leaderTerm.stalls.at(-1)
      if (type === 'ends') leaderTerm.endMs = event.sinceMs
      else if (type === 'stalled') leaderTerm.stalls.push({ fromMs: event.sinceMs, why: event.why })
      else if (type === 'goes-on' && stall !== undefined) stall.toMs = atMs
    }
  }
  return new Map(Array.from(spaces, ([space, leaderTerms]) => [space, effectiveTerms(leaderTerms.values())]))
}

/**
 * Sorts terms, and drops those that began after a later one. A leader that was paused just after its election reports
 * its term only when it resumes, and has served no write in it.
 */
function effectiveTerms(terms: Iterable<LeaderTerm>): readonly LeaderTerm[] {
  const effective: LeaderTerm[] = []
  for (const term of [...terms].toSorted((a, b) => b.term - a.term))
    if (term.fromMs <= (effective.at(-1)?.fromMs ?? Infinity)) effective.push(term)
  return effective.toReversed()
}

/**
 * For a server too old to record events, returns when its last peer lost the connection. Undefined if it stayed up
 * until `nextMs`.
 */
function lostMs({ events }: ClusterHistory, server: string, fromMs: number, nextMs = Infinity): number | undefined {
  const peerEvents = events.flatMap((event) =>
    (event.type === 'away' || event.type === 'back') &&
    event.server === server &&
    event.atMs > fromMs &&
    event.atMs < nextMs
      ? [event]
      : [],
  )
  const last = Array.from(groupBy(peerEvents, ({ by }) => by).values(), (reported) => reported.at(-1))
  const disconnectTimes = last.flatMap((event) => (event?.type === 'away' ? [event.sinceMs] : []))
  return disconnectTimes.length > 0 && disconnectTimes.length === last.length
    ? Math.max(fromMs, ...disconnectTimes)
    : undefined
}

/** Returns, for each space, the intervals in which each server was leader, and those in which no write could commit. */
export function leadershipsOf(
  eventHistory: ClusterHistory,
  runs: ReadonlyMap<string, Incarnation>,
): { readonly leaderships: readonly Leadership[]; readonly gaps: readonly WriteGap[] } {
  const leaderships: Leadership[] = []
  const gaps: WriteGap[] = []
  for (const [spaces, leaderTerms] of leaderTermsOf(eventHistory, runs))
    for (const [i, { leader, fromMs, stalls, isOlder, ...reported }] of leaderTerms.entries()) {
      const next = leaderTerms[i + 1]
      const endMs = isOlder ? lostMs(eventHistory, leader, fromMs, next?.fromMs) : reported.endMs
      const toMs = Math.max(fromMs, Math.min(endMs ?? eventHistory.toMs, next?.fromMs ?? eventHistory.toMs))
      leaderships.push({ space: spaces[0], spaces, leader, fromMs, toMs })
      let outMs = endMs === undefined ? undefined : toMs
      for (const stall of stalls)
        // If a stalled leader was deposed, the write outage began with the stall, not when it learned of the new
        // leader.
        if (stall.toMs === undefined || stall.toMs > (next?.fromMs ?? Infinity)) outMs = Math.min(stall.fromMs, toMs)
        else gaps.push({ spaces, ...stall, toMs: stall.toMs, before: leader, after: leader })
      const reason = stalls.at(-1)?.fromMs === outMs ? stalls.at(-1)?.why : undefined
      if (outMs !== undefined && outMs < (next?.fromMs ?? Infinity))
        gaps.push({ spaces, fromMs: outMs, toMs: next?.fromMs, before: leader, after: next?.leader, why: reason })
    }
  return { leaderships, gaps: gaps.toSorted((a, b) => a.fromMs - b.fromMs) }
}

/** Parses a server's event history. Undefined for any other body, such as a proxy's. */
export function parseHistory(text: string | undefined): EventHistoryResponse | undefined {
  try {
    const response = JSON.parse(text ?? '') as EventHistoryResponse
    return Array.isArray(response.events) && typeof response.nowMs === 'number' ? response : undefined
  } catch {
    return undefined
  }
}
