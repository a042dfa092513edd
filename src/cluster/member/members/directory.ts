/**
 * The member directory: peer addresses, names, and the member list for clients. It follows the replicated membership,
 * and uses the bootstrap list until that is applied.
 *
 * After long downtime a server may not know the current leader. So an unknown, authenticated peer that was not removed
 * is admitted as a guest, and can catch this server up.
 */
import type { Failure, MemberId, Keyed } from '../../../platform/base/index.ts'
import { failure, memberId, memoize, deleteWhere } from '../../../platform/base/index.ts'
import type { Links, Peer } from '../../../replication/transport/index.ts'
import { memberMessage, memberWithId, type Membership, type MemberView } from '../../../replication/replica/index.ts'
import type { ServerAddress } from '../../../protocol/wire/index.ts'
import type { Member } from '../../../protocol/etcd/index.ts'
import { addressOfUrl, type Address, type Timer, type World } from '../../../platform/world/index.ts'
import { replaceMemberHint, type BootstrapMember, type InitialMember, type Identity } from './identity.ts'
import { createSparseLinks, type SparseLinks } from './sparse-links.ts'

/** Maximum guests (authenticated peers missing from the local membership). Admitting another evicts the oldest. */
const MAX_GUESTS = 8
/** How long a removed member stays connected, so that it learns of its removal. */
const REMOVED_LINGER_MS = 1_000

const homeServersIn = memoize(({ members }: Membership) =>
  members.flatMap(({ id, role }) => (role === 'data' ? [] : [id])),
)

/** Returns the given map or set, from which the ids of removed members are deleted from now on. */
export type PerMember = <Collection extends Keyed<MemberId>>(collection: Collection) => Collection

export interface Directory extends Pick<SparseLinks, 'isSparse' | 'isOptional' | 'noteFed'> {
  /** Updates the directory. Call with each newly applied membership. */
  changed(membership: Membership): void
  /** The ids of the servers that this one dials, and of its guests and visitors. */
  readonly peers: readonly MemberId[]
  /** The ids of all other servers. With sparse links these are more than `peers`. */
  readonly known: readonly MemberId[]
  /** Sets the servers to dial if links are sparse. Call it regularly, because it also drops links. */
  setNeeded(needed: Iterable<MemberId>): void
  /** The other members with a replica of the home group. */
  homeServers(): readonly MemberId[]
  hasDataServers(): boolean
  viewOf(id: MemberId): MemberView | undefined
  roleOf(id: MemberId): MemberView['role'] | undefined
  readonly names: ReadonlyMap<MemberId, string>
  nameOf(id: MemberId): string
  /** The address at which this server connects to another member. */
  addressOf(id: MemberId): Address | undefined
  /** The address at which a member was last found, which it may not have published yet. */
  lastAddressOf(id: MemberId): Address | undefined
  /** Takes further addresses to dial. `from` is the peer that has sent them. */
  learnAddresses(servers: readonly ServerAddress[], from?: MemberId): void
  /** The member list for clients. */
  list(): readonly Member[]
  /** This server's own membership entry. Undefined until a membership that contains it is applied locally. */
  readonly own: MemberView | undefined
  /** Whether the member with this id could be at this address. If not, a peer address is misconfigured. */
  mayBeAt(address: Address, id: bigint | undefined): boolean
  /** Whether the applied membership has this id, as a current or removed member. */
  knows(id: MemberId): boolean
  isRemoved(id: MemberId): boolean
  /** Wrap all long-lived state by member id in it: under autoscaling, ids come and go without end. */
  readonly perMember: PerMember
  /** Admits an unknown peer that has proved the cluster key. Returns false if it must be rejected. */
  admitGuest(id: MemberId): boolean
  /** Refreshes the peer connections after a peer's instance id was learned (see `Identity.peers`). */
  setPeers(): void
  close(): void
}

export type DirectoryContext = {
  readonly world: World
  readonly self: MemberId
  readonly links: Pick<Links, 'setPeers' | 'isUp'>
  readonly scheme: string
  /** If true, a member's peer address does not serve clients. */
  readonly hasPeerPort?: boolean
  /** Addresses to dial instead of those in the membership, by member name. */
  readonly overrides: Readonly<Record<string, Address>>
  /** The member list from the startup options. */
  readonly configuredMembers: readonly BootstrapMember[]
  readonly identity: () => Identity
  readonly fullMeshServers?: number | undefined
}

export function createDirectory(context: DirectoryContext): Directory {
  const { world, self, links, identity, fullMeshServers } = context
  let membership: Membership = { members: [], removed: new Set(), level: 0 }
  let guests: readonly MemberId[] = []
  let lingerTimer: Timer | undefined
  /** Removed members that stay connected until they learn of their removal. */
  let lingering: readonly Peer[] = []
  let linked: readonly Peer[] = []
  let peerIds: readonly MemberId[] = []
  let otherHomeServers: readonly MemberId[] = []
  const learned = new Map<MemberId, Address>()
  const collections: Keyed<MemberId>[] = [learned]
  const viewOf = (id: MemberId): MemberView | undefined => memberWithId(membership, id)
  const sparse = createSparseLinks({ world, links, fullMeshServers })

  const peerOf = (id: MemberId, addresses: readonly Address[], publishedInstance?: Uint8Array): Peer => {
    const [address, ...alternatives] = addresses
    // The published instance id wins: the pinned one may be from a first contact after the peer had lost its disk.
    return { id, address, alternatives, instance: publishedInstance ?? identity().peers.get(id) }
  }

  /** A replacement may reuse a leaving member's name and address, which then refer to the replacement. */
  const memberAsPeer = ({ id, name, peerUrls, instance, leaves }: MemberView): Peer => {
    const addresses = addressesOf(context, id, name, peerUrls, learned.get(id))
    if (!leaves) return peerOf(id, addresses, instance)
    const reusedAddresses = new Set(
      membership.members.flatMap((member) =>
        member.leaves ? [] : addressesOf(context, member.id, member.name, member.peerUrls),
      ),
    )
    return peerOf(
      id,
      addresses.filter((address) => !reusedAddresses.has(address)),
      instance,
    )
  }

  /** Bootstrap members that are neither in the applied membership nor removed. */
  const pendingBootstrapMembers = (): readonly InitialMember[] =>
    // A membership that contains this server supersedes the bootstrap list.
    viewOf(self) === undefined
      ? identity().bootstrap.filter(({ id }) => id !== self && !viewOf(id) && !membership.removed.has(id))
      : []

  /** With sparse links this takes time in the number of links, not of members. */
  const computePeers = (): void => {
    for (const id of guests) if (viewOf(id) !== undefined) sparse.admit(id)
    guests = guests.filter((id) => viewOf(id) === undefined && !membership.removed.has(id))
    const views = sparse.isSparse() ? sparse.linked().flatMap((id) => viewOf(id) ?? []) : membership.members
    const memberPeers = [
      ...views
        .filter(({ id }) => id !== self)
        .map((view) => (sparse.isOptional(view.id) ? peerOf(view.id, [], view.instance) : memberAsPeer(view))),
      ...pendingBootstrapMembers().map(({ id, name }) =>
        peerOf(id, addressesOf(context, id, name, [], learned.get(id))),
      ),
    ]
    const guestPeers = guests
      .filter((id) => memberPeers.every((peer) => peer.id !== id))
      .map((id) => peerOf(id, addressesOf(context, id, '', [], learned.get(id))))
    const removedPeers = linked.filter(({ id }) => membership.removed.has(id) && viewOf(id) === undefined)
    linked = [...memberPeers, ...guestPeers]
    peerIds = linked.map(({ id }) => id)
    if (removedPeers.length > 0) keepLingering(removedPeers)
  }

  const keepLingering = (removedPeers: readonly Peer[]): void => {
    lingering = [...lingering, ...removedPeers]
    lingerTimer ??= world.clock.setTimer(REMOVED_LINGER_MS, () => {
      lingerTimer = undefined
      lingering = []
      setPeers()
    })
  }

  const setPeers = (): void => {
    computePeers()
    links.setPeers([...linked, ...lingering], membership.removed)
  }

  return {
    changed(next) {
      if (next.removed !== membership.removed)
        for (const collection of collections) deleteWhere(collection, (id) => next.removed.has(id))
      membership = next
      otherHomeServers = homeServersIn(next).filter((id) => id !== self)
      sparse.changed(next.members.length, homeServersIn(next), viewOf(self), peerIds)
      setPeers()
    },
    get peers() {
      return peerIds
    },
    get known() {
      return sparse.isSparse() ? membership.members.flatMap(({ id }) => (id === self ? [] : [id])) : peerIds
    },
    isSparse: sparse.isSparse,
    isOptional: sparse.isOptional,
    noteFed: sparse.noteFed,
    setNeeded(needed) {
      if (sparse.setNeeded(needed)) setPeers()
    },
    homeServers: () => otherHomeServers,
    hasDataServers: () => homeServersIn(membership).length < membership.members.length,
    viewOf,
    roleOf: (id) => viewOf(id)?.role,
    get names() {
      return new Map([...identity().bootstrap, ...membership.members].map(({ id, name }) => [id, name]))
    },
    // Falls back to the bootstrap list, because the leader may be known before any membership is applied locally.
    nameOf: (id) =>
      viewOf(id)?.name ??
      identity().bootstrap.find((bootstrapEntries) => bootstrapEntries.id === id)?.name ??
      id.toString(16),
    addressOf(id) {
      const view = sparse.isSparse() && id !== self ? viewOf(id) : undefined
      return (view === undefined ? linked.find((peer) => peer.id === id) : memberAsPeer(view))?.address
    },
    lastAddressOf: (id) => learned.get(id) ?? viewOf(id)?.peerUrls.map(addressOfUrl)[0],
    learnAddresses(servers, from) {
      // A connected peer has reported its own address.
      for (const { server, address } of servers)
        if (server === from || !links.isUp(server, 'control')) learned.set(server, address)
      setPeers()
    },
    get own() {
      return viewOf(self)
    },
    list: () => memberList(context, membership),
    mayBeAt: (address, id) => id === undefined || mayBeAt(context, address, id, viewOf(memberId(id))),
    knows: (id) => membership.removed.has(id) || viewOf(id) !== undefined,
    isRemoved: (id) => membership.removed.has(id),
    perMember(collection) {
      collections.push(collection)
      return collection
    },
    admitGuest(id) {
      if (membership.removed.has(id) || id === self) return false
      if (viewOf(id) !== undefined) sparse.admit(id)
      else guests = [...guests.filter((guest) => guest !== id), id].slice(-MAX_GUESTS)
      setPeers()
      return true
    },
    setPeers,
    close: () => lingerTimer?.cancel(),
  }
}

function mayBeAt({ identity }: DirectoryContext, address: Address, id: bigint, view: MemberView | undefined): boolean {
  const bootstrapEntries = identity().bootstrap.filter((member) => member.id === id)
  // Accept any address for an unknown member: it may have joined after the last membership change applied locally.
  if (view === undefined && bootstrapEntries.length === 0) return true
  const urls = view?.peerUrls ?? []
  return (
    urls.some((url) => addressOfUrl(url) === address) || bootstrapEntries.some((member) => member.address === address)
  )
}

/** Fallback addresses of a member, from the startup options and the bootstrap list. */
const fallbackAddresses = (
  { configuredMembers, identity }: DirectoryContext,
  id: MemberId,
  name: string,
): readonly Address[] => [
  ...configuredMembers.filter((member) => member.name === name).map(({ address }) => address),
  ...identity()
    .bootstrap.filter((member) => member.id === id)
    .map(({ address }) => address),
]

function addressesOf(
  context: DirectoryContext,
  id: MemberId,
  name: string,
  urls: readonly string[],
  learned?: Address,
): readonly Address[] {
  const override = context.overrides[name]
  if (override !== undefined) return [override]
  const known = [...urls.map(addressOfUrl), ...fallbackAddresses(context, id, name)]
  // Second, because each stale address before it may cost a timeout.
  return learned === undefined ? known : known.toSpliced(1, 0, learned)
}

function memberList(context: DirectoryContext, membership: Membership): readonly Member[] {
  const { self, scheme, hasPeerPort = false, identity } = context
  const url = (address: Address): string => `${scheme}://${address}`
  const staying = membership.members.filter(({ role }) => role !== 'leaving')
  if (staying.length === 0) {
    return identity().bootstrap.map(({ id, name, address }) => ({
      id,
      name,
      peerUrls: [url(address)],
      clientUrls: hasPeerPort ? [] : [url(address)],
      isLearner: false,
      // A server that joined is listed as a future voter even before its membership entry is applied locally.
      joining: id === self && identity().joined,
    }))
  }
  return staying.map((view) => {
    const message = memberMessage(view)
    // Bootstrap members have no address in the membership until they publish one.
    const [address] = message.peerUrls.length === 0 ? fallbackAddresses(context, view.id, view.name) : []
    if (address === undefined) return message
    const urls = [url(address)]
    return Object.assign({}, message, { peerUrls: urls, clientUrls: hasPeerPort ? [] : urls })
  })
}

/** A warning if the member list in the startup options differs from the replicated membership. */
export function memberListMismatch(
  configuredMembers: readonly BootstrapMember[],
  { members }: Membership,
): string | undefined {
  if (configuredMembers.length === 0 || members.length === 0) return undefined
  const staying = members.filter(({ leaves }) => !leaves)
  const differences = [
    ...configuredMembers.flatMap(({ name, address }) => {
      const member = staying.find((member) => member.name === name)
      if (member === undefined) return [`${name} is not a member`]
      const addresses = member.peerUrls.map(addressOfUrl)
      return addresses.length === 0 || addresses.includes(address) ? [] : [`${name} is at ${addresses.join(', ')}`]
    }),
    // Data servers are never in the list of founders.
    ...staying.flatMap(({ name, id, role }) =>
      role === 'data' || configuredMembers.some((configured) => configured.name === name)
        ? []
        : [`${name === '' ? id.toString(16) : name} is a member too`],
    ),
  ]
  if (differences.length === 0) return undefined
  const warning = `the configured list of servers is used only at the first start, and differs from the current membership: ${differences.join('; ')}`
  const others = staying
    .filter(({ name }) => name !== configuredMembers[0]?.name)
    .flatMap(({ peerUrls }) => peerUrls.slice(0, 1))
  if (configuredMembers.length > 1 || others.length === 0) return warning
  return `${warning}. From now on start it with --join ${others.map(addressOfUrl).join()} instead: should it lose its disk, it would bootstrap a second cluster with this list`
}

/** If peers rejected this server because it lost its disk, returns an error with recovery commands. */
export function explainLostDisk(reason: Failure, name: string, address: Address): Failure | undefined {
  if (reason.code !== 'wrong-instance' || reason.details?.['isOneSided'] !== true) return undefined
  return {
    ...failure(
      'wrong-instance',
      `${name} has lost its disk: the other members know another instance of it, and accept nothing from this one`,
    ),
    hint: `Start it on its old directory where that still exists. Else stop it, and ${replaceMemberHint(name, address)} That needs a quorum of servers that kept their disks: see skein doctor.`,
  }
}
