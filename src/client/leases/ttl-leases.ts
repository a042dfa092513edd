/**
 * Shared leases for keys with a TTL. Keys put within a tenth of the TTL share one lease, so such a put costs about as
 * much as a plain one. A key outlives its TTL by up to a tenth plus one second.
 */
import { refuse, SkeinError } from '../../platform/base/index.ts'
import type { Lease, LeaseCalls } from '../lease-types.ts'
import { checkTypes } from '../rpc/index.ts'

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
   */
  readonly keepTtl?: boolean
}

export interface TtlLeases {
  /** Resolves with a lease that lasts for at least this many seconds from now. */
  leaseFor(ttlSeconds: number): Promise<Lease>
  /** Calls `put` with a lease, and retries once with a new lease on `lease-not-found`. */
  withLease<T>(ttlSeconds: number, put: (lease: Lease) => Promise<T>): Promise<T>
  /** Like `withLease`, with one lease for each of several TTLs. */
  withLeases<T>(ttls: readonly number[], put: (byTtl: ReadonlyMap<number, Lease>) => Promise<T>): Promise<T>
}

const MAX_DISTINCT_TTLS = 100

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

export function createTtlLeases(grantLease: LeaseCalls['grantLease']): TtlLeases {
  const leases = new Map<number, Promise<Lease>>()
  const coversTtl = (lease: Lease, ttlSeconds: number): boolean => lease.remainingMs() >= ttlSeconds * 1_000

  const grant = (ttlSeconds: number): Promise<Lease> => {
    const granting = grantLease(leaseSecondsFor(ttlSeconds), { keepAlive: false })
    if (leases.size >= MAX_DISTINCT_TTLS) leases.clear()
    leases.set(ttlSeconds, granting)
    granting.catch(() => leases.delete(ttlSeconds))
    return granting
  }
  const leaseFor = async (ttlSeconds: number): Promise<Lease> => {
    checkTtl(ttlSeconds)
    const cached = await (leases.get(ttlSeconds) ?? grant(ttlSeconds))
    // Use the shared lease if it has enough time left. If not, a concurrent call may already have granted a new one.
    if (coversTtl(cached, ttlSeconds)) return cached
    const latest = await leases.get(ttlSeconds)
    return latest !== undefined && coversTtl(latest, ttlSeconds) ? latest : grant(ttlSeconds)
  }
  const withLeases: TtlLeases['withLeases'] = async (ttls, put) => {
    const obtain = async (): Promise<ReadonlyMap<number, Lease>> =>
      new Map(await Promise.all(ttls.map(async (ttlSeconds) => [ttlSeconds, await leaseFor(ttlSeconds)] as const)))
    const byTtl = await obtain()
    try {
      return await put(byTtl)
    } catch (error) {
      if (!(error instanceof SkeinError) || error.code !== 'lease-not-found') throw error
      for (const ttlSeconds of ttls) leases.delete(ttlSeconds)
      return put(await obtain())
    }
  }
  return {
    leaseFor,
    withLeases,
    withLease: (ttlSeconds, put) => withLeases([ttlSeconds], (byTtl) => put(byTtl.get(ttlSeconds) as Lease)),
  }
}
