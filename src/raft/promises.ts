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
const ASK_ON = 10

/** The lease duration that the next heartbeat requests, or 0 for none. */
export function promiseWanted({ now, promisesWantedUntil, options }: Core): number {
  return now < promisesWantedUntil ? Math.ceil(options.electionTimeoutMs) : 0
}

/** Grants the leader a lease: no voting or campaigning for `durationMs`. */
export function promise(core: Core, durationMs: number): void {
  core.promiseMs = Math.max(promiseInForce(core), durationMs)
  core.promisedUntil = Math.max(core.promisedUntil, core.now + durationMs)
}

export const hasPromised = ({ now, promisedUntil }: Core): boolean => now < promisedUntil

/** The duration of the longest unexpired lease grant, or 0. Persisted, so that a restarted server waits it out. */
export function promiseInForce(core: Core): number {
  return hasPromised(core) ? core.promiseMs : 0
}

/** Whether the current lease grant survives a crash, whichever in-flight writes are lost. */
export function isPromiseDurable(core: Core): boolean {
  const leastMs = promiseInForce(core)
  return core.durablePromiseMs >= leastMs && core.outstanding.every((ready) => ready.promiseMs >= leastMs)
}

/**
 * Returns the read index for a lease read, if this leader holds a valid lease. Also makes heartbeats request leases for
 * a while, so that the next read finds one.
 */
export function indexByClock(core: Core): LogIndex | undefined {
  if (core.role !== 'leader') return undefined
  core.promisesWantedUntil = core.now + core.options.electionTimeoutMs * ASK_ON
  // Before its first commit in this term, a leader does not know how far its predecessors have committed.
  return core.log.termAt(core.commit) === core.term && leaseHolds(core) ? core.commit : undefined
}

/** Whether the leader lease is valid. Followers time it from receiving the heartbeat, the leader from sending it. */
function leaseHolds({ id, now, options, reads, log, isLeaseVoid }: Core): boolean {
  if (isLeaseVoid || reads === undefined) return false
  const sinceMs = reachedByQuorum(log.config, (member) => (member === id ? now : reads.promisedAt(member)))
  return now < sinceMs + options.electionTimeoutMs * (1 - options.maxDriftPpm / 1_000_000)
}
