/**
 * Sparse links. In a large cluster a server dials only what it needs, so that a data server's idle traffic does not grow
 * with the cluster. Home servers need each other, and `spaces/partners.ts` names the rest.
 *
 * A server accepts any other member as a visitor, whose catalogue may be newer: a replica is created only after a
 * linearizable read, so of two replicas the newer one always knows the other. The side that stops needing a link closes
 * it.
 */
import type { MemberId } from '../../../platform/base/index.ts'
import type { World } from '../../../platform/world/index.ts'
import type { MemberView } from '../../../replication/replica/index.ts'
import type { Links } from '../../../replication/transport/index.ts'

/** Up to this many members, every server links to every other. */
const FULL_MESH_SERVERS = 16
/** How long a link outlasts its need, so that the last messages of a replica move arrive. */
const LINGER_MS = 10_000
/** How long a visitor without a connection is remembered. It may be in the middle of its handshake. */
const VISITOR_LINGER_MS = 60_000

export interface SparseLinks {
  /** Whether this is a large cluster with data servers. */
  readonly isSparse: () => boolean
  /** Whether this server does not dial the member, so that a missing link says nothing about it. */
  readonly isOptional: (id: MemberId) => boolean
  /** Notes that this server feeds the data server, whose link it must therefore not close. */
  readonly noteFed: (id: MemberId) => void
  /** Takes a new membership. `peers` are the servers that were linked under the previous one. */
  changed(
    memberCount: number,
    homes: readonly MemberId[],
    own: MemberView | undefined,
    peers: readonly MemberId[],
  ): void
  /** The servers to dial, and the visitors. */
  linked(): readonly MemberId[]
  admit(visitor: MemberId): void
  /** Returns whether the links must change. */
  setNeeded(ids: Iterable<MemberId>): boolean
}

type SparseLinksContext = {
  readonly world: Pick<World, 'clock'>
  readonly links: Pick<Links, 'isUp'>
  readonly fullMeshServers: number | undefined
}

export function createSparseLinks(context: SparseLinksContext): SparseLinks {
  const { world, links, fullMeshServers = FULL_MESH_SERVERS } = context
  const nowMs = (): number => world.clock.monotonicMs()
  let isSparse = false
  /** On a home server, all home servers. */
  let homeServers: readonly MemberId[] = []
  /** When each server was last needed or fed, and each visitor last connected. */
  const needed = new Map<MemberId, number>()
  const fed = new Map<MemberId, number>()
  const visitors = new Map<MemberId, number>()

  const expire = (timestamps: Map<MemberId, number>, lingerMs: number): boolean => {
    const [before, oldestMs] = [timestamps.size, nowMs() - lingerMs]
    for (const [id, atMs] of timestamps) if (atMs < oldestMs) timestamps.delete(id)
    return timestamps.size < before
  }

  return {
    isSparse: () => isSparse,
    isOptional: (id) => isSparse && !needed.has(id) && !homeServers.includes(id),
    noteFed: (id) => void fed.set(id, nowMs()),
    changed(memberCount, homes, own, peers) {
      const wasSparse = isSparse
      isSparse = memberCount > fullMeshServers && homes.length < memberCount
      homeServers = own?.role === 'data' ? [] : homes
      // Which of the open links are needed is not known yet.
      if (isSparse && !wasSparse) for (const id of peers) if (links.isUp(id, 'control')) needed.set(id, nowMs())
    },
    linked: () => [...new Set([...homeServers, ...needed.keys(), ...fed.keys(), ...visitors.keys()])],
    admit: (visitor) => void visitors.set(visitor, nowMs()),
    setNeeded(ids) {
      const before = needed.size
      for (const id of ids) {
        needed.set(id, nowMs())
        // Two servers that took each other for visitors would never close their link.
        visitors.delete(id)
      }
      const hasGrown = needed.size > before
      for (const id of visitors.keys()) if (links.isUp(id, 'control')) visitors.set(id, nowMs())
      const expired = [expire(needed, LINGER_MS), expire(fed, LINGER_MS), expire(visitors, VISITOR_LINGER_MS)]
      return isSparse && (hasGrown || expired.includes(true))
    },
  }
}
