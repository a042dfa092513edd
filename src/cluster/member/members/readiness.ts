/**
 * Server readiness. A rolling update proceeds once this server is ready, so it must be a caught-up voter, not just know
 * a leader.
 *
 * A server can fall behind again (full disk, partition), so each probe starts a new check. Probes return the previous
 * result at once, so a change shows on the second probe.
 *
 * No server is ready while the cluster mirrors an etcd for a migration, because it then rejects all clients.
 */
import type { World } from '../../../platform/world/index.ts'
import type { Metadata } from '../metadata/metadata.ts'
import type { Settings } from '../options.ts'

/**
 * How long a readiness check stays valid, in election timeouts (which scale with network latency). If a check takes
 * longer, the server counts as lagging.
 */
const VALID_TIMEOUTS = 2

const JOINING = 'joining: it has no vote yet'
export const OWNER_LEASE_EXPIRED = 'the target of its backup has not confirmed that no other server has taken over'

/** The conditions of readiness: being a voter, and having applied all committed entries. */
export type ReadyCondition = 'vote' | 'data'

export interface Readiness {
  /** The reason the server is not ready, or undefined. `part` restricts the check to one condition. */
  problem(condition?: ReadyCondition): string | undefined
  /** Rechecks readiness. Call it after a leader change. */
  recheck(): void
}

/** Creates the readiness check. `isJoining` tells whether this server is a learner awaiting promotion. */
export function createReadiness(
  world: World,
  { requestTimeoutMs, electionTimeoutMs }: Pick<Settings, 'requestTimeoutMs' | 'electionTimeoutMs'>,
  isJoining: () => boolean,
  replica: Pick<Metadata, 'status' | 'linearizable' | 'refusalOfClients' | 'clusterRestore'>,
): Readiness {
  const validMs = VALID_TIMEOUTS * electionTimeoutMs
  /** Start time of the readiness check (a linearizable read) that is in flight, if any. */
  let checkStartMs: number | undefined
  /** Start time of the last successful readiness check. Undefined until the server has caught up. */
  let caughtUpMs: number | undefined
  const recheck = (): void => {
    const nowMs = world.clock.monotonicMs()
    // Without a leader, the server cannot tell how far behind it is.
    if (replica.status().leader === undefined) caughtUpMs = undefined
    else if (checkStartMs === undefined && (caughtUpMs === undefined || nowMs - caughtUpMs > validMs)) startCheck(nowMs)
  }
  const startCheck = (nowMs: number): void => {
    checkStartMs = nowMs
    // A linearizable read completes once the commit index at its start is applied locally.
    replica.linearizable(nowMs + requestTimeoutMs, ({ ok }) => {
      checkStartMs = undefined
      caughtUpMs = ok ? nowMs : undefined
    })
  }
  const isCheckOverdue = (): boolean => checkStartMs !== undefined && world.clock.monotonicMs() - checkStartMs > validMs
  recheck()
  return {
    recheck,
    problem(condition) {
      if (condition === 'vote') return isJoining() ? JOINING : undefined
      if (replica.status().leader === undefined) return 'no leader'
      if (condition === undefined && isJoining()) return JOINING
      const refusal = replica.refusalOfClients()
      // Stay ready during a restore of the cluster: a load balancer would otherwise cut off the command that runs it.
      if (refusal !== undefined && replica.clusterRestore() === undefined) return refusal.message
      recheck()
      return caughtUpMs === undefined || isCheckOverdue() ? 'catching up' : undefined
    },
  }
}
