/**
 * Queue of lease requests (mostly keep-alives) to the leader, batched per turn. They are idempotent, and are resent
 * until their deadline if a response is lost or the leader changes.
 *
 * Guarantees: (1) each request is answered exactly once; (2) at most `MAX_PENDING_REQUESTS` are pending; (3) a rejected request is
 * retried only after a pause.
 */
import { err, failure, ok, type Failure, type Result } from '../../../platform/base/index.ts'
import { MAX_LEASE_QUERIES, type LeaseAnswer, type LeaseQuery } from '../../../protocol/wire/index.ts'
import type { PendingRequests } from '../proposals/pending-requests.ts'

const MAX_PENDING_REQUESTS = 65_536

/** A lease's granted TTL and remaining time, as reported by the leader. */
export type LeaseTimes = { readonly grantedTtl: number; readonly remainingMs: number }

type PendingLeaseRequest = LeaseQuery & {
  readonly deadlineMs: number
  readonly done: (result: Result<LeaseTimes | undefined>) => void
  /** Undefined until the lease request is sent. */
  sentMs: number | undefined
}

export interface LeaseRequests extends PendingRequests {
  add(
    request: Pick<LeaseQuery, 'renew' | 'lease'>,
    deadlineMs: number,
    done: (result: Result<LeaseTimes | undefined>) => void,
  ): void
  isWaiting(): boolean
  /** Returns the next frame's worth of lease requests and marks them as sent. */
  take(nowMs: number): readonly LeaseQuery[]
  /** Requeues lease requests that could not be sent, to retry after a pause. */
  retryLater(queries: readonly LeaseQuery[]): void
  onReply(reply: LeaseAnswer): void
  /** Requeues all lease requests after a leader change. */
  rewind(): void
}

/** A lease request without a response after `retryAfterMs` is resent. */
export function createLeaseRequests(retryAfterMs: number): LeaseRequests {
  const pending = new Map<number, PendingLeaseRequest>()
  let waiting: PendingLeaseRequest[] = []
  let paused: PendingLeaseRequest[] = []
  let nextNumber = 1
  /**
   * The earliest deadline and send time of pending lease requests. Lower bounds: those requests may have been answered
   * since.
   */
  let nextDeadline = Number.POSITIVE_INFINITY
  let oldestSent = Number.POSITIVE_INFINITY

  const settle = (request: PendingLeaseRequest, result: Result<LeaseTimes | undefined>): void => {
    if (pending.delete(request.number)) request.done(result)
  }

  const requeue = (request: PendingLeaseRequest): void => {
    if (request.sentMs === undefined || !pending.has(request.number)) return
    request.sentMs = undefined
    waiting.push(request)
  }

  const failAll = (error: Failure): void => {
    const requests = [...pending.values()]
    waiting = []
    paused = []
    for (const request of requests) settle(request, err(error))
  }

  return {
    needLeader: () => pending.size,
    add({ renew, lease }, deadlineMs, done) {
      if (pending.size >= MAX_PENDING_REQUESTS)
        return done(
          err(
            failure(
              'too-many-requests',
              `${pending.size} lease requests are waiting for the leader, which is the limit`,
            ),
          ),
        )
      const request: PendingLeaseRequest = { number: nextNumber++, renew, lease, deadlineMs, done, sentMs: undefined }
      pending.set(request.number, request)
      waiting.push(request)
      if (deadlineMs < nextDeadline) nextDeadline = deadlineMs
    },
    isWaiting: () => waiting.length > 0,
    take(nowMs) {
      const batch = waiting.slice(0, MAX_LEASE_QUERIES)
      waiting = waiting.slice(MAX_LEASE_QUERIES)
      for (const request of batch) request.sentMs = nowMs
      if (nowMs < oldestSent) oldestSent = nowMs
      return batch.filter(({ number }) => pending.has(number))
    },
    retryLater(queries) {
      for (const { number } of queries) {
        const request = pending.get(number)
        if (request !== undefined && request.sentMs !== undefined) paused.push(request)
      }
    },
    onReply(reply) {
      const request = pending.get(reply.number)
      if (request === undefined) return
      const { grantedTtl, remainingMs } = reply
      switch (reply.knowledge) {
        case 'known':
          return settle(request, ok({ grantedTtl, remainingMs }))
        case 'unknown':
          return settle(request, ok(undefined))
        case 'refused':
          if (request.sentMs !== undefined) paused.push(request)
          return
        default:
          reply.knowledge satisfies never
      }
    },
    rewind() {
      for (const request of pending.values()) requeue(request)
      paused = []
    },
    resume() {
      const requests = paused
      paused = []
      for (const request of requests) requeue(request)
    },
    hasPaused: () => paused.length > 0,
    nextDeadline() {
      return pending.size === 0 ? Number.POSITIVE_INFINITY : Math.min(nextDeadline, oldestSent + retryAfterMs)
    },
    expire(nowMs) {
      if (nowMs < nextDeadline && nowMs < oldestSent + retryAfterMs) return
      nextDeadline = Number.POSITIVE_INFINITY
      oldestSent = Number.POSITIVE_INFINITY
      for (const request of Array.from(pending.values())) {
        if (request.deadlineMs <= nowMs)
          settle(request, err(failure('timed-out', 'the leader did not respond to the lease request in time')))
        else if (request.sentMs !== undefined && nowMs - request.sentMs >= retryAfterMs) requeue(request)
        if (!pending.has(request.number)) continue
        nextDeadline = Math.min(nextDeadline, request.deadlineMs)
        if (request.sentMs !== undefined) oldestSent = Math.min(oldestSent, request.sentMs)
      }
      waiting = waiting.filter(({ number }) => pending.has(number))
    },
    failWithoutLeader: failAll,
    failAll,
  }
}
