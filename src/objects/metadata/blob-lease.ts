/**
 * Leases for blob uploads. Records of unfinished blobs expire with the lease if this server dies, so that their data is
 * garbage-collected. Uploads share a lease, because each lease costs Raft log entries.
 */
import { ok, type Done } from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'
import type { MetadataSpace } from './metadata-space.ts'
import type { StoreError } from './store.ts'

const LEASE_MS = 60_000
const RENEW_MS = 15_000
/** A lease takes no new uploads after this time, so that blob records leaked by a live server expire eventually. */
const MAX_SHARED_MS = 600_000

export type LeaseRef = {
  readonly id: bigint
  /** Drops this reference to the lease. Idempotent. */
  readonly release: () => void
  /** Returns another reference to the lease, to be released separately. */
  readonly share: () => LeaseRef
  /** Whether a new upload may start under the lease. */
  readonly isFresh: () => boolean
}

export interface BlobLeases {
  /** Calls back with a lease that is kept alive until released. */
  take(untilMs: number, done: Done<LeaseRef, StoreError>): void
}

type Lease = { readonly id: bigint; readonly grantedMs: number; renewedMs: number; users: number }

export function createBlobLeases(
  { clock }: Pick<World, 'clock'>,
  metadata: Pick<MetadataSpace, 'grantLease' | 'leases'>,
): BlobLeases {
  /** The lease for new uploads. */
  let newest: Lease | undefined
  let waiting: Done<LeaseRef, StoreError>[] = []

  const keepAlive = (lease: Lease): void => {
    const { id, renewedMs } = lease
    metadata.leases.add({
      id,
      clusterId: 0n,
      ttlMs: LEASE_MS,
      validUntilMs: renewedMs + LEASE_MS,
      dueMs: renewedMs + RENEW_MS,
      requestedMs: undefined,
      isKeptAlive: true,
      // Uploads under a lost lease fail when they commit.
      lose: () => void (lease.renewedMs = Number.NEGATIVE_INFINITY),
      onRenewed: (requestedMs) => void (lease.renewedMs = requestedMs),
    })
  }

  const share = (lease: Lease): LeaseRef => {
    let isTaken = true
    if (lease.users++ === 0) keepAlive(lease)
    return {
      id: lease.id,
      release() {
        if (isTaken && --lease.users === 0) metadata.leases.remove(lease.id)
        isTaken = false
      },
      share: () => share(lease),
      isFresh: () => isFresh(lease),
    }
  }

  /** A lease that has missed its keep-alives may expire soon, so it takes no new uploads. */
  const isFresh = ({ grantedMs, renewedMs }: Lease): boolean => {
    const nowMs = clock.monotonicMs()
    return nowMs - renewedMs < RENEW_MS * 2 && nowMs - grantedMs < MAX_SHARED_MS
  }

  return {
    take(untilMs, done) {
      if (newest !== undefined && isFresh(newest)) return done(ok(share(newest)))
      waiting.push(done)
      if (waiting.length > 1) return undefined
      const requestedMs = clock.monotonicMs()
      return metadata.grantLease(LEASE_MS / 1_000, untilMs, (id) => {
        const granted = id.ok ? ok({ id: id.value, grantedMs: requestedMs, renewedMs: requestedMs, users: 0 }) : id
        if (granted.ok) newest = granted.value
        const waiters = waiting
        waiting = []
        for (const waiter of waiters) waiter(granted.ok ? ok(share(granted.value)) : granted)
      })
    },
  }
}
