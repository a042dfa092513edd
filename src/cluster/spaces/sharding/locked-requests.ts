/**
 * Wraps a shard's `Requests` for snapshots and transactions across shards: reads and writes wait briefly for locks, and
 * the shard answers queries about them.
 */
import { EMPTY, err, ok, type Done, type Result } from '../../../platform/base/index.ts'
import type { Timer, World } from '../../../platform/world/index.ts'
import type { KeyInterval, ShardQuery } from '../../../protocol/wire/index.ts'
import {
  INQUIRE_RESPONSE,
  keysOfTransaction,
  LOCK_GRACE_MS,
  rejectCrossPartition,
  STATUS_RESPONSE,
  VALIDATE_RESPONSE,
} from '../../../protocol/wire/index.ts'
import type { Answer, Intent, Replica } from '../../../replication/replica/index.ts'
import { blockedWrite, checkOwnsKeys, KEYS_LOCKED, resolutionOf } from '../../../replication/replica/index.ts'
import type { Read, Requests, Write } from '../../member/index.ts'

/** After this wait a request is rejected, and its client retries. It is below the second after which clients resend. */
const MAX_WAIT_MS = 500
/** A `prepare` holds locks on other shards, so its wait may be a deadlock. */
const MAX_PREPARE_WAIT_MS = 100
/** Further requests do not wait. */
const MAX_WAITING = 4_000
const UNBOUNDED = Uint8Array.of(0)

type Waiter = { readonly isBlocked: () => boolean; readonly resume: () => void; readonly timer: Timer }

type Shard = {
  readonly clock: World['clock']
  readonly replica: Replica
  readonly requests: Requests
  readonly requestTimeoutMs: number
  /** In order of arrival. */
  readonly waiters: Set<Waiter>
  isClosed: boolean
}

export function withLockWaits(context: Pick<Shard, 'clock' | 'replica' | 'requests' | 'requestTimeoutMs'>): {
  readonly requests: Requests & Required<Pick<Requests, 'queryShard'>>
  readonly close: () => void
} {
  const shard: Shard = { ...context, waiters: new Set(), isClosed: false }
  const wake = (): void => {
    for (const waiter of Array.from(shard.waiters)) if (shard.isClosed || !waiter.isBlocked()) release(shard, waiter)
  }
  const stopListening = shard.replica.onLocks(wake)
  return {
    requests: {
      ...shard.requests,
      write: (request, done) => write(shard, request, done),
      read: (request, done) => read(shard, request, done),
      queryShard: (query, deadlineMs, done) =>
        shard.replica.linearizable(capDeadline(shard, deadlineMs), (barrier) =>
          barrier.ok ? answer(shard, query, waitLimit(shard, deadlineMs), done) : done(barrier),
        ),
    },
    close() {
      shard.isClosed = true
      stopListening()
      wake()
    },
  }
}

const capDeadline = ({ clock, requestTimeoutMs }: Shard, deadlineMs: number): number =>
  Math.min(deadlineMs, clock.monotonicMs() + requestTimeoutMs)

/** Leaves half of the request's time for its rejection to arrive. */
function waitLimit({ clock }: Shard, deadlineMs: number, maxMs: number = MAX_WAIT_MS): number {
  const nowMs = clock.monotonicMs()
  return nowMs + Math.min(maxMs, (deadlineMs - nowMs) / 2)
}

const mayWait = ({ clock, waiters, isClosed }: Shard, untilMs: number): boolean =>
  !isClosed && waiters.size < MAX_WAITING && clock.monotonicMs() < untilMs

/** Calls `resume` once the request is not blocked, or may wait no longer. */
function waitWhile(shard: Shard, isBlocked: () => boolean, untilMs: number, resume: () => void): void {
  if (!isBlocked() || !mayWait(shard, untilMs)) return resume()
  const timer = shard.clock.setTimer(untilMs - shard.clock.monotonicMs(), () => release(shard, waiter))
  const waiter = { isBlocked, resume, timer }
  return void shard.waiters.add(waiter)
}

function release({ waiters }: Shard, waiter: Waiter): void {
  if (!waiters.delete(waiter)) return
  waiter.timer.cancel()
  waiter.resume()
}

/** The log decides whether a write is blocked. Even one that stays blocked is proposed: it may be a duplicate. */
function write(shard: Shard, request: Write, done: Done<Answer>, untilMs?: number): void {
  const blocked = blockedWrite(shard.replica, request)
  const maxMs = blocked?.step === 'prepare' ? MAX_PREPARE_WAIT_MS : MAX_WAIT_MS
  const callerDeadlineMs = request.deadlineMs - (blocked?.step === undefined ? 0 : LOCK_GRACE_MS)
  const limitMs = untilMs ?? waitLimit(shard, callerDeadlineMs, maxMs)
  const propose = (): void =>
    shard.requests.write(request, (result) => {
      const isLocked = !result.ok && result.error.details?.['isLocked'] === true
      if (isLocked && mayWait(shard, limitMs)) write(shard, request, done, limitMs)
      else done(result)
    })
  if (blocked === undefined) propose()
  else waitWhile(shard, blocked.isBlocked, limitMs, propose)
}

/** A locked key may have a committed write that this shard has not resolved yet. */
function read(shard: Shard, request: Read, done: Done<Answer>): void {
  const { replica, requests } = shard
  const { request: body, serializable, trustsClocks } = request
  const isHistorical = 'nowMs' in body || (!('compare' in body) && body.revision > 0)
  if (serializable || isHistorical) return requests.read(request, done)
  const deadlineMs = capDeadline(shard, request.deadlineMs)
  const local = { ...request, serializable: true }
  const start = (barrier: Result<void>): void => {
    if (!barrier.ok) return done(barrier)
    const untilMs = waitLimit(shard, request.deadlineMs)
    if ('compare' in body) return readUnlocked(shard, local, keysOfTransaction(body), untilMs, done)
    // A partition key is linearizable as a whole, so a page must not have a write that follows an unresolved one.
    const isWithinPartition = body.rangeEnd.length > 0 && rejectCrossPartition([body]) === undefined
    if (isWithinPartition) return readUnlocked(shard, local, [body], untilMs, done)
    return afterIntentsOn(shard, [body], untilMs, (areResolved) =>
      areResolved ? requests.read(local, done) : done(err(KEYS_LOCKED)),
    )
  }
  return replica.linearizable(deadlineMs, start, trustsClocks)
}

/**
 * Waits for the intents that lock these keys now. A later one commits after the read began, so it does not matter for
 * any single key, and waiting for it could starve a scan.
 */
function afterIntentsOn(
  shard: Shard,
  keys: readonly KeyInterval[],
  untilMs: number,
  done: (areResolved: boolean) => void,
): void {
  const { replica } = shard
  if (replica.locks.intents.size === 0) return done(true)
  const intents: readonly Intent[] = replica.locks.intentsOn(keys)
  const isBlocked = (): boolean => intents.some(({ index }) => replica.locks.intents.has(index))
  return waitWhile(shard, isBlocked, untilMs, () => done(!isBlocked()))
}

/** Runs a read at a revision at which none of its keys is locked. */
function readUnlocked(
  shard: Shard,
  request: Read,
  keys: readonly KeyInterval[],
  untilMs: number,
  done: Done<Answer>,
): void {
  const { replica, requests } = shard
  const isBlocked = (): boolean => replica.locks.intents.size > 0 && replica.locks.intentsOn(keys).length > 0
  waitWhile(shard, isBlocked, untilMs, () => {
    if (isBlocked()) return done(err(KEYS_LOCKED))
    const { locks, store } = replica
    const [changes, revision] = [locks.changes, store.revision]
    return requests.read(request, (result) => {
      // A long read may have started over at a later revision.
      const hasSameLocks = replica.locks === locks && locks.changes === changes
      if (!result.ok || result.value.revision === revision || hasSameLocks) return done(result)
      return mayWait(shard, untilMs) ? readUnlocked(shard, request, keys, untilMs, done) : done(err(KEYS_LOCKED))
    })
  })
}

/** Answers a query, after its read barrier. */
function answer(shard: Shard, query: ShardQuery, untilMs: number, done: Done<Uint8Array>): void {
  const { replica, requests } = shard
  switch (query.type) {
    case 'status': {
      const { start, end } = query.bounds
      const keys = [{ key: start, rangeEnd: end.length === 0 ? UNBOUNDED : end }]
      return afterIntentsOn(shard, keys, untilMs, (areResolved) => {
        const rejection = checkOwnsKeys(replica, keys)
        if (rejection !== undefined) return done(err(rejection))
        const { revision } = replica.store
        return done(ok(STATUS_RESPONSE.encode({ clusterId: requests.clusterId, revision, hasIntents: !areResolved })))
      })
    }
    case 'validate': {
      const keys = query.keys.map((key) => ({ key, rangeEnd: EMPTY }))
      return afterIntentsOn(shard, keys, untilMs, (areResolved) => {
        const rejection = checkOwnsKeys(replica, keys)
        if (rejection !== undefined) return done(err(rejection))
        const isUnchanged =
          areResolved && query.keys.every((key) => replica.store.isUnchangedSince(key, query.revision))
        return done(ok(VALIDATE_RESPONSE.encode(isUnchanged)))
      })
    }
    case 'inquire': {
      const resolutions = query.intents.flatMap((intent) => resolutionOf(replica.locks, replica.group, intent) ?? [])
      return done(ok(INQUIRE_RESPONSE.encode(resolutions)))
    }
    default:
      return query satisfies never
  }
}
