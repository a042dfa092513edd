/**
 * Replica and leader locations, as peers announce them. Calls are routed by these, because the catalogue goes stale
 * when the home group loses its quorum while other spaces keep working.
 *
 * Each server sends its full list on connect and after each change. A peer's list is dropped on disconnect.
 */
import type { GroupId, MemberId } from '../../platform/base/index.ts'
import type {
  PeerFrame,
  ServedReplica,
  ServerSite,
  SpaceStats,
  SpacePort,
  SpaceRecord,
} from '../../protocol/wire/index.ts'
import type { Timer, World } from '../../platform/world/index.ts'

/**
 * Batching window for announcing this server's replicas to peers, so that mass elections do not send a frame per space.
 */
const GATHER_MS = 10

export interface ReplicaLocations {
  /** Schedules announcing this server's replicas to its peers. Call it whenever they change. */
  changed(): void
  /** Announces this server's per-space ports. */
  announcePorts(ports: SpacesFrame['ports']): void
  /** Announces the shards led here that cannot split, because one partition key holds nearly all their data. */
  setFullFolders(parts: SpacesFrame['fullFolders']): void
  /** Whether the shard's leader has announced that one partition key fills it. */
  hasFullFolder(part: GroupId): boolean
  heard(from: MemberId, news: SpacesFrame): void
  onUp(peer: MemberId): void
  onDown(peer: MemberId): void
  /** The servers that serve the newest known generation of the space, the leader first. */
  holdersOf(name: string): readonly MemberId[]
  /** The server that leads this generation of the space. */
  leaderOf(space: Pick<SpaceRecord, 'number' | 'name'>): MemberId | undefined
  /** Size and write rate of this generation of the space, if measured. */
  figuresOf(space: Pick<SpaceRecord, 'number' | 'name'>): SpaceStats | undefined
  /** Size and write rate of the space `default`, as announced by the given member. */
  homeFiguresOf(member: MemberId): SpaceStats | undefined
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
  close(): void
}

const NOWHERE: ServerSite = { zone: '', machine: '' }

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
  /** Whether the cluster feature level guarantees that every member understands replica announcements. */
  readonly isAllowed: () => boolean
  readonly peers: () => readonly MemberId[]
  readonly send: (to: MemberId, frame: SpacesFrame) => 'sent' | 'full' | 'down'
}

export function createReplicaLocations({
  world,
  self,
  own,
  isAllowed,
  peers,
  send,
}: ReplicaLocationsContext): ReplicaLocations {
  const byPeer = new Map<MemberId, readonly ServedReplica[]>()
  const ports = new Map<MemberId, readonly SpacePort[]>()
  const sites = new Map<MemberId, ServerSite>()
  const full = new Set<MemberId>()
  const homeFigures = new Map<MemberId, SpaceStats | undefined>()
  let ownPorts: SpacesFrame['ports'] = []
  const fullFolders = new Map<MemberId, readonly GroupId[]>()
  let timer: Timer | undefined
  let isClosed = false

  const announce = (to: readonly MemberId[]): void => {
    if (isClosed || !isAllowed()) return
    const frame: SpacesFrame = {
      type: 'spaces',
      copies: own.copies(),
      ports: ownPorts,
      site: own.site,
      isFull: own.isFull(),
      figures: own.figures(),
      fullFolders: fullFolders.get(self) ?? [],
    }
    let isLost = false
    for (const peer of to) isLost = send(peer, frame) === 'full' || isLost
    // A peer's full send queue dropped the announcement, so schedule another.
    if (isLost) changed()
  }
  const changed = (): void => {
    known = undefined
    if (isClosed) return
    timer ??= world.clock.setTimer(GATHER_MS, () => {
      timer = undefined
      announce(peers())
    })
  }

  /** Cache of the servers and leader of each space's newest generation, rebuilt lazily after a change. */
  let known: ReadonlyMap<string, Holders> | undefined
  const all = (): ReadonlyMap<string, Holders> => {
    known ??= gather([[self, own.copies()], ...byPeer])
    return known
  }

  return {
    changed,
    announcePorts(announced) {
      ownPorts = announced
      changed()
    },
    setFullFolders(parts) {
      fullFolders.set(self, parts)
      changed()
    },
    hasFullFolder: (part) => Array.from(fullFolders.values()).some((parts) => parts.includes(part)),
    heard(from, news) {
      known = undefined
      fullFolders.set(from, news.fullFolders)
      byPeer.set(from, news.copies)
      ports.set(from, news.ports)
      sites.set(from, news.site)
      homeFigures.set(from, news.figures)
      if (news.isFull) full.add(from)
      else full.delete(from)
    },
    onUp: (peer) => announce([peer]),
    onDown(peer) {
      known = undefined
      byPeer.delete(peer)
      fullFolders.delete(peer)
    },
    holdersOf: (name) => all().get(name)?.servers ?? [],
    leaderOf({ number, name }) {
      const holders = all().get(name)
      return holders?.space === number ? holders.leader : undefined
    },
    figuresOf({ number, name }) {
      const holders = all().get(name)
      return holders?.space === number ? holders.figures : undefined
    },
    homeFiguresOf: (member) => (member === self ? own.figures() : homeFigures.get(member)),
    get names() {
      return Array.from(all().keys())
    },
    portOf: (member, name) =>
      (member === self ? ownPorts : ports.get(member))?.find((port) => port.name === name)?.address,
    siteOf: (member) => (member === self ? own.site : sites.get(member)) ?? NOWHERE,
    hasSite: (member) => member === self || sites.has(member),
    isFull: (member) => (member === self ? own.isFull() : full.has(member)),
    close() {
      isClosed = true
      timer?.cancel()
    },
  }
}

type Holders = {
  readonly space: ServedReplica['space']
  readonly servers: readonly MemberId[]
  readonly leader: MemberId | undefined
  readonly term: number
  readonly figures: SpaceStats | undefined
}

function gather(served: Iterable<readonly [server: MemberId, copies: readonly ServedReplica[]]>): Map<string, Holders> {
  const found = new Map<string, Holders>()
  for (const [server, copies] of served) {
    for (const { space, name, leader, term, figures } of copies) {
      const before = found.get(name)
      if (before !== undefined && before.space > space) continue
      const same = before?.space === space ? before : undefined
      // Trust the leader announced with the highest Raft term, because a partitioned server still reports an old
      // leader.
      const isNewer = leader !== undefined && (same?.leader === undefined || term > same.term)
      const leads = isNewer || same === undefined ? { leader, term } : { leader: same.leader, term: same.term }
      const servers = [...(same?.servers ?? []), server]
      found.set(name, { space, servers, ...leads, figures: same?.figures ?? figures })
    }
  }
  for (const [name, holders] of found) {
    const { servers, leader } = holders
    const ordered = [...servers.filter((one) => one === leader), ...servers.filter((one) => one !== leader)]
    found.set(name, { ...holders, servers: ordered })
  }
  return found
}
