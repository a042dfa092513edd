/**
 * Replica and leader locations, as peers announce them. Calls are routed by these, because the catalogue goes stale
 * when the home group loses its quorum while other spaces keep working.
 *
 * Each server sends its full list on connect and whenever it differs from the last one sent. A peer's list is dropped on disconnect.
 */
import { EMPTY, equalBytes, concatBytes, type GroupId, type MemberId } from '../../platform/base/index.ts'
import type {
  Announcement,
  PeerFrame,
  ServerSite,
  SpaceStats,
  SpacePort,
  SpaceRecord,
} from '../../protocol/wire/index.ts'
import { encodePeerFrame } from '../../protocol/wire/index.ts'
import { createAnnouncements, type Announcements } from './announcements.ts'
import type { Timer, World } from '../../platform/world/index.ts'
import type { PerMember } from '../member/index.ts'

/**
 * Batching window for announcing this server's replicas to peers, so that mass elections do not send a frame per space.
 */
const BATCH_MS = 10

export interface ReplicaLocations {
  /** Schedules announcing this server's replicas to its peers. Call it whenever they change. */
  changed(): void
  /** Announces this server's per-space ports. */
  announcePorts(ports: SpacesFrame['ports']): void
  /** Announces the shards led here that cannot split, because one partition key holds nearly all their data. */
  setUnsplittableShards(shards: SpacesFrame['fullFolders']): void
  /** Whether the shard's leader has announced that one partition key fills it. */
  hasFullPartitionKey(shard: GroupId): boolean
  onAnnouncement(from: MemberId, announcement: Announcement): void
  /** Drops a server's replicas. Its zone and ports are retained. */
  forget(server: MemberId): void
  onUp(peer: MemberId): void
  /** The servers that serve the newest known generation of the space, the leader first. */
  holdersOf(name: string): readonly MemberId[]
  /** The server that leads this generation of the space. */
  leaderOf(space: Pick<SpaceRecord, 'number' | 'name'>): MemberId | undefined
  /** Size and write rate of this generation of the space, if measured. */
  statsOf(space: Pick<SpaceRecord, 'number' | 'name'>): SpaceStats | undefined
  /** Size and write rate of the space `default`, as announced by the given member. */
  homeStatsOf(member: MemberId): SpaceStats | undefined
  /** The names of all spaces that some server serves. */
  readonly names: readonly string[]
  /** A member's port for the space. Retained while the member is unreachable. */
  portOf(member: MemberId, name: string): SpacePort['address'] | undefined
  /** A member's zone and machine. Retained while the member is unreachable. */
  siteOf(member: MemberId): ServerSite
  /** Whether the member has announced its zone and machine since this server started. */
  hasSite(member: MemberId): boolean
  /** Whether the member's last announcement reported a full disk. */
  isFull(member: MemberId): boolean
  /** A counter that grows whenever a leader or a member's zone changes. */
  version(): number
  close(): void
}

const UNKNOWN_SITE: ServerSite = { zone: '', machine: '' }

export type SpacesFrame = Extract<PeerFrame, { type: 'spaces' }>

export type ReplicaLocationsContext = {
  readonly world: Pick<World, 'clock'>
  readonly self: MemberId
  /**
   * What this server announces to its peers. `copies` (its replicas) is recomputed per call, which is slow with
   * hundreds.
   */
  readonly own: {
    readonly copies: () => SpacesFrame['copies']
    readonly figures: () => SpacesFrame['figures']
    readonly site: ServerSite
    readonly isFull: () => boolean
  }
  /** The catalogue's word on the disk of a server that this one does not hear from. Undefined for any other. */
  readonly isMarkedFull?: (server: MemberId) => boolean | undefined
  /** With sparse links, the zone and machine in a server's member record, since it may never have announced them here. */
  readonly recordedSite?: (server: MemberId) => ServerSite | undefined
  readonly perMember: PerMember
  readonly peers: () => readonly MemberId[]
  readonly send: (recipients: MemberId, frame: SpacesFrame) => 'sent' | 'full' | 'down'
}

export function createReplicaLocations({
  world,
  self,
  own,
  isMarkedFull,
  recordedSite,
  perMember,
  peers,
  send,
}: ReplicaLocationsContext): ReplicaLocations {
  const announced = createAnnouncements(self)
  const ports = perMember(new Map<MemberId, readonly SpacePort[]>())
  const sites = perMember(new Map<MemberId, ServerSite>())
  const full = perMember(new Set<MemberId>())
  const homeStats = perMember(new Map<MemberId, SpaceStats | undefined>())
  let ownPorts: SpacesFrame['ports'] = []
  const unsplittableShards = new Map<MemberId, readonly GroupId[]>()
  let timer: Timer | undefined
  let isClosed = false
  let isOwnStale = true
  let siteChanges = 0
  /** The last frame, encoded, and the peers that have it. */
  let lastFrame: Uint8Array = EMPTY
  const informed = perMember(new Set<MemberId>())

  const announce = (recipients: readonly MemberId[]): void => {
    if (isClosed) return
    const frame: SpacesFrame = {
      type: 'spaces',
      copies: own.copies(),
      ports: ownPorts,
      site: own.site,
      isFull: own.isFull(),
      figures: own.figures(),
      fullFolders: unsplittableShards.get(self) ?? [],
    }
    const encoded = concatBytes(encodePeerFrame(frame))
    if (!equalBytes(encoded, lastFrame)) informed.clear()
    lastFrame = encoded
    let wasDropped = false
    for (const peer of recipients) {
      const outcome = informed.has(peer) ? 'sent' : send(peer, frame)
      if (outcome === 'sent') informed.add(peer)
      wasDropped ||= outcome === 'full'
    }
    // A peer's full send queue dropped the announcement, so schedule another.
    if (wasDropped) changed()
  }
  const changed = (): void => {
    isOwnStale = true
    if (isClosed) return
    timer ??= world.clock.setTimer(BATCH_MS, () => {
      timer = undefined
      announce(peers())
    })
  }

  const currentAnnouncements = (): Announcements => {
    if (isOwnStale) announced.set(self, own.copies())
    isOwnStale = false
    return announced
  }

  return {
    changed,
    announcePorts(listening) {
      ownPorts = listening
      changed()
    },
    setUnsplittableShards(shards) {
      unsplittableShards.set(self, shards)
      changed()
    },
    hasFullPartitionKey: (shard) => Array.from(unsplittableShards.values()).some((shards) => shards.includes(shard)),
    onAnnouncement(from, announcement) {
      if (announcement.fullFolders.length === 0) unsplittableShards.delete(from)
      else unsplittableShards.set(from, announcement.fullFolders)
      announced.set(from, announcement.copies)
      ports.set(from, announcement.ports)
      if (sites.get(from)?.zone !== announcement.site.zone) siteChanges++
      sites.set(from, announcement.site)
      homeStats.set(from, announcement.figures)
      if (announcement.isFull) full.add(from)
      else full.delete(from)
    },
    onUp(peer) {
      informed.delete(peer)
      announce([peer])
    },
    forget(peer) {
      announced.set(peer, [])
      unsplittableShards.delete(peer)
    },
    holdersOf: (name) => currentAnnouncements().of(name)?.servers ?? [],
    leaderOf({ number, name }) {
      const holders = currentAnnouncements().of(name)
      return holders?.space === number ? holders.leader : undefined
    },
    statsOf({ number, name }) {
      const holders = currentAnnouncements().of(name)
      return holders?.space === number ? holders.stats : undefined
    },
    homeStatsOf: (member) => (member === self ? own.figures() : homeStats.get(member)),
    get names() {
      return currentAnnouncements().names()
    },
    portOf: (member, name) =>
      (member === self ? ownPorts : ports.get(member))?.find((port) => port.name === name)?.address,
    siteOf: (member) => (member === self ? own.site : (recordedSite?.(member) ?? sites.get(member))) ?? UNKNOWN_SITE,
    hasSite: (member) => member === self || sites.has(member) || recordedSite?.(member) !== undefined,
    isFull: (member) => (member === self ? own.isFull() : (isMarkedFull?.(member) ?? full.has(member))),
    version: () => currentAnnouncements().leaderChanges() + siteChanges,
    close() {
      isClosed = true
      timer?.cancel()
    },
  }
}
