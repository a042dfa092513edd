/**
 * Caches the expiry of TTL leases granted by other clients. When instances of an application share login sessions,
 * `touch` can then skip the write if another instance's lease has enough time left.
 */
import type { Lease, LeaseCalls } from '../lease.ts'
import type { Clock } from '../../platform/world/index.ts'

export interface OthersLeases {
  /**
   * Whether lease `id` has the same granted TTL as `own` and at least `ttlSeconds` left. A lease with another TTL may
   * belong to a process and be revoked when that exits.
   */
  isAsGood(id: bigint, own: Lease, ttlSeconds: number): Promise<boolean>
}

/** A lease's granted TTL and its expiry on the monotonic clock; undefined if unknown. */
type TimesOfOther = { readonly grantedSeconds: number; readonly endMs: number } | undefined

/** Cache size, in leases. The cache is cleared when full. */
const MOST_KNOWN = 1_000

export function createOthersLeases(
  { leaseTimeToLive }: Pick<LeaseCalls, 'leaseTimeToLive'>,
  clock: Pick<Clock, 'monotonicMs'>,
): OthersLeases {
  const known = new Map<bigint, Promise<TimesOfOther>>()

  const ask = async (id: bigint): Promise<TimesOfOther> => {
    const askedMs = clock.monotonicMs()
    const times = await leaseTimeToLive(id)
    return times && { grantedSeconds: times.grantedSeconds, endMs: askedMs + times.ttlSeconds * 1_000 }
  }
  const find = async (id: bigint): Promise<TimesOfOther> => {
    const before = known.get(id)
    if (before !== undefined) return before
    if (known.size >= MOST_KNOWN) known.clear()
    const asking = ask(id).catch(() => undefined)
    known.set(id, asking)
    const found = await asking
    if (found === undefined) known.delete(id)
    return found
  }
  return {
    async isAsGood(id, own, ttlSeconds) {
      const other = id === 0n ? undefined : await find(id)
      if (other?.grantedSeconds !== own.ttlSeconds) return false
      return other.endMs >= clock.monotonicMs() + ttlSeconds * 1_000
    },
  }
}
