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
    ask: Pick<LeaseQuery, 'renew' | 'lease'>,
    deadlineMs: number,
    done: (result: Result<LeaseTimes | undefined>) => void,
  ): void
  isWaiting(): boolean
  /** Returns the next frame's worth of lease requests and marks them as sent. */
  take(nowMs: number): readonly LeaseQuery[]
  /** Requeues lease requests that could not be sent, to retry after a pause. */
  retryLater(asks: readonly LeaseQuery[]): void
  answered(answer: LeaseAnswer): void
  /** Requeues all lease requests after a leader change. */
  rewind(): void
}

/** A lease request without a response after `retryAfterMs` is resent. */
export function createLeaseRequests(retryAfterMs: number): LeaseRequests {
  const pending = new Map<number, PendingLeaseRequest>()
  let waiting: PendingLeaseRequest[] = []
  let paused: PendingLeaseRequest[] = []
  let next = 1
  /**
   * The earliest deadline and send time of pending lease requests. Lower bounds: those requests may have been answered
   * since.
   */
  let nextDeadline = Number.POSITIVE_INFINITY
  let oldestSent = Number.POSITIVE_INFINITY

  const settle = (ask: PendingLeaseRequest, result: Result<LeaseTimes | undefined>): void => {
    if (pending.delete(ask.number)) ask.done(result)
  }

  const wait = (ask: PendingLeaseRequest): void => {
    if (ask.sentMs === undefined || !pending.has(ask.number)) return
    ask.sentMs = undefined
    waiting.push(ask)
  }

  const failAll = (error: Failure): void => {
    const all = [...pending.values()]
    waiting = []
    paused = []
    for (const ask of all) settle(ask, err(error))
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
      const ask: PendingLeaseRequest = { number: next++, renew, lease, deadlineMs, done, sentMs: undefined }
      pending.set(ask.number, ask)
      waiting.push(ask)
      if (deadlineMs < nextDeadline) nextDeadline = deadlineMs
    },
    isWaiting: () => waiting.length > 0,
    take(nowMs) {
      const taken = waiting.slice(0, MAX_LEASE_QUERIES)
      waiting = waiting.slice(MAX_LEASE_QUERIES)
      for (const ask of taken) ask.sentMs = nowMs
      if (nowMs < oldestSent) oldestSent = nowMs
      return taken.filter(({ number }) => pending.has(number))
    },
    retryLater(asks) {
      for (const { number } of asks) {
        const ask = pending.get(number)
        if (ask !== undefined && ask.sentMs !== undefined) paused.push(ask)
      }
    },
    answered(answer) {
      const ask = pending.get(answer.number)
      if (ask === undefined) return
      const { grantedTtl, remainingMs } = answer
      switch (answer.knowledge) {
        case 'known':
          return settle(ask, ok({ grantedTtl, remainingMs }))
        case 'unknown':
          return settle(ask, ok(undefined))
        case 'refused':
          if (ask.sentMs !== undefined) paused.push(ask)
          return
        default:
          answer.knowledge satisfies never
      }
    },
    rewind() {
      for (const ask of pending.values()) wait(ask)
      paused = []
    },
    resume() {
      const all = paused
      paused = []
      for (const ask of all) wait(ask)
    },
    hasPaused: () => paused.length > 0,
    nextDeadline() {
      return pending.size === 0 ? Number.POSITIVE_INFINITY : Math.min(nextDeadline, oldestSent + retryAfterMs)
    },
    expire(nowMs) {
      if (nowMs < nextDeadline && nowMs < oldestSent + retryAfterMs) return
      nextDeadline = Number.POSITIVE_INFINITY
      oldestSent = Number.POSITIVE_INFINITY
      for (const ask of Array.from(pending.values())) {
        if (ask.deadlineMs <= nowMs)
          settle(ask, err(failure('timed-out', 'the leader did not respond to the lease request in time')))
        else if (ask.sentMs !== undefined && nowMs - ask.sentMs >= retryAfterMs) wait(ask)
        if (!pending.has(ask.number)) continue
        nextDeadline = Math.min(nextDeadline, ask.deadlineMs)
        if (ask.sentMs !== undefined) oldestSent = Math.min(oldestSent, ask.sentMs)
      }
      waiting = waiting.filter(({ number }) => pending.has(number))
    },
    failWithoutLeader: failAll,
    failAll,
  }
}
