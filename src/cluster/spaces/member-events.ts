/**
 * Dispatches a member's events to the spaces module. It tracks peers' replicas from the first connection on;
 * `SpaceListener.begin` adds the components that need the recovered home group.
 */
import { type MemberId } from '../../platform/base/index.ts'
import type { ServedReplica, ServerMark } from '../../protocol/wire/index.ts'
import { createAvailableReplicas } from './available-replicas.ts'
import { trackBackfills, type BackfillingServers } from './backfilling-servers.ts'
import { hasPartialView, HOME_GROUP, type MemberListener, type MemberState } from '../member/index.ts'
import { createReplicaLocations } from './replica-locations.ts'
import { createReports, type ReportCollector } from './reports.ts'
import type { SpaceStatsTracker } from './space-stats.ts'
import type { SpacesContext } from './context.ts'

/** The components that receive a member's events once the home group is recovered. */
export type ListenerComponents = Pick<MemberListener, 'onLeader' | 'onMembers' | 'onSpaces'> & {
  /** The link to a home server has closed. */
  readonly onHomeLost: () => void
  readonly statsTracker: Pick<SpaceStatsTracker, 'of' | 'sizeOf'>
  /** The serving local replicas. */
  readonly served: () => readonly ServedReplica[]
}

export type BlobLocations = Pick<MemberListener, 'hasBlobs' | 'mayHaveBlobs' | 'blobBytes'> & {
  /** Called when a member may have been closed to new replicas. */
  readonly onClosing: () => void
}

export type SpaceListener = MemberListener &
  Pick<SpacesContext, 'served' | 'available'> & {
    readonly reports: ReportCollector
    readonly backfills: BackfillingServers
    begin(components: ListenerComponents): void
    /** Registers the functions that tell which servers store blobs. */
    setBlobLocations(blobLocations: BlobLocations): void
  }

export function createSpaceListener(member: MemberState): SpaceListener {
  const { world, self, settings, storage, identity, directory, transport } = member
  let components: ListenerComponents | undefined
  let isDiskFull = false
  let blobLocations: BlobLocations = {
    hasBlobs: () => false,
    mayHaveBlobs: () => false,
    blobBytes: () => 0,
    onClosing: () => undefined,
  }
  const markOf = (server: MemberId): ServerMark | undefined => member.metadata()?.marks().get(server)
  const served = createReplicaLocations({
    world,
    self,
    own: {
      copies: () => components?.served() ?? [],
      site: settings.site,
      isFull: () => isDiskFull,
      figures: () => components?.statsTracker.of(HOME_GROUP),
    },
    isMarkedFull: (server) =>
      hasPartialView(member) && directory.isOptional(server) ? markOf(server) === 'full' : undefined,
    recordedSite(server) {
      const { zone, machine = '' } = { ...(directory.isSparse() && directory.viewOf(server)) }
      return zone === undefined ? undefined : { zone, machine }
    },
    perMember: directory.perMember,
    peers: () => directory.peers,
    send: (to, frame) => transport.send(to, frame),
  })
  const backfills = trackBackfills(member)
  const reports = createReports(member, served)
  const available = createAvailableReplicas({
    ...member,
    cluster: identity.current.cluster,
    home: member.metadata,
    sizeOf: (space) => components?.statsTracker.sizeOf(space),
  })
  const stopListening = storage.listen({
    onLogFull(isFull) {
      isDiskFull = isFull
      served.changed()
    },
    onEnginePressure() {},
    onEngineDurable() {},
  })
  return {
    served,
    available,
    reports,
    backfills,
    isReportedUp(server) {
      const role = directory.roleOf(server)
      if (!hasPartialView(member)) return role === 'data' && reports.reachOf(server) !== 'none'
      return role !== undefined && directory.isOptional(server) && markOf(server) !== 'away'
    },
    begin: (begun) => void (components = begun),
    setBlobLocations: (locations) => void (blobLocations = locations),
    onFrame(from, frame) {
      if (frame.type === 'causal') available.onFrame(from, frame)
      else if (frame.type === 'backfill') backfills.onAnnouncement(from, frame.isRunning)
      else reports.onFrame(from, frame)
    },
    onUp(peer, lane) {
      if (lane === 'bulk') return available.onUp(peer)
      served.onUp(peer)
      backfills.onUp(peer)
      return reports.onUp(peer)
    },
    onDown(peer, lane) {
      if (lane === 'bulk') return available.onDown(peer)
      reports.onDown(peer)
      return hasPartialView(member) && directory.roleOf(peer) !== 'data' ? components?.onHomeLost() : undefined
    },
    onDrain: (peer) => available.onDrain(peer),
    onLeader: () => components?.onLeader(),
    onMembers() {
      served.changed()
      reports.onMembers()
      components?.onMembers()
      blobLocations.onClosing()
    },
    onSpaces() {
      components?.onSpaces()
      blobLocations.onClosing()
    },
    hasBlobs: (server) => blobLocations.hasBlobs(server),
    blobBytes: () => blobLocations.blobBytes(),
    mayHaveBlobs: (server) => blobLocations.mayHaveBlobs(server),
    siteOf: (server) => (served.hasSite(server) ? served.siteOf(server) : undefined),
    close() {
      stopListening()
      served.close()
      reports.close()
      available.closeAll()
    },
  }
}
