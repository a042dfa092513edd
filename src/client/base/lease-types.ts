/** The public types of leases. */
import type { CallOptions } from '../rpc/index.ts'

/** The options of `grantLease`. */
export type GrantOptions = CallOptions & {
  /** The lease id, a non-zero int64. Default: chosen by the server. Rejects with `lease-exists` if it is taken. */
  readonly id?: bigint
  /**
   * Whether the client renews the lease automatically (default: true). If false, it expires unless `renew` is called.
   */
  readonly keepAlive?: boolean
  /** @internal The name to store with the lease, instead of the client's. */
  readonly holder?: string
}

/** A lease's state on the servers. */
export type LeaseTimes = {
  /** The remaining TTL, in whole seconds. */
  readonly ttlSeconds: number
  /** The TTL that each renewal restores. */
  readonly grantedSeconds: number
  /** The keys attached to the lease, if requested with `keys: true`. */
  readonly keys: readonly Uint8Array[]
  /** The name of the client that obtained the lease. Undefined on etcd, or if it gave none. */
  readonly name: string | undefined
}

/**
 * A lease held by this client, kept alive every third of its TTL until it is revoked or lost.
 *
 * ```ts
 * const lease = await client.grantLease(15)
 * await client.put('workers/7', 'alive', { lease })
 * lease.signal.addEventListener('abort', () => stopWork())
 * ```
 */
export interface Lease {
  /** The lease's id, by which other clients can refer to it. */
  readonly id: bigint
  /** The granted TTL, which may exceed the requested one. */
  readonly ttlSeconds: number
  /**
   * Aborted with a `SkeinError` when the lease is gone, revoked or expired by this client's clock, or the client
   * closes. Stop dependent work at once: another client may have taken over.
   */
  readonly signal: AbortSignal
  /** The remaining validity by this client's clock, counted from when the last acknowledged renewal was sent. */
  remainingMs(): number
  /** Reads the lease's state from the servers; undefined if it is gone. */
  timeToLive(options?: CallOptions & { readonly keys?: boolean }): Promise<LeaseTimes | undefined>
  /** Renews the lease once and resolves with its TTL in seconds. Rejects if the lease is lost. */
  renew(options?: CallOptions): Promise<number>
  /** @internal Sends a due keep-alive although the event loop is blocked. Only for a holder whose writes are fenced. */
  renewIfBlocked?(): void
  /** Stops renewing the lease, which then expires. */
  stopKeepAlive(): void
  /** Revokes the lease, deleting its keys. Also resolves if it was already gone. */
  revoke(options?: CallOptions): Promise<void>
}

/** A lease, or its id. */
export type LeaseName = bigint | Pick<Lease, 'id'>

/** Returns the lease's id, or 0n for no lease. */
export function leaseId(lease: LeaseName | undefined): bigint {
  return typeof lease === 'object' ? lease.id : (lease ?? 0n)
}

/** The client's calls for leases, whose keys are deleted when they expire. */
export interface LeaseCalls {
  /**
   * Grants a lease. A TTL too short to outlast an election is raised. Rejects with `invalid-request` above
   * 9,000,000,000 seconds.
   *
   * ```ts
   * const lease = await client.grantLease(15)
   * ```
   */
  grantLease(ttlSeconds: number, options?: GrantOptions): Promise<Lease>
  /**
   * Keeps a lease alive that was granted elsewhere, for instance by an earlier process. Rejects with `lease-not-found`,
   * and with `invalid-request` if this client holds the lease already.
   */
  adoptLease(id: bigint, options?: CallOptions): Promise<Lease>
  /** Renews any lease once and resolves with its TTL in seconds. Rejects with `lease-not-found` or `timed-out`. */
  renewLease(id: bigint, options?: CallOptions): Promise<number>
  /** Revokes a lease, deleting its keys. Rejects with `lease-not-found`. */
  revokeLease(id: bigint, options?: CallOptions): Promise<void>
  /** Reads a lease's state; undefined if it does not exist. */
  leaseTimeToLive(
    id: bigint,
    options?: CallOptions & {
      readonly keys?: boolean
      /** @internal Also reports a lease that has expired, but that an etcd has not revoked yet. */
      readonly includeExpired?: boolean
    },
  ): Promise<LeaseTimes | undefined>
  /** Resolves with the ids of all leases of the cluster. */
  leases(options?: CallOptions): Promise<readonly bigint[]>
  /** Maps each lease id to the name of the client that obtained it (undefined on etcd, or if it gave none). */
  leaseHolders(options?: CallOptions): Promise<ReadonlyMap<bigint, string | undefined>>
}
