/**
 * Sticky routing for available spaces. Replication is asynchronous, so a client that switched replicas would miss its
 * own writes, and its deletions and overwrites would not cover them.
 *
 * The server that responded last is preferred, even if slow, while it is healthy and has a replica.
 */
import type { World } from '../../platform/world/index.ts'
import type { Balancer } from './balancer.ts'
import type { DirectServer } from './direct-connections.ts'
import type { ReplicaRouting } from './replica-routing.ts'

/** A routing policy for a call's first attempt. */
export interface FirstServer {
  /**
   * Returns the index of the server to try first, or undefined for no preference. `trustsClocks` marks a lease read.
   */
  first(writes: boolean, trustsClocks?: boolean): number | undefined
  /** A connection that bypasses the endpoints. If there is one, it is tried instead of `first`. */
  direct?(writes: boolean, trustsClocks?: boolean): DirectServer | undefined
  /** Records that this server answered a call that had no other responsive attempt in flight. */
  onResponse?(serverIndex: number): void
}

export function createStickyRouting(
  world: Pick<World, 'random'>,
  balancer: Balancer,
  replicas: ReplicaRouting,
): FirstServer {
  let last: number | undefined

  return {
    first() {
      const { holders, others } = replicas.refresh()
      // Call `balancer.pick` even when the server is sticky, because it also triggers health probes of ejected servers.
      const picked = balancer.pick(new Set())
      const { healthy } = balancer
      const available = holders.filter((serverIndex) => healthy[serverIndex] === true)
      // Do not stick to a server that has no replica of the space: it may forward each call to a different replica.
      const isGood = last !== undefined && healthy[last] === true && (available.length === 0 || !others.includes(last))
      if (isGood) return last
      // Pick the new sticky server uniformly at random, to spread clients: each sends all its calls to one server.
      const from =
        available.length > 0 ? available : healthy.flatMap((isHealthy, serverIndex) => (isHealthy ? [serverIndex] : []))
      last = from[Math.floor(world.random.fraction() * from.length)] ?? picked
      return last
    },
    onResponse: (serverIndex) => void (last = serverIndex),
  }
}
