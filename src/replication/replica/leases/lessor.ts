/**
 * The lessor tracks lease expiry, in the leader's memory only. A new leader restarts every lease from its last
 * checkpoint or its full TTL, plus an election timeout, because its predecessor may have just renewed it.
 *
 * Guarantees: (1) no lease expires before the time its last renewal gave it; (2) an expired lease is never renewed in
 * the same term, because its revocation may be in flight; (3) due leases are returned in bounded batches. Never:
 * changes the store; reads a clock; runs on a follower. Source: etcd 3.4 `lease/lessor.go`.
 */
import type { Lease, LeaseChange } from '../../../storage/mvcc/index.ts'
import type { LeaseCheckpoint } from '../../../protocol/wire/index.ts'
import { createDeadlines } from '../maintenance/deadline-heap.ts'

/** How often a long lease's remaining TTL is checkpointed, as with etcd's `--experimental-enable-lease-checkpoint`. */
export const CHECKPOINT_INTERVAL_MS = 300_000

/**
 * A new leader checkpoints the leases that it inherits this early, and then ever less often. Otherwise leaders that restart
 * every few minutes would extend them for ever.
 */
const FIRST_CHECKPOINT_MS = 30_000
/** Most leases are this short, and expire under any leader that lasts a minute. They need no checkpoint. */
const SHORT_TTL_MS = 60_000

const MS_PER_SECOND = 1_000

type TrackedLease = {
  readonly ttl: number
  /** The lease's remaining TTL in seconds, as last checkpointed to the log (or proposed); 0 if none. */
  remaining: number
  expiryMs: number
  /** When the lease was last renewed, or granted. */
  renewedMs: number
  /** Whether an earlier leader granted it, and this one has not renewed it. */
  isInherited: boolean
  /**
   * The lease's earliest deadline in the expiry queue. Renewals do not touch the queue: a renewed lease is requeued
   * when the old deadline fires.
   */
  scheduledMs: number
}

/**
 * Outcome of a keep-alive. `wait`: the lease has expired and is about to be revoked. `clear`: renewed, but its TTL
 * checkpoint must be cleared before acknowledging, or a new leader would expire it early.
 */
export type Renewal = 'renewed' | 'unknown' | 'wait' | 'clear'

export interface Lessor {
  size(): number
  /** Starts tracking the expiry of a stored lease, unless it is tracked already. */
  add(lease: Lease, nowMs: number): void
  /** Updates expiry tracking after the store changes a lease. */
  onChange(change: LeaseChange, nowMs: number): void
  renew(id: bigint, nowMs: number): Renewal
  find(id: bigint): { readonly ttl: number; readonly expiryMs: number } | undefined
  /** The earliest time at which a lease may have expired, or needs a checkpoint. */
  nextExpiry(): number
  nextCheckpoint(): number
  /**
   * Returns an expired lease for the caller to revoke, once unless `retry` is called. Undefined if there is none or
   * `budget.scans` (one per lease examined) is used up.
   */
  takeExpired(nowMs: number, budget: { scans: number }): bigint | undefined
  /** For a simulation that skips time: the earliest expiry of a lease that is not exempt. */
  firstExpiry(isExempt: (id: bigint) => boolean): number
  /** For the same: lets this much time pass for those leases. */
  age(byMs: number, isExempt: (id: bigint) => boolean): void
  /** Offers the lease to `takeExpired` again after this time, because its revocation may have failed. */
  retry(id: bigint, atMs: number): void
  /**
   * Returns up to `most` long, idle leases whose remaining TTL should be checkpointed. Leases kept alive need no log
   * entries.
   */
  takeCheckpoints(
    nowMs: number,
    limit: number,
    isExcluded: (id: bigint) => boolean,
    maxScans: number,
  ): readonly LeaseCheckpoint[]
}

/** Create one lessor per term as leader, after applying all entries of earlier terms. */
export function createLessor(extendMs: number): Lessor {
  const entries = new Map<bigint, TrackedLease>()
  const expiries = createDeadlines()
  const checkpoints = createDeadlines()

  const schedule = (id: bigint, entry: TrackedLease): void => {
    if (entry.expiryMs >= entry.scheduledMs) return
    entry.scheduledMs = entry.expiryMs
    expiries.add(entry.expiryMs, id)
  }

  const scheduleCheckpoint = (id: bigint, { ttl, renewedMs, isInherited }: TrackedLease, nowMs: number): void => {
    const earlyMs = Math.max(FIRST_CHECKPOINT_MS, (nowMs - renewedMs) / 2)
    const delayMs = isInherited ? Math.min(earlyMs, CHECKPOINT_INTERVAL_MS) : CHECKPOINT_INTERVAL_MS
    if (ttl * MS_PER_SECOND > Math.max(delayMs, SHORT_TTL_MS)) checkpoints.add(nowMs + delayMs, id)
  }

  const track = (lease: Lease, nowMs: number, isInherited: boolean): void => {
    const { id, ttl, remaining } = lease
    const remainingMs = (remaining > 0 ? remaining : ttl) * MS_PER_SECOND
    const expiryMs = nowMs + remainingMs + (isInherited ? extendMs : 0)
    const entry: TrackedLease = {
      ttl,
      remaining,
      expiryMs,
      renewedMs: nowMs,
      isInherited,
      scheduledMs: Number.POSITIVE_INFINITY,
    }
    entries.set(id, entry)
    schedule(id, entry)
    scheduleCheckpoint(id, entry, nowMs)
  }

  return {
    size: () => entries.size,
    add(lease, nowMs) {
      if (!entries.has(lease.id)) track(lease, nowMs, true)
    },
    onChange(change, nowMs) {
      switch (change.type) {
        case 'granted':
          return track(change.lease, nowMs, false)
        case 'checkpointed': {
          const entry = entries.get(change.id)
          if (entry !== undefined) entry.remaining = change.remaining
          return
        }
        case 'revoked':
          // The revoked lease's deadlines stay in the expiry heap and are skipped when due.
          entries.delete(change.id)
          return
        default:
          change satisfies never
      }
    },
    renew(id, nowMs) {
      const entry = entries.get(id)
      if (entry === undefined) return 'unknown'
      if (entry.expiryMs <= nowMs) return 'wait'
      entry.expiryMs = nowMs + entry.ttl * MS_PER_SECOND
      entry.renewedMs = nowMs
      entry.isInherited = false
      schedule(id, entry)
      return entry.remaining > 0 ? 'clear' : 'renewed'
    },
    find: (id) => entries.get(id),
    nextExpiry: () => expiries.next(),
    nextCheckpoint: () => checkpoints.next(),
    takeExpired(nowMs, budget) {
      while (expiries.next() <= nowMs && budget.scans > 0) {
        budget.scans--
        const atMs = expiries.next()
        const id = expiries.take()
        const entry = entries.get(id)
        if (entry === undefined || entry.scheduledMs !== atMs) continue
        entry.scheduledMs = Number.POSITIVE_INFINITY
        if (entry.expiryMs <= nowMs) return id
        schedule(id, entry)
      }
      return undefined
    },
    firstExpiry: (isExempt) =>
      [...entries].reduce(
        (firstMs, [id, { expiryMs }]) => (isExempt(id) ? firstMs : Math.min(firstMs, expiryMs)),
        Infinity,
      ),
    age(byMs, isExempt) {
      for (const [id, entry] of entries) {
        if (isExempt(id)) continue
        entry.expiryMs -= byMs
        entry.renewedMs -= byMs
        schedule(id, entry)
      }
    },
    retry(id, atMs) {
      const entry = entries.get(id)
      if (entry === undefined) return
      entry.scheduledMs = atMs
      expiries.add(atMs, id)
    },
    takeCheckpoints(nowMs, limit, isExcluded, maxScans) {
      const due: LeaseCheckpoint[] = []
      for (let scansLeft = maxScans; scansLeft > 0 && due.length < limit && checkpoints.next() <= nowMs; scansLeft--) {
        const id = checkpoints.take()
        const entry = entries.get(id)
        if (entry === undefined || entry.expiryMs <= nowMs) continue
        const isIdle = entry.isInherited || nowMs - entry.renewedMs >= CHECKPOINT_INTERVAL_MS
        const remaining = Math.ceil((entry.expiryMs - nowMs) / MS_PER_SECOND)
        if (isIdle && remaining < entry.ttl && !isExcluded(id)) {
          // Assume that the TTL checkpoint reaches the log: a proposal may commit even if it appears to fail.
          entry.remaining = remaining
          due.push({ id, remaining })
        }
        scheduleCheckpoint(id, entry, nowMs)
      }
      return due
    },
  }
}
