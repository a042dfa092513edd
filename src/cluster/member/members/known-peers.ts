/** Keeps the peers in the identity file in step with the membership. */
import { equalBytes, type MemberId } from '../../../platform/base/index.ts'
import { MAX_SERVERS, memberWithId, type Membership } from '../../../replication/replica/index.ts'
import type { IdentityStore } from './identity-store.ts'

/**
 * Forgets removed members, which are rejected whatever their instance id. A peer that the membership does not know may
 * be a newer member, so only the oldest of those are dropped, and only beyond the size of the largest cluster.
 */
export function forgetFormerPeers(identity: Pick<IdentityStore, 'current' | 'change'>, membership: Membership): void {
  const pruned = <Value>(peers: ReadonlyMap<MemberId, Value>): ReadonlyMap<MemberId, Value> => {
    const others = Array.from(peers.keys()).filter((id) => memberWithId(membership, id) === undefined)
    const unknown = others.filter((id) => !membership.removed.has(id))
    const former = new Set(others)
    for (const id of unknown.slice(-MAX_SERVERS)) former.delete(id)
    return former.size === 0 ? peers : new Map(Array.from(peers).filter(([id]) => !former.has(id)))
  }
  const before = identity.current
  const [peers, peerLevels] = [pruned(before.peers), pruned(before.peerLevels)]
  // A failed save is logged, and the next one has the same effect.
  if (peers !== before.peers || peerLevels !== before.peerLevels)
    identity.change({ peers, peerLevels }, () => undefined)
}

/**
 * Pins the instance ids that members have published, because a restarted server answers peers before it has applied its
 * log. Data servers are many and have no vote in the home group, so only wrong pins of theirs are corrected.
 */
export function pinPublishedInstances(
  identity: Pick<IdentityStore, 'current' | 'change'>,
  { members }: Membership,
): void {
  const { peers, member: self } = identity.current
  const changes: [MemberId, Uint8Array][] = []
  for (const { id, instance, role } of members) {
    if (id === self || instance === undefined) continue
    const pinned = peers.get(id)
    const needsPin = pinned === undefined ? role !== 'data' : !equalBytes(pinned, instance)
    if (needsPin) changes.push([id, instance])
  }
  if (changes.length > 0) identity.change({ peers: new Map([...peers, ...changes]) }, () => undefined)
}
