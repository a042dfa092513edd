/**
 * A pool of the leases of released locks. Reusing one cuts a lock cycle from three writes to two.
 *
 * A lease serves one lock at a time. Callers pool a lease only if it has no keys and the application has never seen its
 * id.
 */
import type { Timer } from '../../platform/world/index.ts'
import type { Lease } from '../base/lease-types.ts'
import type { ClientEnvironment } from '../base/wait-scope.ts'

const IDLE_TIMEOUT_MS = 10_000
/** The maximum number of pooled leases. Further leases are revoked when their lock is released. */
const MAX_POOLED = 100
/** Leases with a longer TTL are not pooled: they would linger if the client exited before revoking them. */
const MAX_TTL_SECONDS = 60
/** A pooled lease with less than this fraction of its TTL left is not reused. */
const MIN_REMAINING_FRACTION = 0.5

export interface LeasePool {
  /** Removes and returns a pooled lease with this TTL, if any. */
  take(ttlSeconds: number): Lease | undefined
  /** Whether the pool would accept a lease with this TTL now. */
  wants(ttlSeconds: number): boolean
  keep(ttlSeconds: number, lease: Lease): void
}

type PooledLease = {
  readonly ttlSeconds: number
  readonly lease: Lease
  readonly timer: Timer
  readonly unsubscribe: () => void
}

export function createLeasePool(world: Pick<ClientEnvironment, 'clock' | 'signals' | 'whileStarted'>): LeasePool {
  const { clock, signals, whileStarted } = world
  const pool = new Set<PooledLease>()

  const remove = (pooled: PooledLease): void => {
    pool.delete(pooled)
    pooled.timer.cancel()
    pooled.unsubscribe()
  }
  const end = (lease: Lease): void => {
    lease.stopKeepAlive()
    // If the revocation fails, the lease simply expires.
    void lease.revoke().catch(() => undefined)
  }
  const mayPool = (): boolean => whileStarted === undefined || whileStarted() !== undefined
  const wants = (ttlSeconds: number): boolean => mayPool() && pool.size < MAX_POOLED && ttlSeconds <= MAX_TTL_SECONDS

  return {
    take(ttlSeconds) {
      for (const pooled of Array.from(pool)) {
        if (pooled.ttlSeconds !== ttlSeconds) continue
        remove(pooled)
        const { lease } = pooled
        if (lease.remainingMs() >= MIN_REMAINING_FRACTION * lease.ttlSeconds * 1_000) return lease
        end(lease)
      }
      return undefined
    },
    wants,
    keep(ttlSeconds, lease) {
      if (lease.signal.aborted) return
      if (!wants(ttlSeconds)) return end(lease)
      const evict = (): void => {
        remove(pooled)
        end(lease)
      }
      // Closing the client aborts the lease's signal. Cancel its idle timer then, so that the process can exit.
      const subscriptions = [signals.on(lease.signal, () => remove(pooled)), signals.on(whileStarted?.(), evict)]
      const pooled: PooledLease = {
        ttlSeconds,
        lease,
        timer: clock.setTimer(IDLE_TIMEOUT_MS, evict),
        unsubscribe: () => subscriptions.forEach((unsubscribe) => unsubscribe()),
      }
      pool.add(pooled)
    },
  }
}
