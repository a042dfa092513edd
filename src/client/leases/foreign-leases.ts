/**
 * Caches the expiry of TTL leases granted by other clients. When instances of an application share login sessions,
 * `touch` can then skip the write if another instance's lease has enough time left.
 */
import type { Lease, LeaseCalls } from '../base/lease-types.ts'
import type { Clock } from '../../platform/world/index.ts'

export interface ForeignLeases {
  /**
   * Whether lease `id` has the same granted TTL as `own` and at least `ttlSeconds` left. A lease with another TTL may
   * belong to a process and be revoked when that exits.
   */
  coversTtl(id: bigint, own: Lease, ttlSeconds: number): Promise<boolean>
}

/** A lease's granted TTL and its expiry on the monotonic clock; undefined if unknown. */
type ForeignLeaseTimes = { readonly grantedSeconds: number; readonly endMs: number } | undefined

const MAX_CACHED = 1_000

export function createForeignLeases(
  { leaseTimeToLive }: Pick<LeaseCalls, 'leaseTimeToLive'>,
  clock: Pick<Clock, 'monotonicMs'>,
): ForeignLeases {
  const cache = new Map<bigint, Promise<ForeignLeaseTimes>>()

  const fetchTimes = async (id: bigint): Promise<ForeignLeaseTimes> => {
    const requestedMs = clock.monotonicMs()
    const times = await leaseTimeToLive(id)
    return times && { grantedSeconds: times.grantedSeconds, endMs: requestedMs + times.ttlSeconds * 1_000 }
  }
  const find = async (id: bigint): Promise<ForeignLeaseTimes> => {
    const before = cache.get(id)
    if (before !== undefined) return before
    if (cache.size >= MAX_CACHED) cache.clear()
    const pending = fetchTimes(id).catch(() => undefined)
    cache.set(id, pending)
    const found = await pending
    if (found === undefined) cache.delete(id)
    return found
  }
  return {
    async coversTtl(id, own, ttlSeconds) {
      const other = id === 0n ? undefined : await find(id)
      if (other?.grantedSeconds !== own.ttlSeconds) return false
      return other.endMs >= clock.monotonicMs() + ttlSeconds * 1_000
    },
  }
}
