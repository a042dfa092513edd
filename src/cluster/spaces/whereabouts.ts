/**
 * Which servers serve which copies of spaces, and which of them lead, as they tell each other over their links. Calls
 * follow this, because the catalogue is only as new as the home group lets it be: spaces that have their majority go on
 * while the home group has none.
 *
 * Each server tells everything that it serves to each member that it is connected with, and again after each change.
 * What a server has told is forgotten when the connection with it ends.
 */
import type { GroupId, MemberId } from '../../platform/base/index.ts'
import type {
  PeerFrame,
  ServedCopy,
  ServerSite,
  SpaceFigures,
  SpacePort,
  SpaceRecord,
} from '../../protocol/wire/index.ts'
import type { Timer, World } from '../../platform/world/index.ts'

/**
 * Changes within this time are told together, because an election of many spaces would otherwise send a frame for each.
 */
const GATHER_MS = 10

export interface ServedCopies {
  /** Tells the other servers what this one serves. Call it after each change. */
  changed(): void
  /** Tells the other servers the ports at which clients reach single spaces here. */
  announcePorts(ports: SpacesFrame['ports']): void
  /** Tells the other servers which parts this one leads and cannot cut, because one folder has nearly everything. */
  setFullFolders(parts: SpacesFrame['fullFolders']): void
  /** Whether the server that leads the part has said this of it. */
  hasFullFolder(part: GroupId): boolean
  heard(from: MemberId, news: SpacesFrame): void
  onUp(peer: MemberId): void
  onDown(peer: MemberId): void
  /** Returns the servers that serve the newest life of the space that is known, the leader first. */
  holdersOf(name: string): readonly MemberId[]
  /** The server that leads this life of the space. */
  leaderOf(space: Pick<SpaceRecord, 'number' | 'name'>): MemberId | undefined
  /**
   * Returns how large this life of the space is and how much is written to it. Undefined if no server has measured it.
   */
  figuresOf(space: Pick<SpaceRecord, 'number' | 'name'>): SpaceFigures | undefined
  /** Returns the size of the space `default` on this member and how much is written to it, as the member has told. */
  homeFiguresOf(member: MemberId): SpaceFigures | undefined
  /** The names of all spaces that some server serves. */
  readonly names: readonly string[]
  /** Returns the address of the port that this member has for the space. It is known also while the member is away. */
  portOf(member: MemberId, name: string): SpacePort['address'] | undefined
  /** Returns the zone and machine of the member. They are known also while it is away. */
  siteOf(member: MemberId): ServerSite
  /** Returns whether the member has told its zone and machine since this server started. */
  hasSite(member: MemberId): boolean
  /** Returns whether the member's disk was full when it last told. */
  isFull(member: MemberId): boolean
  close(): void
}

const NOWHERE: ServerSite = { zone: '', machine: '' }

export type SpacesFrame = Extract<PeerFrame, { type: 'spaces' }>

export type ServedCopiesContext = {
  readonly world: Pick<World, 'clock'>
  readonly self: MemberId
  /** What this server tells. Its copies are listed anew each time, which takes a while if there are hundreds. */
  readonly own: {
    readonly copies: () => SpacesFrame['copies']
    readonly figures: () => SpacesFrame['figures']
    readonly site: ServerSite
    readonly isFull: () => boolean
  }
  /** Returns whether every member understands the frame. */
  readonly isAllowed: () => boolean
  readonly peers: () => readonly MemberId[]
  readonly send: (to: MemberId, frame: SpacesFrame) => 'sent' | 'full' | 'down'
}

export function createServedCopies({ world, self, own, isAllowed, peers, send }: ServedCopiesContext): ServedCopies {
  const told = new Map<MemberId, readonly ServedCopy[]>()
  const ports = new Map<MemberId, readonly SpacePort[]>()
  const sites = new Map<MemberId, ServerSite>()
  const full = new Set<MemberId>()
  const homeFigures = new Map<MemberId, SpaceFigures | undefined>()
  let ownPorts: SpacesFrame['ports'] = []
  const fullFolders = new Map<MemberId, readonly GroupId[]>()
  let timer: Timer | undefined
  let isClosed = false

  const tell = (to: readonly MemberId[]): void => {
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
    // A frame that found no room in the connection is lost, so everything is told again.
    if (isLost) changed()
  }
  const changed = (): void => {
    known = undefined
    if (isClosed) return
    timer ??= world.clock.setTimer(GATHER_MS, () => {
      timer = undefined
      tell(peers())
    })
  }

  /** The newest life of each space. It is put together when it is first asked for after a change. */
  let known: ReadonlyMap<string, Holders> | undefined
  const all = (): ReadonlyMap<string, Holders> => {
    known ??= gather([[self, own.copies()], ...told])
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
      told.set(from, news.copies)
      ports.set(from, news.ports)
      sites.set(from, news.site)
      homeFigures.set(from, news.figures)
      if (news.isFull) full.add(from)
      else full.delete(from)
    },
    onUp: (peer) => tell([peer]),
    onDown(peer) {
      known = undefined
      told.delete(peer)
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
  readonly space: ServedCopy['space']
  readonly servers: readonly MemberId[]
  readonly leader: MemberId | undefined
  readonly term: number
  readonly figures: SpaceFigures | undefined
}

function gather(served: Iterable<readonly [server: MemberId, copies: readonly ServedCopy[]]>): Map<string, Holders> {
  const found = new Map<string, Holders>()
  for (const [server, copies] of served) {
    for (const { space, name, leader, term, figures } of copies) {
      const before = found.get(name)
      if (before !== undefined && before.space > space) continue
      const same = before?.space === space ? before : undefined
      // The leader of the newest term counts, because a server that is cut off from the others still names an earlier
      // one.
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
