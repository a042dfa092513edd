/**
 * Outlier ejection for forwarded calls. With sparse links a server has no heartbeat from most others, so it learns
 * only from a call that one of them is unreachable. Without this, every later call would wait for that server too.
 */
import type { Address, Clock } from '../platform/world/index.ts'
import type { Pool } from './connection-pool.ts'

const PROBE_MS = 2_000
/** An ejection is forgotten if no call has wanted the server for this long: it may have left the cluster. */
const FORGET_MS = 60_000

export interface UnresponsiveServers {
  /** Records whether a server answered a call. */
  observe(server: Address, hasResponded: boolean): void
  /**
   * Moves ejected servers behind the others, and probes them. They stay ahead of servers that are known to be down,
   * because an ejection may be from a failure that ended long ago.
   */
  rank(servers: readonly Address[]): readonly Address[]
}

type Ejection = { wantedMs: number; probedMs: number }

export function trackUnresponsiveServers(
  clock: Clock,
  pool: Pick<Pool, 'borrow'>,
  isDown: (server: Address) => boolean,
): UnresponsiveServers {
  const ejected = new Map<Address, Ejection>()

  const probe = (server: Address, ejection: Ejection, nowMs: number): void => {
    ejection.wantedMs = nowMs
    if (nowMs - ejection.probedMs < PROBE_MS) return
    ejection.probedMs = nowMs
    const { connection, release } = pool.borrow(server)
    connection.resetHandshake()
    connection.ensureHandshake(nowMs + PROBE_MS, (identity) => {
      release()
      if (identity !== undefined) ejected.delete(server)
    })
  }

  return {
    observe(server, hasResponded) {
      if (hasResponded) ejected.delete(server)
      else if (!ejected.has(server))
        ejected.set(server, { wantedMs: clock.monotonicMs(), probedMs: Number.NEGATIVE_INFINITY })
    },
    rank(servers) {
      if (ejected.size === 0) return servers
      const nowMs = clock.monotonicMs()
      const rankOf = (server: Address): number => (isDown(server) ? 2 : 0) + (ejected.has(server) ? 1 : 0)
      const hasEjected = servers.some((one) => ejected.has(one))
      const ranked = hasEjected ? servers.toSorted((one, other) => rankOf(one) - rankOf(other)) : servers
      for (const [server, ejection] of ejected) {
        if (servers.includes(server)) probe(server, ejection, nowMs)
        else if (nowMs - ejection.wantedMs > FORGET_MS) ejected.delete(server)
      }
      return ranked
    },
  }
}
