/**
 * Relays announcements across sparse links. A home server is linked to every member. A data server subscribes to the one
 * that feeds it metadata, and so learns the leaders, zones and absence of the servers that it has no link to.
 *
 * Reports are hints: they freeze while no home server is reachable, and a server that this one dials is judged by its
 * link alone.
 */
import type { MemberId } from '../../platform/base/index.ts'
import { concatBytes, equalBytes } from '../../platform/base/index.ts'
import type { Announcement, PeerFrame, ServerReport } from '../../protocol/wire/index.ts'
import { encodePeerFrame } from '../../protocol/wire/index.ts'
import type { MemberState } from '../member/index.ts'
import type { ReplicaLocations } from './replica-locations.ts'

/** Batching window. Each batch costs one frame for each subscriber. */
const GATHER_MS = 250
/** Sizes and write rates change all the time under load, so changes of them alone wait this long. */
const FIGURES_MS = 15_000

export interface Reports {
  onFrame(from: MemberId, frame: Extract<PeerFrame, { type: 'spaces' | 'reports' | 'reportsRequest' }>): void
  onDown(peer: MemberId): void
  /** Follows changes of the feed's source and of the dialled servers. Call it regularly. */
  look(): void
  readonly isReportedUp: (server: MemberId) => boolean
  close(): void
}

type BySender = Map<MemberId, Announcement>

export function createReports(member: MemberState, served: Pick<ReplicaLocations, 'heard' | 'forget'>): Reports {
  const { directory, transport } = member
  const direct: BySender = new Map()
  const applied: BySender = new Map()
  /** Undefined until the first snapshot. */
  let relayed: BySender | undefined
  let source: MemberId | undefined
  let peers = directory.peers
  const relay = createRelay(member, direct)

  const apply = (server: MemberId): void => {
    const now = direct.get(server) ?? (directory.isOptional(server) ? relayed?.get(server) : undefined)
    if (now === applied.get(server)) return
    put(applied, { server, announcement: now })
    if (now === undefined) served.forget(server)
    else served.heard(server, now)
  }
  const applyAll = (): void => {
    for (const server of new Set([...applied.keys(), ...(relayed?.keys() ?? [])])) apply(server)
  }
  const setDirect = (server: MemberId, announcement: Announcement | undefined): void => {
    relay.changed(server, direct.get(server), announcement)
    put(direct, { server, announcement })
    apply(server)
  }

  return {
    onFrame(from, frame) {
      if (frame.type === 'spaces') return setDirect(from, frame)
      if (frame.type === 'reportsRequest') return frame.isWanted ? relay.add(from) : relay.remove(from)
      if (from !== source) return undefined
      if (frame.isSnapshot || relayed === undefined) relayed = new Map()
      for (const report of frame.reports) put(relayed, report)
      if (frame.isSnapshot) return applyAll()
      return frame.reports.forEach(({ server }) => apply(server))
    },
    onDown(peer) {
      if (peer === source) source = undefined
      relay.remove(peer)
      setDirect(peer, undefined)
    },
    look() {
      if (peers !== directory.peers) applyAll()
      peers = directory.peers
      const next = directory.isSparse() ? member.dataServer?.source() : undefined
      if (next === source || (next === undefined && directory.isSparse())) return
      if (source !== undefined) transport.send(source, { type: 'reportsRequest', isWanted: false })
      const isSent = next !== undefined && transport.send(next, { type: 'reportsRequest', isWanted: true }) === 'sent'
      source = isSent ? next : undefined
    },
    isReportedUp: (server) => relayed?.has(server) ?? true,
    close: relay.close,
  }
}

function put(all: BySender, { server, announcement }: ServerReport): void {
  if (announcement === undefined) all.delete(server)
  else all.set(server, announcement)
}

/** The home server's side. */
function createRelay({ world, transport }: MemberState, direct: BySender) {
  /** For each subscriber, whether it has every earlier frame. If not, it needs a snapshot. */
  const subscribers = new Map<MemberId, boolean>()
  const changed = new Set<MemberId>()
  let due: { readonly atMs: number; readonly cancel: () => void } | undefined

  const reportsOf = (servers: Iterable<MemberId>): ServerReport[] =>
    Array.from(servers, (server) => ({ server, announcement: direct.get(server) }))
  const flush = (): void => {
    due = undefined
    const delta = reportsOf(changed)
    changed.clear()
    for (const [to, isCurrent] of subscribers) {
      if (isCurrent && delta.length === 0) continue
      const reports = isCurrent ? delta : reportsOf(direct.keys())
      const isSent = transport.send(to, { type: 'reports', isSnapshot: !isCurrent, reports }) === 'sent'
      subscribers.set(to, isSent)
      if (!isSent) flushWithin(GATHER_MS)
    }
  }
  const flushWithin = (ms: number): void => {
    const atMs = world.clock.monotonicMs() + ms
    if (due !== undefined && due.atMs <= atMs) return
    due?.cancel()
    const timer = world.clock.setTimer(ms, flush)
    due = { atMs, cancel: () => timer.cancel() }
  }

  return {
    add(subscriber: MemberId): void {
      subscribers.set(subscriber, false)
      flushWithin(GATHER_MS)
    },
    remove: (subscriber: MemberId): void => void subscribers.delete(subscriber),
    changed(server: MemberId, before: Announcement | undefined, now: Announcement | undefined): void {
      if (subscribers.size === 0) return
      changed.add(server)
      const isMinor = before && now && equalBytes(withoutFigures(before), withoutFigures(now))
      flushWithin(isMinor === true ? FIGURES_MS : GATHER_MS)
    },
    close(): void {
      subscribers.clear()
      due?.cancel()
    },
  }
}

function withoutFigures(announcement: Announcement): Uint8Array {
  const copies = announcement.copies.map((replica) => Object.assign({}, replica, { figures: undefined }))
  return concatBytes(encodePeerFrame({ ...announcement, type: 'spaces', copies, figures: undefined }))
}
