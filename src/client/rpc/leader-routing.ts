/**
 * Routes writes and lease reads in the `default` space to its leader. Forwarding would add latency and shrink the
 * leader's batches. Other reads and streams go to any server, as all have a replica.
 *
 * Writes are load-balanced instead if servers do not report the leader (etcd), or if they are not
 * deduplicated: those cannot be retried, so losing the leader would leave all their outcomes unknown.
 */
import { SPACE_METADATA } from '../../protocol/wire/index.ts'
import type { World } from '../../platform/world/index.ts'
import { createRoles, type RolesDependencies } from './server-roles.ts'
import type { FirstServer } from './sticky-routing.ts'

/** Re-discover the leader only after this many writes, so that rare writers do not probe more than they write. */
const REFRESH_AFTER_WRITES = 50

export function createLeaderRouting(
  world: World,
  { connections, balancer, metadata, resendWrites }: RolesDependencies & { readonly resendWrites: boolean },
): FirstServer {
  // Servers report leadership only if the request names the space.
  const roles = createRoles(world, {
    connections,
    balancer,
    metadata: new Map([...metadata, [SPACE_METADATA, 'default']]),
  })
  let writes = REFRESH_AFTER_WRITES

  return {
    first(isWrite, trustsClocks = false) {
      if (!trustsClocks && !(isWrite && resendWrites)) return undefined
      if (writes++ >= REFRESH_AFTER_WRITES && roles.refresh()) writes = 0
      const leader = roles.known.indexOf('leads')
      return leader >= 0 && balancer.isAvailable(leader) ? leader : undefined
    },
  }
}
