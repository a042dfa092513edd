/**
 * Requests that wait for agreement, for an answer of the leader, or for another leader. Each kind has its own list.
 * Through this interface the replica treats all lists alike when it checks deadlines, loses its leader, or closes.
 */
import type { Failure } from '../../../platform/base/index.ts'

export interface WaitingRequests {
  /** How many requests cannot be answered as long as no server leads. */
  needLeader(): number
  /** The earliest time at which `expire` has something to do; Infinity if nothing waits. */
  nextDeadline(): number
  /** Answers the requests whose deadline has passed, and repeats questions whose answer seems to be lost. */
  expire(nowMs: number): void
  /**
   * Refuses the requests that certainly have had no effect. Called when no server has led for so long that waiting no
   * longer helps.
   */
  failWithoutLeader(error: Failure): void
  /** Answers all requests, because the replica closes. */
  failAll(error: Failure): void
  /**
   * Tells whether some requests must be sent again after a pause, because a member refused them or could not take them.
   */
  hasPaused(): boolean
  /** Sends those requests again after the pause. */
  resume(): void
}

/**
 * Returns the same functions in an object of a shape that all lists share. A turn asks every list, and V8 looks
 * functions up quickly only as long as a call meets at most four shapes of objects.
 */
export function withSharedShape(requests: WaitingRequests): WaitingRequests {
  const { needLeader, nextDeadline, expire, failWithoutLeader, failAll, hasPaused, resume } = requests
  return { needLeader, nextDeadline, expire, failWithoutLeader, failAll, hasPaused, resume }
}
