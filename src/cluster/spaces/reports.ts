/**
 * A home server's view of all servers: their reports, their announcements, and who reaches them.
 *
 * With sparse links a data server is linked to one home server, which relays what it hears to the other home servers in
 * batches. All of them keep the view, so that a new leader can plan at once, and any can list the spaces.
 */
import type { MemberId } from '../../platform/base/index.ts'
import type { Announcement, PeerFrame, RelayedReport, Report } from '../../protocol/wire/index.ts'
import type { MemberState } from '../member/index.ts'
import type { ReplicaLocations } from './replica-locations.ts'

export const REPORT_EVERY_MS = 5_000
/** A report counts for this long. */
const FRESH_MS = 3 * REPORT_EVERY_MS
/** Batching windows of the relay, in election timeouts: for links and announcements, which route calls, and for reports. */
const ANNOUNCEMENT_TIMEOUTS = 1 / 4
const REPORT_TIMEOUTS = 1

/** `atMs` is the time of arrival, on the monotonic clock. */
export type ReceivedReport = Report & { readonly atMs: number }

export interface Reports {
  /** The server's last report. Undefined if it is stale or no home server reaches the server, never "no load". */
  of(server: MemberId): ReceivedReport | undefined
  /** Who has a link to the server: a home server, only its partners, or none of them. */
  reachOf(server: MemberId): 'home' | 'partners' | 'none'
}

export interface ReportCollector extends Reports {
  onFrame(from: MemberId, frame: Extract<PeerFrame, { type: 'spaces' | 'report' | 'reports' }>): void
  onUp(peer: MemberId): void
  onDown(peer: MemberId): void
  onMembers(): void
  close(): void
}

/** What one link to a server has delivered. */
type LinkData = { announcement: Announcement | undefined; report: ReceivedReport | undefined }

export function createReports(
  member: MemberState,
  served: Pick<ReplicaLocations, 'onAnnouncement' | 'forget'>,
): ReportCollector {
  const { world, self, directory, links } = member
  const direct = new Map<MemberId, LinkData>()
  /** By the home server that has the link. */
  const relayed = new Map<MemberId, Map<MemberId, LinkData>>()
  const reports = directory.perMember(new Map<MemberId, ReceivedReport>())
  /** The servers that the reports name as reached. Computed on demand. */
  let reached: ReadonlySet<MemberId> | undefined
  let wasSparse = false
  const relay = createRelay(member, direct)

  const linkDataOf = (server: MemberId): LinkData | undefined => {
    let data = direct.get(server)
    for (const byServer of relayed.values()) data ??= byServer.get(server)
    return data
  }
  const record = (
    byServer: Map<MemberId, LinkData>,
    server: MemberId,
    update: Partial<Omit<RelayedReport, 'server'>>,
  ): void => {
    const data = byServer.get(server) ?? { announcement: undefined, report: undefined }
    byServer.set(server, data)
    if (update.report !== undefined) {
      data.report = { ...update.report, atMs: world.clock.monotonicMs() }
      reports.set(server, data.report)
      reached = undefined
    }
    if (update.announcement === undefined) return
    data.announcement = update.announcement
    // A relayed announcement may be older than one that came directly.
    if (byServer === direct || !direct.has(server)) served.onAnnouncement(server, update.announcement)
  }
  const dropLink = (byServer: Map<MemberId, LinkData>, server: MemberId): void => {
    byServer.delete(server)
    const other = linkDataOf(server)
    if (other?.announcement !== undefined) return served.onAnnouncement(server, other.announcement)
    if (reports.delete(server)) reached = undefined
    return served.forget(server)
  }
  const onRelayed = (from: MemberId, isSnapshot: boolean, update: readonly RelayedReport[]): void => {
    const byServer = relayed.get(from) ?? new Map<MemberId, LinkData>()
    relayed.set(from, byServer)
    const gone = new Set(isSnapshot ? byServer.keys() : [])
    for (const entry of update) {
      if (entry.server === self) continue
      if (entry.isLinked) gone.delete(entry.server)
      else gone.add(entry.server)
      if (entry.isLinked) record(byServer, entry.server, entry)
    }
    for (const server of gone) dropLink(byServer, server)
  }
  const dropRelayed = (home: MemberId): void => {
    onRelayed(home, true, [])
    relayed.delete(home)
  }
  const isFresh = ({ atMs }: ReceivedReport): boolean => world.clock.monotonicMs() - atMs <= FRESH_MS

  return {
    of(server) {
      const report = reports.get(server)
      return report !== undefined && isFresh(report) ? report : undefined
    },
    reachOf(server) {
      if (server === self || links.isUp(server, 'control') || linkDataOf(server) !== undefined) return 'home'
      reached ??= new Set(Array.from(reports.values()).flatMap((report) => report.reached))
      return reached.has(server) ? 'partners' : 'none'
    },
    onFrame(from, frame) {
      if (frame.type === 'reports') return onRelayed(from, frame.isSnapshot, frame.reports)
      record(direct, from, frame.type === 'spaces' ? { announcement: frame } : frame)
      return relay.changed(from, frame.type === 'spaces')
    },
    onUp: (peer) => (directory.roleOf(peer) === 'data' ? undefined : relay.flushSnapshots()),
    onDown(peer) {
      dropRelayed(peer)
      dropLink(direct, peer)
      relay.lost(peer)
    },
    onMembers() {
      if (wasSparse && !directory.isSparse()) for (const home of Array.from(relayed.keys())) dropRelayed(home)
      wasSparse = directory.isSparse()
      relay.flushSnapshots()
    },
    close: relay.close,
  }
}

/** Sends what this home server hears from data servers to the other home servers. */
function createRelay(
  { world, self, settings, directory, transport }: MemberState,
  direct: ReadonlyMap<MemberId, LinkData>,
) {
  /** The home servers that have every earlier frame. Any other needs a snapshot. */
  const upToDate = new Set<MemberId>()
  /** For each server with news, whether its announcement is among them. */
  const changed = new Map<MemberId, boolean>()
  let due: { readonly atMs: number; readonly cancel: () => void } | undefined
  let isClosed = false

  const isRelaying = (): boolean => !isClosed && directory.isSparse() && directory.roleOf(self) !== 'data'
  const isRelayed = (server: MemberId): boolean => server !== self && !directory.homeServers().includes(server)
  const relayedReportOf = (server: MemberId, withAnnouncement: boolean): RelayedReport => {
    const data = direct.get(server)
    const announcement = withAnnouncement ? data?.announcement : undefined
    return { server, isLinked: data !== undefined, announcement, report: data?.report }
  }
  const flush = (): void => {
    due = undefined
    const delta = Array.from(changed, ([server, withAnnouncement]) => relayedReportOf(server, withAnnouncement))
    changed.clear()
    for (const to of directory.homeServers()) {
      const isSnapshot = !upToDate.has(to)
      if (!isSnapshot && delta.length === 0) continue
      const fed = isSnapshot ? Array.from(direct.keys()).filter(isRelayed) : []
      const reports = isSnapshot ? fed.map((server) => relayedReportOf(server, true)) : delta
      const outcome = transport.send(to, { type: 'reports', isSnapshot, reports })
      if (outcome === 'sent') upToDate.add(to)
      else upToDate.delete(to)
      if (outcome === 'full') flushWithin(REPORT_TIMEOUTS)
    }
  }
  const flushWithin = (timeouts: number): void => {
    const delayMs = timeouts * settings.electionTimeoutMs
    const atMs = world.clock.monotonicMs() + delayMs
    if (due !== undefined && due.atMs <= atMs) return
    due?.cancel()
    const timer = world.clock.setTimer(delayMs, flush)
    due = { atMs, cancel: () => timer.cancel() }
  }
  const record = (server: MemberId, withAnnouncement: boolean): void => {
    if (!isRelaying() || !isRelayed(server)) return
    changed.set(server, withAnnouncement || changed.get(server) === true)
    flushWithin(withAnnouncement ? ANNOUNCEMENT_TIMEOUTS : REPORT_TIMEOUTS)
  }
  let lastHomeServers = ''

  return {
    changed: record,
    lost(peer: MemberId): void {
      upToDate.delete(peer)
      record(peer, true)
    },
    /** Sends the snapshots that are due. */
    flushSnapshots(): void {
      const homeServers = isRelaying() ? directory.homeServers().join() : ''
      // A snapshot drops a server that has become a home server, and is tracked by its own links from now on.
      if (homeServers !== lastHomeServers) upToDate.clear()
      lastHomeServers = homeServers
      if (isRelaying()) flushWithin(ANNOUNCEMENT_TIMEOUTS)
    },
    close(): void {
      isClosed = true
      due?.cancel()
    },
  }
}
