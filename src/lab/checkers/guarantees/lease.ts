/**
 * Checks leases against what holders and watchers observed. A lease must expire, but not early, and exactly its keys
 * are deleted with it, in one revision.
 *
 * Guarantees: (1) an expiry before the holder's deadline is found, allowing for the fastest permitted clock; (2) so is
 * a key attached to an expired lease.
 */
import { strictText } from '../../../platform/base/index.ts'
import type { WatchEvent } from '../../../client/index.ts'
import type { Evidence } from './evidence.ts'

/** A lease as its holder observed it. Times are in milliseconds, by a clock without skew. */
export type LeaseHold = {
  readonly lease: string
  readonly holder: string
  readonly ttlMs: number
  /** The holder's deadline, counted from when it sent its last acknowledged grant or keep-alive. */
  readonly validUntilMs: number
  /** True if the holder requested a revoke, so the lease may disappear at any time. */
  readonly isRevoked: boolean
}

/** The events of one revision, and when the first watcher received them. */
export type LeaseRevision = { readonly events: readonly WatchEvent[]; readonly atMs: number }

/** Tolerance for rounded timestamps when checking a lease's expiry time. */
const ROUNDING_MS = 2

/**
 * Reports a lease that expired early; `what` is the evidence that it was gone by `atMs`. `fastestClock` is the maximum
 * rate of a server's clock.
 */
export function checkLeaseEnd<One extends LeaseHold>(
  hold: One,
  atMs: number,
  what: string,
  fastestClock: number,
): readonly Evidence<One>[] {
  const { lease, holder, ttlMs, validUntilMs, isRevoked } = hold
  // The server starts the lease's TTL no earlier than the holder sent its grant or keep-alive.
  const leastMs = validUntilMs - ttlMs + ttlMs / fastestClock - ROUNDING_MS
  if (isRevoked || atMs >= leastMs) return []
  const early = `${(leastMs - atMs).toFixed(0)} ms early: ${what} at ${atMs.toFixed(0)} ms`
  return [{ problem: `lease-early: lease ${lease} of ${holder}, ${ttlMs} ms, expired ${early}`, witness: [hold] }]
}

/**
 * Checks that each lease's keys are deleted with it, in runs without other deletes. `revisions` must be complete
 * from revision 2 on. `kept` lists keys whose lease outlives the run. `ends` has each lease's observed expiry.
 */
export function checkLeaseKeys(
  revisions: ReadonlyMap<number, LeaseRevision>,
  kept: ReadonlySet<string>,
): { readonly found: readonly Evidence<LeaseRevision>[]; readonly ends: ReadonlyMap<bigint, number> } {
  const found: Evidence<LeaseRevision>[] = []
  const leaseOf = new Map<string, bigint>()
  const ends = new Map<bigint, number>()
  const last = Math.max(1, ...revisions.keys())
  for (let revision = 2; revision <= last; revision++) {
    const at = revisions.get(revision)
    if (at === undefined) {
      found.push({ problem: `watch-complete: no watcher received revision ${revision}`, witness: [] })
      continue
    }
    const deleted: string[] = []
    for (const { type, kv } of at.events) {
      const key = strictText(kv.key) ?? ''
      if (type === 'delete') deleted.push(key)
      else if (ends.has(kv.lease))
        found.push({
          problem: `lease-keys: ${key} was attached at ${revision} to a lease that had expired`,
          witness: [at],
        })
      else leaseOf.set(key, kv.lease)
    }
    if (deleted.length === 0) continue
    const lease = leaseOf.get(deleted[0] ?? '') ?? 0n
    const attached = [...leaseOf].filter(([, of]) => of === lease).map(([key]) => key)
    if (lease === 0n || attached.sort().join() !== deleted.join())
      found.push({
        problem: `lease-keys: at ${revision} ${deleted.join()} vanished, and lease ${lease.toString(16)} had ${attached.join()}`,
        witness: [at],
      })
    for (const key of deleted) leaseOf.delete(key)
    ends.set(lease, at.atMs)
  }
  const left = [...leaseOf].filter(([key, of]) => of !== 0n && !kept.has(key)).map(([key]) => key)
  if (left.length > 0) found.push({ problem: `lease-immortal: not expired at the end: ${left.join()}`, witness: [] })
  return { found, ends }
}
