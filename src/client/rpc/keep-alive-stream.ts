/**
 * Sends the keep-alives of all of a client's leases over one stream with failover (`rpc/failover-stream.ts`). A lease
 * is renewed after a third of its TTL; no response within another third triggers a failover.
 *
 * Guarantees: (1) validity is counted from when the last acknowledged keep-alive was sent, so a lease never lasts
 * longer here than in the cluster; (2) a lost lease is reported once, when a server says so or it expires locally; (3)
 * one message per renewal, one timer for all leases. Source: etcd 3.4 `clientv3/lease.go`.
 *
 * A worker's handlers can block the event loop one after the other, for longer than a TTL in all. So its lease is also
 * renewed between them (`renewIfBlocked`), and the responses are read before that lease counts as expired.
 */
import { failure, type Failure, PHRASE } from '../../platform/base/index.ts'
import type { LeaseKeepAliveResponse } from '../../protocol/etcd/index.ts'
import { LEASE_KEEP_ALIVE_RESPONSE, LEASE_KEEP_ALIVE_REQUEST } from '../../protocol/etcd/index.ts'
import {
  BLOCKED_AFTER_MS,
  setLoopTimer,
  type Clock,
  type SkipParticipant,
  type Timer,
} from '../../platform/world/index.ts'
import { createFailoverStream, type FailoverStream, type StreamServers } from './failover-stream.ts'
import { isOtherCluster, otherCluster } from './cluster-identity.ts'

/** The fraction of the TTL used both as keep-alive interval and as response timeout. */
const RENEWAL_FRACTION = 1 / 3
/** Timer ticks per keep-alive interval of the shortest lease. */
const CHECKS_PER_RENEWAL = 4
const MAX_CHECK_INTERVAL_MS = 500
const MIN_CHECK_INTERVAL_MS = 20
const MIN_TIMEOUT_MS = 200
const MAX_TIMEOUT_MS = 4_000

export type TrackedLease = {
  readonly id: bigint
  /** The cluster that granted the lease. A lease with the same id in another cluster is a different lease. */
  readonly clusterId: bigint
  ttlMs: number
  /** When the lease expires, on the client's monotonic clock, as are the other times of a tracked lease. */
  validUntilMs: number
  /** When the next keep-alive is due. */
  dueMs: number
  /** When the outstanding keep-alive was sent on this stream, if there is one. */
  requestedMs: number | undefined
  /** When further keep-alives were sent behind the outstanding one, oldest first. */
  pipelinedMs?: number[]
  /** Every write under this lease is fenced, so it may be reported as lost one tick late. */
  isFenced?: boolean
  /** If false, the lease is not renewed, but its expiry is still reported. */
  isKeptAlive: boolean
  readonly lose: (cause: Failure) => void
  readonly onRenewed?: (requestedMs: number) => void
}

export interface LeaseStream {
  has(id: bigint): boolean
  add(lease: TrackedLease): void
  /** Stops tracking the lease without reporting it as lost. */
  remove(id: bigint): void
  /** Extends the lease after a renewal that was sent outside this stream at `askedMs`. */
  confirm(id: bigint, requestedMs: number, ttlMs: number): void
  /** Marks the lease as fenced. If the event loop is blocked, sends the due keep-alives of all fenced leases at once. */
  renewIfBlocked(lease: TrackedLease): void
  /** Reports the lease as lost, after another call found it gone. */
  fail(id: bigint, cause: Failure): void
  /** Reports all leases as lost. */
  close(cause: Failure): void
}

type KeepAliveState = {
  readonly clock: Clock
  readonly stream: FailoverStream
  readonly leases: Map<bigint, TrackedLease>
  /** Leases with an outstanding keep-alive, in send order, which is also response order. Each timer fails over. */
  readonly unanswered: Map<TrackedLease, Timer>
  /**
   * Keep-alive responses still due for removed leases, by lease id. They must not renew a lease re-added under that id.
   */
  readonly ignored: Map<bigint, number>
  timer: { readonly atMs: number; readonly handle: Timer } | undefined
  /** `due`: the next tick spares fenced leases, whose responses may be unread. `used`: the last one has, so it must not. */
  grace: 'none' | 'due' | 'used'
  isClosed: boolean
}

export function createLeaseStream(servers: StreamServers): LeaseStream {
  const { clock } = servers.world
  const leases = new Map<bigint, TrackedLease>()
  const stream = createFailoverStream(servers, {
    path: '/etcdserverpb.Lease/LeaseKeepAlive',
    openTimeoutMs: () => Math.max(MIN_TIMEOUT_MS, Math.min(MAX_TIMEOUT_MS, shortestMs(leases) * RENEWAL_FRACTION)),
    isWanted: () => isAnyKeptAlive(leases),
    onOpen() {
      const nowMs = clock.monotonicMs()
      for (const lease of leases.values()) renewIfDue(state, lease, nowMs)
    },
    onMessage(message) {
      const response = LEASE_KEEP_ALIVE_RESPONSE.decode(message)
      if (response.ok) onResponse(state, response.value)
      else stream.failOver()
    },
    onLost: (rejection) => onStreamLost(state, rejection),
  })
  const state: KeepAliveState = {
    clock,
    stream,
    leases,
    unanswered: new Map(),
    ignored: new Map(),
    timer: undefined,
    grace: 'none',
    isClosed: false,
  }
  const leaveSkips = clock.skips?.join(skipParticipantOf(leases))

  return {
    has: (id) => leases.has(id),
    add(lease) {
      if (state.isClosed)
        return lease.lose(failure('connection-lost', 'cannot keep the lease alive: the client is closed'))
      leases.set(lease.id, lease)
      if (stream.isOpen) renewIfDue(state, lease, clock.monotonicMs())
      else if (lease.isKeptAlive) stream.open()
      schedule(state, [lease])
    },
    confirm(id, requestedMs, ttlMs) {
      const lease = leases.get(id)
      if (lease === undefined || requestedMs + ttlMs <= lease.validUntilMs) return
      lease.ttlMs = ttlMs
      lease.validUntilMs = requestedMs + ttlMs
    },
    renewIfBlocked: (lease) => renewIfBlocked(state, lease),
    fail(id, cause) {
      const lease = leases.get(id)
      if (lease !== undefined) lose(leases, lease, cause)
    },
    remove(id) {
      const { requestedMs, pipelinedMs = [] } = leases.get(id) ?? {}
      if (requestedMs !== undefined) state.ignored.set(id, (state.ignored.get(id) ?? 0) + 1 + pipelinedMs.length)
      leases.delete(id)
      if (!isAnyKeptAlive(leases)) stream.close()
      if (leases.size === 0) unschedule(state)
    },
    close(cause) {
      state.isClosed = true
      leaveSkips?.()
      unschedule(state)
      stream.close()
      for (const lease of Array.from(leases.values())) lose(leases, lease, cause)
    },
  }
}

/** Skipped time does not count against a lease that is kept alive, here or on the server. */
const skipParticipantOf = (leases: KeepAliveState['leases']): SkipParticipant => ({
  keepsAlive: (id) => leases.get(id)?.isKeptAlive === true,
  onSkip(skippedMs) {
    for (const lease of leases.values()) {
      if (!lease.isKeptAlive) continue
      lease.validUntilMs += skippedMs
      if (lease.requestedMs !== undefined) lease.requestedMs += skippedMs
    }
  },
})

function isAnyKeptAlive(leases: KeepAliveState['leases']): boolean {
  for (const lease of leases.values()) if (lease.isKeptAlive) return true
  return false
}

function shortestMs(leases: KeepAliveState['leases']): number {
  let shortest = Number.POSITIVE_INFINITY
  for (const { ttlMs } of leases.values()) shortest = Math.min(shortest, ttlMs)
  return shortest
}

function lose(leases: KeepAliveState['leases'], lease: TrackedLease, cause: Failure): void {
  if (leases.get(lease.id) !== lease) return
  leases.delete(lease.id)
  lease.lose(cause)
}

/** Handles a lost keep-alive stream: unanswered keep-alives are resent as soon as it reconnects. */
function onStreamLost(
  { clock, stream, leases, unanswered, ignored }: KeepAliveState,
  rejection: Failure | undefined,
): void {
  const [first] = unanswered.keys()
  for (const timer of unanswered.values()) timer.cancel()
  unanswered.clear()
  ignored.clear()
  const nowMs = clock.monotonicMs()
  for (const lease of leases.values()) {
    if (lease.requestedMs !== undefined) lease.dueMs = nowMs
    lease.requestedMs = undefined
    lease.pipelinedMs?.splice(0)
  }
  if (rejection === undefined) return
  if (rejection.code === 'permission-denied' && first !== undefined) {
    // etcd fails the whole stream if the user cannot write one lease's keys. That is the first unanswered lease.
    lose(leases, first, rejection)
    stream.reopen()
  } else for (const lease of Array.from(leases.values())) if (lease.isKeptAlive) lose(leases, lease, rejection)
}

/** Only the server's silence is measured in the event loop's time. The lease expires in real time, in `check`. */
function expectRenewal({ clock, stream, leases, unanswered }: KeepAliveState, lease: TrackedLease): void {
  const timer = setLoopTimer(clock, Math.max(MIN_TIMEOUT_MS, lease.ttlMs * RENEWAL_FRACTION), () => {
    if (leases.get(lease.id) === lease && lease.isKeptAlive && stream.isOpen) stream.failOver()
  })
  timer.unref()
  unanswered.set(lease, timer)
}

function renewIfDue(state: KeepAliveState, lease: TrackedLease, nowMs: number): void {
  if (!lease.isKeptAlive || lease.requestedMs !== undefined || lease.dueMs > nowMs) return
  lease.requestedMs = nowMs
  expectRenewal(state, lease)
  state.stream.send(LEASE_KEEP_ALIVE_REQUEST.encode({ id: lease.id }))
}

function renewIfBlocked(state: KeepAliveState, marked: TrackedLease): void {
  const { clock, stream, leases, timer } = state
  marked.isFenced = true
  const nowMs = clock.monotonicMs()
  if (timer === undefined || nowMs - timer.atMs < BLOCKED_AFTER_MS || !stream.isOpen) return
  for (const lease of leases.values()) {
    if (lease.isFenced !== true || !lease.isKeptAlive) continue
    const lastSentMs = lease.pipelinedMs?.at(-1) ?? lease.requestedMs
    if (lastSentMs === undefined) renewIfDue(state, lease, nowMs)
    else if (nowMs - lastSentMs >= lease.ttlMs * RENEWAL_FRACTION) {
      lease.pipelinedMs = [...(lease.pipelinedMs ?? []), nowMs]
      stream.send(LEASE_KEEP_ALIVE_REQUEST.encode({ id: lease.id }))
    }
  }
  stream.flushNow()
  if (state.grace === 'none') state.grace = 'due'
}

function onResponse(state: KeepAliveState, response: LeaseKeepAliveResponse): void {
  const { stream, leases, unanswered, ignored } = state
  const { id, ttl: ttlSeconds, header } = response
  const toIgnore = ignored.get(id) ?? 0
  if (toIgnore > 0) return void ignored.set(id, toIgnore - 1)
  const lease = leases.get(id)
  const requestedMs = lease?.requestedMs
  if (lease === undefined || requestedMs === undefined) return
  stream.succeeded()
  lease.requestedMs = lease.pipelinedMs?.shift()
  unanswered.get(lease)?.cancel()
  if (lease.requestedMs === undefined) unanswered.delete(lease)
  else expectRenewal(state, lease)
  const answering = header?.clusterId ?? 0n
  if (isOtherCluster(lease.clusterId, answering))
    return lose(leases, lease, otherCluster(`lease ${id.toString(16)}`, lease.clusterId, answering))
  if (ttlSeconds <= 0)
    return lose(leases, lease, failure('lease-not-found', `lease ${id.toString(16)} ${PHRASE.leaseEnded}`))
  lease.ttlMs = ttlSeconds * 1_000
  lease.validUntilMs = requestedMs + lease.ttlMs
  lease.dueMs = requestedMs + lease.ttlMs * RENEWAL_FRACTION
  lease.onRenewed?.(requestedMs)
}

/** Timer tick: reports expired leases, and sends due keep-alives. */
function check(state: KeepAliveState): void {
  const { clock, stream, leases } = state
  const nowMs = clock.monotonicMs()
  const sparesFenced = state.grace === 'due'
  state.grace = sparesFenced ? 'used' : 'none'
  for (const lease of Array.from(leases.values())) {
    const awaitsResponse = lease.isFenced === true && lease.requestedMs !== undefined
    if (sparesFenced && awaitsResponse) continue
    if (lease.validUntilMs <= nowMs) {
      const cause = `no server has renewed lease ${lease.id.toString(16)} within its TTL`
      lose(leases, lease, failure('lease-not-found', cause))
    } else if (stream.isOpen) renewIfDue(state, lease, nowMs)
  }
  if (state.isClosed) return
  if (!isAnyKeptAlive(leases)) stream.close()
  schedule(state, leases.values())
}

/** Schedules the next tick early enough for these leases. A timer that is set already suits the others. */
function schedule(state: KeepAliveState, added: Iterable<TrackedLease>): void {
  const { clock, leases, timer } = state
  if (state.isClosed || leases.size === 0) return unschedule(state)
  const nowMs = clock.monotonicMs()
  let atMs = nowMs + MAX_CHECK_INTERVAL_MS
  for (const { ttlMs, validUntilMs } of added) {
    const intervalMs = Math.max(MIN_CHECK_INTERVAL_MS, (ttlMs * RENEWAL_FRACTION) / CHECKS_PER_RENEWAL)
    // A spared lease that is past its time needs a poll for I/O before the next tick.
    const expiresMs = validUntilMs <= nowMs && state.grace === 'used' ? nowMs + MIN_CHECK_INTERVAL_MS : validUntilMs
    atMs = Math.min(atMs, nowMs + intervalMs, Math.max(nowMs, expiresMs))
  }
  if (timer !== undefined && timer.atMs <= atMs) return
  timer?.handle.cancel()
  const handle = clock.setTimer(atMs - nowMs, () => {
    state.timer = undefined
    check(state)
  })
  // The stream holds the process for the leases that are kept alive.
  handle.unref?.()
  state.timer = { atMs, handle }
}

function unschedule(state: KeepAliveState): void {
  state.timer?.handle.cancel()
  state.timer = undefined
}
