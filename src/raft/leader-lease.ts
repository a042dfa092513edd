/**
 * Leader leases (dissertation 6.4.1), for lease reads. A heartbeat can request a lease: the follower then neither votes
 * nor campaigns for a while. With grants from a quorum, the leader knows without a round trip that it still leads.
 *
 * Guarantees: (1) leases are granted only on request, so groups without lease reads elect as fast as ever; (2) a grant
 * survives a restart, because it counts only once durable; (3) the leader's lease expires before the grants do,
 * provided that clock drift stays within `maxDriftPpm`.
 */
import type { LogIndex } from '../platform/base/index.ts'
import type { Core } from './core.ts'
import { reachedByQuorum } from './quorum.ts'

/** How many election timeouts the leader keeps renewing its lease after a lease read. */
const RENEW_FOR_TIMEOUTS = 10

/** The lease duration that the next heartbeat requests, or 0 for none. */
export function leaseToRequestMs({ now, leaseWantedUntil, options }: Core): number {
  return now < leaseWantedUntil ? Math.ceil(options.electionTimeoutMs) : 0
}

/** Grants the leader a lease: no voting or campaigning for `durationMs`. */
export function grantLease(core: Core, durationMs: number): void {
  core.promiseMs = Math.max(activeGrantMs(core), durationMs)
  core.leaseGrantedUntil = Math.max(core.leaseGrantedUntil, core.now + durationMs)
}

export const hasGrantedLease = ({ now, leaseGrantedUntil: grantedUntil }: Core): boolean => now < grantedUntil

/** The duration of the longest unexpired lease grant, or 0. Persisted, so that a restarted server waits it out. */
export function activeGrantMs(core: Core): number {
  return hasGrantedLease(core) ? core.promiseMs : 0
}

/** Whether the current lease grant survives a crash, whichever in-flight writes are lost. */
export function isGrantDurable(core: Core): boolean {
  const minMs = activeGrantMs(core)
  return core.durableGrantMs >= minMs && core.outstanding.every((ready) => ready.promiseMs >= minMs)
}

/**
 * Returns the read index for a lease read, if this leader holds a valid lease. Also makes heartbeats request leases for
 * a while, so that the next read finds one.
 */
export function leaseReadIndex(core: Core): LogIndex | undefined {
  if (core.role !== 'leader') return undefined
  core.leaseWantedUntil = core.now + core.options.electionTimeoutMs * RENEW_FOR_TIMEOUTS
  // Before its first commit in this term, a leader does not know how far its predecessors have committed.
  return core.log.termAt(core.commit) === core.term && leaseHolds(core) ? core.commit : undefined
}

/** Whether the leader lease is valid. Followers time it from receiving the heartbeat, the leader from sending it. */
function leaseHolds({ id, now, options, reads, log, isLeaseVoid }: Core): boolean {
  if (isLeaseVoid || reads === undefined) return false
  const sinceMs = reachedByQuorum(log.config, (member) => (member === id ? now : reads.leaseGrantedAt(member)))
  return now < sinceMs + options.electionTimeoutMs * (1 - options.maxDriftPpm / 1_000_000)
}
