/**
 * Merges the servers' event histories, and derives leadership, server downtime and write gaps. Each event is recorded
 * once, by the server that observed it. Leaders are ordered by term, not by clock.
 */
import type { EventHistoryResponse, HistoryEvent, HistorySpace } from '../../protocol/wire/index.ts'
import type { SpaceGroup } from './space-groups.ts'
import { groupSpaces } from './space-groups.ts'

export type ClusterHistory = {
  readonly fromMs: number
  /** The present time. */
  readonly toMs: number
  /** The names of all servers of the cluster. */
  readonly servers: readonly string[]
  /** The servers that did not return their event history. */
  readonly silent: readonly string[]
  readonly spaces: ReadonlyMap<number, HistorySpace>
  /** Oldest first. */
  readonly events: readonly HistoryEvent[]
}

/** An interval in which a server was down. */
export type Downtime = {
  readonly server: string
  readonly fromMs: number
  /** Undefined while ongoing. */
  readonly toMs: number | undefined
  readonly how: 'was killed' | 'was stopped' | 'stopped answering'
}

/** An interval, however short, in which a space could not acknowledge writes. */
export type WriteGap = {
  /** The group of spaces that share this gap. */
  readonly spaces: SpaceGroup
  readonly fromMs: number
  /** Undefined while ongoing. */
  readonly toMs: number | undefined
  /** The leaders before and after the gap: the same server if it only stalled. Absent for available spaces. */
  readonly before?: string
  readonly after?: string | undefined
  /**
   * The cause, if a quota or corruption alarm blocked writes, or no replica of an available space could write to disk.
   */
  readonly why?: 'quota' | 'damage' | 'disks' | undefined
}

export type Leadership = {
  /** The first of `spaces`. */
  readonly space: number
  /** The group of spaces that share this leadership history. */
  readonly spaces: SpaceGroup
  readonly leader: string
  readonly fromMs: number
  readonly toMs: number
}

/** `reported` has each server's response by name, or undefined if it did not respond. */
export function mergeHistories(
  reported: ReadonlyMap<string, EventHistoryResponse | undefined>,
  lengthMs: number,
): ClusterHistory {
  const answers = [...reported.values()].filter((answer) => answer !== undefined)
  const events = new Map<string, HistoryEvent>()
  const spaces = new Map<number, HistorySpace>()
  for (const answer of answers) {
    for (const event of answer.events) events.set(`${event.run} ${event.number}`, event)
    for (const [number, space] of Object.entries(answer.spaces)) spaces.set(Number(number), space)
  }
  const toMs = Math.max(0, ...answers.map(({ nowMs }) => nowMs))
  return {
    fromMs: toMs - lengthMs,
    toMs,
    servers: [...reported.keys()],
    silent: [...reported].flatMap(([name, answer]) => (answer === undefined ? [name] : [])),
    spaces,
    events: [...events.values()].toSorted((one, other) => one.atMs - other.atMs || one.number - other.number),
  }
}

/** One incarnation of a server: its process, from start to exit. */
export type Incarnation = {
  readonly server: string
  readonly fromMs: number
  /** The last sign of life. Undefined if the server still runs. */
  readonly toMs: number | undefined
  readonly wasStopped: boolean
}

export function groupBy<Key, Value>(
  values: Iterable<Value>,
  keyOf: (value: Value) => Key,
): Map<Key, [Value, ...Value[]]> {
  const groups = new Map<Key, [Value, ...Value[]]>()
  for (const value of values) {
    const group = groups.get(keyOf(value))
    if (group === undefined) groups.set(keyOf(value), [value])
    else group.push(value)
  }
  return groups
}

/** Sorts incarnations oldest first by the server's own counter, because its clock may have changed between them. */
function inOrder(
  runs: Iterable<readonly [string, readonly [HistoryEvent, ...HistoryEvent[]]]>,
): readonly [string, readonly [HistoryEvent, ...HistoryEvent[]]][] {
  const placeOf = (run: string): readonly [string, number] => [run.replace(/\.\d+$/, ''), Number(run.split('.').at(-1))]
  return Array.from(
    runs,
    ([run, events]) => [run, events] as [string, readonly [HistoryEvent, ...HistoryEvent[]]],
  ).toSorted(([one, [first]], [other, [second]]) => {
    const [[member, count], [otherMember, otherCount]] = [placeOf(one), placeOf(other)]
    return member === otherMember ? count - otherCount : first.atMs - second.atMs
  })
}

/**
 * Whether an unresponsive server is really down, not just unreachable from here: every peer's last event about it must
 * be a disconnect.
 */
function isGone({ events, servers, silent }: ClusterHistory, server: string): boolean {
  const witnesses = Array.from(groupBy(events, ({ by }) => by)).filter(
    ([by]) => servers.includes(by) && !silent.includes(by),
  )
  const last = witnesses.flatMap(([, reported]) => {
    // Only the peer's current incarnation says anything about the present.
    const [, present] = inOrder(groupBy(reported, ({ run }) => run)).at(-1) ?? ['', []]
    return (
      present.findLast(({ type, ...event }) => isOfConnection(type) && 'server' in event && event.server === server) ??
      []
    )
  })
  return last.length > 0 && last.every(({ type }) => type === 'away')
}

const isOfConnection = (type: HistoryEvent['type']): boolean => type === 'away' || type === 'back'

/** A disconnect seen by a peer: when it last heard from `server`, and when the connection had been established. */
type Disconnect = { readonly server: string; readonly heardMs: number; readonly connectedMs: number }

function disconnectsIn(events: readonly HistoryEvent[]): readonly Disconnect[] {
  const connected = new Map<string, number>()
  return events.flatMap((event) => {
    if (event.type !== 'away' && event.type !== 'back') return []
    const { by, server, atMs } = event
    const pair = JSON.stringify([by, server])
    if (event.type === 'away')
      return [{ server, heardMs: event.sinceMs, connectedMs: connected.get(pair) ?? Number.NEGATIVE_INFINITY }]
    connected.set(pair, atMs)
    return []
  })
}

/** Returns all server incarnations, by incarnation id. */
export function incarnationsOf(past: ClusterHistory): ReadonlyMap<string, Incarnation> {
  const { events, servers, silent } = past
  const runs = new Map<string, Incarnation>()
  const lost = groupBy(disconnectsIn(events), ({ server }) => server)
  for (const [server, own] of groupBy(events, ({ by }) => by)) {
    const reported = inOrder(groupBy(own, ({ run }) => run))
    // A removed server is not in `servers`, because it is no longer queried.
    const isOver = (silent.includes(server) || !servers.includes(server)) && isGone(past, server)
    for (const [i, [run, [first, ...more]]] of reported.entries()) {
      const next = reported[i + 1]?.[1]
      const all = [first, ...more]
      const started = next?.find((event) => event.type === 'started')
      const nextMs = started?.atMs ?? next?.[0].atMs ?? Infinity
      // An incarnation ends at its last sign of life: its own, or the latest that any peer saw. Connections made after
      // its own last sign belong to a failed start, and are ignored.
      const aliveMs = started?.aliveMs ?? Infinity
      const heard = (lost.get(server) ?? []).flatMap(({ heardMs, connectedMs }) =>
        heardMs < nextMs && heardMs > first.atMs && connectedMs <= aliveMs ? [heardMs] : [],
      )
      const signs = [all.at(-1)?.atMs ?? 0, ...heard, Math.min(started?.aliveMs ?? 0, nextMs)]
      runs.set(run, {
        server,
        fromMs: first.atMs,
        toMs: next !== undefined || isOver ? Math.max(...signs) : undefined,
        wasStopped: all.some(({ type }) => type === 'stopping'),
      })
    }
  }
  return runs
}

export function downtimesOf({ silent }: ClusterHistory, runs: ReadonlyMap<string, Incarnation>): readonly Downtime[] {
  const away: Downtime[] = []
  for (const [server, own] of groupBy(runs.values(), (run) => run.server))
    for (const [i, { toMs, wasStopped }] of own.entries()) {
      if (toMs === undefined) continue
      const next = own[i + 1]
      const isSilent = next === undefined && silent.includes(server)
      const how = wasStopped ? 'was stopped' : isSilent ? 'stopped answering' : 'was killed'
      away.push({ server, fromMs: toMs, toMs: next && Math.max(toMs, next.fromMs), how })
    }
  return away.toSorted((one, other) => one.fromMs - other.fromMs)
}

/** One leader's term in a space. */
type LeaderTerm = {
  readonly leader: string
  readonly term: number
  readonly fromMs: number
  /** Until when the leader could commit. Undefined if no end was recorded. */
  endMs: number | undefined
  /** Intervals in which the leader kept its term but could not commit writes. */
  readonly stalls: { readonly fromMs: number; toMs?: number; readonly why: WriteGap['why'] }[]
  /** True if the leader's version records no events, so that its followers reported this term. */
  readonly isOlder: boolean
}

function leadsOf(
  { events, spaces: existing }: ClusterHistory,
  runs: ReadonlyMap<string, Incarnation>,
): ReadonlyMap<SpaceGroup, readonly LeaderTerm[]> {
  const alike = groupSpaces(events, existing)
  const spaces = new Map<SpaceGroup, Map<number, LeaderTerm>>()
  for (const event of events) {
    if (!('term' in event)) continue
    const { type, term, by, atMs, run } = event
    for (const space of alike.get(event.spaces) ?? []) {
      const leads = spaces.get(space) ?? new Map<number, LeaderTerm>()
      spaces.set(space, leads)
      const fromMs = 'sinceMs' in event ? event.sinceMs : atMs
      const isOlder = type === 'follows'
      const about = isOlder ? { leader: event.server, endMs: undefined } : { leader: by, endMs: runs.get(run)?.toMs }
      const lead = leads.get(term) ?? { ...about, term, fromMs, stalls: [], isOlder }
      leads.set(term, lead)
      const stall = lead.stalls.at(-1)
      if (type === 'ends') lead.endMs = event.sinceMs
      else if (type === 'stalled') lead.stalls.push({ fromMs: event.sinceMs, why: event.why })
      else if (type === 'goes-on' && stall !== undefined) stall.toMs = atMs
    }
  }
  const inOrder = (leads: Iterable<LeaderTerm>): LeaderTerm[] =>
    [...leads].toSorted((one, other) => one.term - other.term)
  return new Map(Array.from(spaces, ([space, leads]) => [space, inOrder(leads.values())]))
}

/** For a server without event history: when the last peer lost it. Undefined if it stayed up until `nextMs`. */
function lostMs({ events }: ClusterHistory, server: string, fromMs: number, nextMs = Infinity): number | undefined {
  const about = events.flatMap((event) =>
    (event.type === 'away' || event.type === 'back') &&
    event.server === server &&
    event.atMs > fromMs &&
    event.atMs < nextMs
      ? [event]
      : [],
  )
  const last = Array.from(groupBy(about, ({ by }) => by).values(), (reported) => reported.at(-1))
  const lost = last.flatMap((event) => (event?.type === 'away' ? [event.sinceMs] : []))
  return lost.length > 0 && lost.length === last.length ? Math.max(fromMs, ...lost) : undefined
}

/** Returns each space's leadership intervals and write gaps. */
export function leadershipsOf(
  past: ClusterHistory,
  runs: ReadonlyMap<string, Incarnation>,
): { readonly reigns: readonly Leadership[]; readonly gaps: readonly WriteGap[] } {
  const reigns: Leadership[] = []
  const gaps: WriteGap[] = []
  for (const [spaces, leads] of leadsOf(past, runs))
    for (const [i, { leader, fromMs, stalls, isOlder, ...reported }] of leads.entries()) {
      const next = leads[i + 1]
      const endMs = isOlder ? lostMs(past, leader, fromMs, next?.fromMs) : reported.endMs
      const toMs = Math.max(fromMs, Math.min(endMs ?? past.toMs, next?.fromMs ?? past.toMs))
      reigns.push({ space: spaces[0], spaces, leader, fromMs, toMs })
      let outMs = endMs === undefined ? undefined : toMs
      for (const stall of stalls)
        // A stalled leader may learn only later that it was deposed, so the gap starts at the stall.
        if (stall.toMs === undefined || stall.toMs > (next?.fromMs ?? Infinity)) outMs = Math.min(stall.fromMs, toMs)
        else gaps.push({ spaces, ...stall, toMs: stall.toMs, before: leader, after: leader })
      const why = stalls.at(-1)?.fromMs === outMs ? stalls.at(-1)?.why : undefined
      if (outMs !== undefined && outMs < (next?.fromMs ?? Infinity))
        gaps.push({ spaces, fromMs: outMs, toMs: next?.fromMs, before: leader, after: next?.leader, why })
    }
  return { reigns, gaps: gaps.toSorted((one, other) => one.fromMs - other.fromMs) }
}
