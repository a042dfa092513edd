/**
 * Shared leases for keys with a TTL. Keys that expire at about the same time share one lease, so such a put costs about
 * as much as a plain one. A key outlives its TTL by up to a tenth plus one second.
 */
import { refuse, SkeinError } from '../../platform/base/index.ts'
import type { Lease, LeaseCalls } from '../base/lease-types.ts'
import { checkTypes, CLAIMED } from '../rpc/index.ts'

/** When a written key expires. Without these options, a write removes the key's TTL. */
export type TtlOptions = {
  /**
   * The key expires this many seconds after the put, or up to 10% plus one second later. A restart or failover can delay
   * that, and no lease is shorter than the servers' minimum (two seconds by default). `touch` extends it.
   */
  readonly ttlSeconds?: number
  /**
   * An existing key keeps its TTL or lease, like Redis's `KEEPTTL`; `ttlSeconds` and `lease` then apply only if the key
   * is created. Except in `update`, the value counts twice towards the request's size limit.
   * `update`, and a transaction function that has read the key, keep it by default unless they name another.
   */
  readonly keepTtl?: boolean
}

/** Waits for the leases of one call. It may call `obtain` again. */
export type GrantWait = <T>(obtain: () => Promise<T>) => Promise<T>

export interface TtlLeases {
  /** Resolves with a lease that lasts for at least this many seconds from now. */
  leaseFor(ttlSeconds: number): Promise<Lease>
  /** Calls `put` with a lease, and retries once with a new lease on `lease-not-found`. */
  withLease<T>(ttlSeconds: number, put: (lease: Lease) => Promise<T>, wait?: GrantWait): Promise<T>
  /** Like `withLease`, with one lease for each of several TTLs. */
  withLeases<T>(
    ttls: readonly number[],
    put: (byTtl: ReadonlyMap<number, Lease>) => Promise<T>,
    wait?: GrantWait,
  ): Promise<T>
}

/** Leases have 32 lengths for each power of two, and so fewer than 900 in all. Rounding takes at most 3 % off. */
const SIGNIFICANT_BITS = 6

/** Throws `invalid-request` unless a key can have this TTL. */
export function checkTtl(ttlSeconds: number): void {
  checkTypes({ ttlSeconds })
  if (ttlSeconds > 0 && ttlSeconds < 1e9) return
  const message = `ttlSeconds must be above 0 and below 1,000,000,000, not ${String(ttlSeconds)}`
  refuse('invalid-request', message)
}

/** The longest lease, in whole seconds, that outlasts a TTL by no more than a tenth plus one second. */
export function leaseSecondsFor(ttlSeconds: number): number {
  return Math.floor(ttlSeconds + ttlSeconds / 10) + 1
}

/** Rounds down, so that TTLs that are computed from a deadline or with jitter share their leases. */
function roundedLeaseSeconds(ttlSeconds: number): number {
  const longest = leaseSecondsFor(ttlSeconds)
  const step = 2 ** Math.max(0, 32 - Math.clz32(longest) - SIGNIFICANT_BITS)
  return longest - (longest % step)
}

export function createTtlLeases(grantLease: LeaseCalls['grantLease']): TtlLeases {
  /** The newest lease of each length. */
  const leases = new Map<number, Promise<Lease>>()
  const coversTtl = (lease: Lease, ttlSeconds: number): boolean => lease.remainingMs() >= ttlSeconds * 1_000

  const grant = (leaseSeconds: number): Promise<Lease> => {
    // A job's result shares these with other keys. They are few, and a full store still rejects the other keys.
    const granting = grantLease(leaseSeconds, { keepAlive: false, ...CLAIMED })
    leases.set(leaseSeconds, granting)
    granting.catch(() => leases.delete(leaseSeconds))
    return granting
  }
  const leaseFor = async (ttlSeconds: number): Promise<Lease> => {
    checkTtl(ttlSeconds)
    const leaseSeconds = roundedLeaseSeconds(ttlSeconds)
    const cached = leases.get(leaseSeconds) ?? grant(leaseSeconds)
    const lease = await cached
    if (coversTtl(lease, ttlSeconds)) return lease
    // A grant that a concurrent call has begun since this call did is as good as its own.
    const latest = leases.get(leaseSeconds)
    return latest !== undefined && latest !== cached ? latest : grant(leaseSeconds)
  }
  const withLeases: TtlLeases['withLeases'] = async (ttls, put, wait = (obtain) => obtain()) => {
    const obtain = async (): Promise<ReadonlyMap<number, Lease>> =>
      new Map(await Promise.all(ttls.map(async (ttlSeconds) => [ttlSeconds, await leaseFor(ttlSeconds)] as const)))
    const byTtl = await wait(obtain)
    try {
      return await put(byTtl)
    } catch (error) {
      if (!(error instanceof SkeinError) || error.code !== 'lease-not-found') throw error
      for (const ttlSeconds of ttls) leases.delete(roundedLeaseSeconds(ttlSeconds))
      return put(await wait(obtain))
    }
  }
  return {
    leaseFor,
    withLeases,
    withLease: (ttlSeconds, put, wait) =>
      withLeases([ttlSeconds], (byTtl) => put(byTtl.get(ttlSeconds) as Lease), wait),
  }
}
