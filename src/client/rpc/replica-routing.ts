/**
 * Replica-aware routing for a space. A server without a replica must forward calls, which costs CPU time twice, so
 * first attempts and streams go to a replica or the leader. Stale information costs an extra hop, never an error.
 */
import type { World } from '../../platform/world/index.ts'
import type { Roles, RolesDependencies } from './server-roles.ts'

export interface ReplicaRouting {
  /** Returns the index of the server to try first, or undefined for no preference. */
  first(writes: boolean, trustsClocks?: boolean): number | undefined
  /** Returns the indexes of the servers known to have a replica, and of those known not to. */
  refresh(): { readonly holders: readonly number[]; readonly others: readonly number[] }
}

export type ReplicaRoutingDependencies = Pick<RolesDependencies, 'connections' | 'balancer'> & {
  readonly roles: Roles
  readonly resendWrites: boolean
}

export function createReplicaRouting(world: World, dependencies: ReplicaRoutingDependencies): ReplicaRouting {
  const { connections, balancer, roles, resendWrites } = dependencies

  const refresh: ReplicaRouting['refresh'] = () => {
    roles.refresh()
    const known = roles.known.flatMap((role, serverIndex) => (role === undefined ? [] : [serverIndex]))
    return {
      holders: known.filter((serverIndex) => roles.known[serverIndex] !== 'none'),
      others: known.filter((serverIndex) => roles.known[serverIndex] === 'none'),
    }
  }

  return {
    refresh,
    first(writes, trustsClocks = false) {
      const available = refresh().holders.filter((serverIndex) => balancer.isAvailable(serverIndex))
      // Spread writes that are not deduplicated over all replicas: they cannot be retried, so losing the leader would
      // leave all their outcomes unknown.
      const leader =
        writes && !resendWrites ? undefined : available.find((serverIndex) => roles.known[serverIndex] === 'leads')
      if (available.length < 2 || ((writes || trustsClocks) && leader !== undefined)) return leader ?? available[0]
      // For reads, let the balancer choose between the leader and a random follower, in case the leader is busy.
      const others = available.filter((serverIndex) => serverIndex !== leader)
      const other = others[Math.floor(world.random.fraction() * others.length)]
      const picked = leader === undefined ? available : [leader, other]
      return balancer.pick(
        new Set(
          connections.map((_, serverIndex) => serverIndex).filter((serverIndex) => !picked.includes(serverIndex)),
        ),
      )
    },
  }
}
