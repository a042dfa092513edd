/**
 * Sends the keep-alives of all of a client's leases over one stream with failover (`rpc/failover-stream.ts`). A lease
 * is renewed after a third of its TTL; no response within another third triggers a failover.
 *
 * Guarantees: (1) validity is counted from when the last acknowledged keep-alive was sent, so a lease never lasts
 * longer here than in the cluster; (2) a lost lease is reported once, when a server says so or it expires locally; (3)
 * one message per renewal, one timer for all leases. Source: etcd 3.4 `clientv3/lease.go`.
 */
import { failure, type Failure } from '../../platform/base/index.ts'
import type { LeaseKeepAliveResponse } from '../../protocol/etcd/index.ts'
import { LEASE_KEEP_ALIVE_RESPONSE, LEASE_KEEP_ALIVE_REQUEST } from '../../protocol/etcd/index.ts'
import type { Clock, Timer } from '../../platform/world/index.ts'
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
  askedMs: number | undefined
  /** If false, the lease is not renewed, but its expiry is still reported. */
  isKept: boolean
  readonly lose: (why: Failure) => void
  readonly onRenewed?: (askedMs: number) => void
}

export interface LeaseStream {
  has(id: bigint): boolean
  add(lease: TrackedLease): void
  /** Stops tracking the lease without reporting it as lost. */
  remove(id: bigint): void
  /** Extends the lease after a renewal that was sent outside this stream at `askedMs`. */
  confirm(id: bigint, askedMs: number, ttlMs: number): void
  /** Reports the lease as lost, after another call found it gone. */
  fail(id: bigint, why: Failure): void
  /** Reports all leases as lost. */
  close(why: Failure): void
}

type KeepAliveState = {
  readonly clock: Clock
  readonly stream: FailoverStream
  readonly all: Map<bigint, TrackedLease>
  /** Leases with an outstanding keep-alive, in send order, which is also response order. */
  readonly unanswered: Set<TrackedLease>
  /**
   * Keep-alive responses still due for removed leases, by lease id. They must not renew a lease re-added under that id.
   */
  readonly ignored: Map<bigint, number>
  timer: { readonly atMs: number; readonly handle: Timer } | undefined
  isClosed: boolean
}

export function createLeaseStream(servers: StreamServers): LeaseStream {
  const { clock } = servers.world
  const all = new Map<bigint, TrackedLease>()
  const stream = createFailoverStream(servers, {
    path: '/etcdserverpb.Lease/LeaseKeepAlive',
    openTimeoutMs: () => Math.max(MIN_TIMEOUT_MS, Math.min(MAX_TIMEOUT_MS, shortestMs(all) * RENEWAL_FRACTION)),
    isWanted: () => isAnyKept(all),
    onOpen() {
      const nowMs = clock.monotonicMs()
      for (const lease of all.values()) renewIfDue(kept, lease, nowMs)
    },
    onMessage(message) {
      const answer = LEASE_KEEP_ALIVE_RESPONSE.decode(message)
      if (answer.ok) onResponse(kept, answer.value)
      else stream.failOver()
    },
    onLost: (refusal) => onStreamLost(kept, refusal),
  })
  const kept: KeepAliveState = {
    clock,
    stream,
    all,
    unanswered: new Set(),
    ignored: new Map(),
    timer: undefined,
    isClosed: false,
  }

  return {
    has: (id) => all.has(id),
    add(lease) {
      if (kept.isClosed) return lease.lose(failure('connection-lost', 'the client is closed'))
      all.set(lease.id, lease)
      if (stream.isOpen) renewIfDue(kept, lease, clock.monotonicMs())
      else if (lease.isKept) stream.open()
      schedule(kept)
    },
    confirm(id, askedMs, ttlMs) {
      const lease = all.get(id)
      if (lease === undefined || askedMs + ttlMs <= lease.validUntilMs) return
      lease.ttlMs = ttlMs
      lease.validUntilMs = askedMs + ttlMs
    },
    fail(id, why) {
      const lease = all.get(id)
      if (lease !== undefined) lose(all, lease, why)
    },
    remove(id) {
      if (all.get(id)?.askedMs !== undefined) kept.ignored.set(id, (kept.ignored.get(id) ?? 0) + 1)
      all.delete(id)
      if (!isAnyKept(all)) stream.close()
      schedule(kept)
    },
    close(why) {
      kept.isClosed = true
      unschedule(kept)
      stream.close()
      for (const lease of Array.from(all.values())) lose(all, lease, why)
    },
  }
}

function isAnyKept(all: KeepAliveState['all']): boolean {
  for (const lease of all.values()) if (lease.isKept) return true
  return false
}

function shortestMs(all: KeepAliveState['all']): number {
  let shortest = Number.POSITIVE_INFINITY
  for (const { ttlMs } of all.values()) shortest = Math.min(shortest, ttlMs)
  return shortest
}

function lose(all: KeepAliveState['all'], lease: TrackedLease, why: Failure): void {
  if (all.get(lease.id) !== lease) return
  all.delete(lease.id)
  lease.lose(why)
}

/** Handles a lost keep-alive stream: unanswered keep-alives are resent as soon as it reconnects. */
function onStreamLost({ clock, stream, all, unanswered, ignored }: KeepAliveState, refusal: Failure | undefined): void {
  const [first] = unanswered
  unanswered.clear()
  ignored.clear()
  const nowMs = clock.monotonicMs()
  for (const lease of all.values()) {
    if (lease.askedMs !== undefined) lease.dueMs = nowMs
    lease.askedMs = undefined
  }
  if (refusal === undefined) return
  if (refusal.code === 'permission-denied' && first !== undefined) {
    // etcd fails the whole stream if the user cannot write one lease's keys. That is the first unanswered lease.
    lose(all, first, refusal)
    stream.reopen()
  } else for (const lease of Array.from(all.values())) if (lease.isKept) lose(all, lease, refusal)
}

function renewIfDue({ stream, unanswered }: KeepAliveState, lease: TrackedLease, nowMs: number): void {
  if (!lease.isKept || lease.askedMs !== undefined || lease.dueMs > nowMs) return
  lease.askedMs = nowMs
  unanswered.add(lease)
  stream.send(LEASE_KEEP_ALIVE_REQUEST.encode({ id: lease.id }))
}

function onResponse({ stream, all, unanswered, ignored }: KeepAliveState, answer: LeaseKeepAliveResponse): void {
  const { id, ttl: ttlSeconds, header } = answer
  const toIgnore = ignored.get(id) ?? 0
  if (toIgnore > 0) return void ignored.set(id, toIgnore - 1)
  const lease = all.get(id)
  const askedMs = lease?.askedMs
  if (lease === undefined || askedMs === undefined) return
  stream.succeeded()
  lease.askedMs = undefined
  unanswered.delete(lease)
  const answering = header?.clusterId ?? 0n
  if (isOtherCluster(lease.clusterId, answering))
    return lose(all, lease, otherCluster(`lease ${id.toString(16)}`, lease.clusterId, answering))
  if (ttlSeconds <= 0) return lose(all, lease, failure('lease-not-found', `lease ${id.toString(16)} is gone`))
  lease.ttlMs = ttlSeconds * 1_000
  lease.validUntilMs = askedMs + lease.ttlMs
  lease.dueMs = askedMs + lease.ttlMs * RENEWAL_FRACTION
  lease.onRenewed?.(askedMs)
}

/** Timer tick: reports expired leases, sends due keep-alives, and fails over from a silent server. */
function check(kept: KeepAliveState): void {
  const { clock, stream, all } = kept
  const nowMs = clock.monotonicMs()
  let isSilent = false
  for (const lease of Array.from(all.values())) {
    if (lease.validUntilMs <= nowMs) {
      const why = `no server has renewed lease ${lease.id.toString(16)} within its TTL`
      lose(all, lease, failure('lease-not-found', why))
    } else if (stream.isOpen) {
      const timeoutMs = Math.max(MIN_TIMEOUT_MS, lease.ttlMs * RENEWAL_FRACTION)
      if (lease.isKept && lease.askedMs !== undefined && nowMs - lease.askedMs >= timeoutMs) isSilent = true
      renewIfDue(kept, lease, nowMs)
    }
  }
  if (kept.isClosed) return
  if (!isAnyKept(all)) stream.close()
  else if (isSilent) stream.failOver()
  schedule(kept)
}

/** Schedules the next tick, no later than the earliest lease expiry. */
function schedule(kept: KeepAliveState): void {
  const { clock, all, timer } = kept
  if (kept.isClosed || all.size === 0) return unschedule(kept)
  const nowMs = clock.monotonicMs()
  const usualMs = (shortestMs(all) * RENEWAL_FRACTION) / CHECKS_PER_RENEWAL
  let atMs = nowMs + Math.min(MAX_CHECK_INTERVAL_MS, Math.max(MIN_CHECK_INTERVAL_MS, usualMs))
  for (const { validUntilMs } of all.values()) atMs = Math.min(atMs, Math.max(nowMs, validUntilMs))
  if (timer !== undefined && timer.atMs <= atMs) return
  timer?.handle.cancel()
  const handle = clock.setTimer(atMs - nowMs, () => {
    kept.timer = undefined
    check(kept)
  })
  kept.timer = { atMs, handle }
}

function unschedule(kept: KeepAliveState): void {
  kept.timer?.handle.cancel()
  kept.timer = undefined
}
