/**
 * Sparse links. In a large cluster, a data server dials only the home servers and its partners, with which it shares a
 * space, so its idle traffic does not grow with the cluster. Home servers link to all members.
 *
 * It accepts any other member as a visitor, whose catalogue may be newer: a replica is created only after a
 * linearizable read, so of two replicas the newer one always knows the other. The side that stops needing a link closes
 * it.
 */
import type { MemberId } from '../../../platform/base/index.ts'
import type { World } from '../../../platform/world/index.ts'
import type { MemberView } from '../../../replication/replica/index.ts'
import type { Links, Peer } from '../../../replication/transport/index.ts'

/** Up to this many members, every server links to every other. */
const FULL_MESH_SERVERS = 16
/** How long a former partner stays linked, so that the last messages of a replica move arrive. */
const PARTNER_LINGER_MS = 10_000
/** How long a visitor without a connection is remembered. It may be in the middle of its handshake. */
const VISITOR_LINGER_MS = 60_000

export interface SparseLinks {
  /** Whether this is a data server of a large cluster. */
  readonly isSparse: () => boolean
  /** Whether this server does not dial the member, so that a missing link says nothing about it. */
  readonly isOptional: (id: MemberId) => boolean
  /** Returns the peers to link to. Visitors lose their addresses, so they are not dialled. */
  select(all: readonly Peer[], members: ReadonlyMap<MemberId, MemberView>): readonly Peer[]
  admit(visitor: MemberId): void
  /** Returns whether `select` would now give another result. */
  setPartners(partners: ReadonlySet<MemberId>): boolean
}

type SparseLinksContext = {
  readonly world: Pick<World, 'clock'>
  readonly self: MemberId
  readonly links: Pick<Links, 'isUp'>
  readonly fullMeshServers: number | undefined
}

export function createSparseLinks(context: SparseLinksContext): SparseLinks {
  const { world, self, links, fullMeshServers = FULL_MESH_SERVERS } = context
  let members: ReadonlyMap<MemberId, MemberView> = new Map()
  /** When each partner was last needed, and each visitor last connected. */
  const partners = new Map<MemberId, number>()
  const visitors = new Map<MemberId, number>()

  const isSparse = (): boolean => members.size > fullMeshServers && members.get(self)?.role === 'data'
  const isOptional = (id: MemberId): boolean => isSparse() && members.get(id)?.role === 'data' && !partners.has(id)

  return {
    isSparse,
    isOptional,
    select(all, now) {
      members = now
      return all
        .filter(({ id }) => !isOptional(id) || visitors.has(id))
        .map((peer) => (isOptional(peer.id) ? { id: peer.id, instance: peer.instance, address: undefined } : peer))
    },
    admit: (visitor) => void visitors.set(visitor, world.clock.monotonicMs()),
    setPartners(needed) {
      const nowMs = world.clock.monotonicMs()
      let hasChanged = false
      for (const id of needed) {
        hasChanged ||= !partners.has(id)
        partners.set(id, nowMs)
      }
      for (const [id, neededMs] of partners) if (nowMs - neededMs > PARTNER_LINGER_MS) hasChanged = partners.delete(id)
      for (const [id, upMs] of visitors) {
        if (links.isUp(id, 'control')) visitors.set(id, nowMs)
        else if (nowMs - upMs > VISITOR_LINGER_MS) hasChanged = visitors.delete(id)
      }
      return hasChanged && isSparse()
    },
  }
}
