/**
 * Common interface of a replica's pending-request queues (proposals, reads, leases, transfers, membership), so that
 * deadlines, leader loss and shutdown are handled uniformly.
 */
import type { Failure } from '../../../platform/base/index.ts'

export interface PendingRequests {
  /** Number of pending requests that cannot complete without a leader. */
  needLeader(): number
  /** The earliest time at which a request times out or must be resent; Infinity if none is pending. */
  nextDeadline(): number
  /** Fails requests past their deadline, and resends those whose response seems lost. */
  expire(nowMs: number): void
  /** Fails the requests that certainly had no effect. Called once the group has been leaderless too long. */
  failWithoutLeader(error: Failure): void
  /** Fails all requests when the replica closes. */
  failAll(error: Failure): void
  /** Whether any rejected or unsent requests are waiting to be retried after a pause. */
  hasPaused(): boolean
  /** Retries the requests that were rejected or could not be sent. */
  resume(): void
}

/**
 * Copies a request queue's methods into an object of one shared shape. Every turn calls every queue, and V8's inline
 * caches turn megamorphic beyond four shapes.
 */
export function withSharedShape(requests: PendingRequests): PendingRequests {
  const { needLeader, nextDeadline, expire, failWithoutLeader, failAll, hasPaused, resume } = requests
  return { needLeader, nextDeadline, expire, failWithoutLeader, failAll, hasPaused, resume }
}
