/**
 * Sends unary calls straight to the leader of a space or shard if an endpoint would forward them to it. Only the extra
 * hop disappears, and a few endpoints can serve a large cluster. Retries and streams use the endpoints.
 */
import type { Address, World } from '../../platform/world/index.ts'
import type { DialledConnection, ServerConnection } from './connection.ts'
import type { Credentials } from './credentials.ts'
import { createDirectConnections, type DirectServer, type Handshake } from './direct-connections.ts'
import { describe, type Roles, type RolesDependencies } from './server-roles.ts'
import type { FirstServer } from './sticky-routing.ts'

/** One Raft group, as seen through the endpoints. */
type RoutedGroup = Pick<RolesDependencies, 'connections' | 'balancer'> & {
  readonly roles: Roles
  readonly resendWrites: boolean
  /** Addresses a shared connection's calls to this group. */
  readonly address?: (shared: ServerConnection) => ServerConnection
}

export interface DirectRouting {
  /** Adds direct connections to a group's routing policy among the endpoints. */
  over(endpoints: FirstServer | undefined, group: RoutedGroup): FirstServer
  close(): void
}

/** A short-lived program would spend more on connecting than it saves. */
const DIAL_AFTER_CALLS = 50
const HANDSHAKE_TIMEOUT_MS = 2_000

export function createDirectRouting(
  world: World,
  credentials: Pick<Credentials, 'metadata'>,
  connect: (address: Address) => DialledConnection,
): DirectRouting | undefined {
  const pool = createDirectConnections(world, connect)
  let calls = 0

  return {
    over(endpoints, { connections, balancer, roles, resendWrites, address = (shared) => shared }) {
      let last: { readonly shared: DirectServer; readonly addressed: DirectServer } | undefined
      const handshake: Handshake = (done) => {
        // A follower would describe itself instead of forwarding the call.
        const followers = new Set(roles.known.flatMap((role, serverIndex) => (role === 'follows' ? [serverIndex] : [])))
        const endpoint = connections[balancer.pick(followers) ?? 0]
        if (endpoint === undefined || credentials.metadata === undefined) return done(undefined)
        return describe(endpoint, credentials.metadata, world.clock.monotonicMs() + HANDSHAKE_TIMEOUT_MS, done)
      }
      return {
        first: (writes, trustsClocks) => endpoints?.first(writes, trustsClocks),
        direct(writes, trustsClocks = false) {
          if (calls++ < DIAL_AFTER_CALLS) return undefined
          roles.refresh()
          const { known } = roles
          // Only an endpoint without a replica can introduce the leader.
          if (!known.includes('none') || known.includes('leads')) return undefined
          const needsLeader = writes ? resendWrites : trustsClocks
          if (!needsLeader && known.includes('follows')) return undefined
          const leader = roles.leader()
          const shared = leader === undefined ? undefined : pool.to(leader, handshake)
          if (shared === undefined) return undefined
          if (last?.shared !== shared)
            last = { shared, addressed: { ...shared, connection: address(shared.connection) } }
          return last.addressed
        },
      }
    },
    close: pool.close,
  }
}
