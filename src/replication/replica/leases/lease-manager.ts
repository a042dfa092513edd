/**
 * Lease handling in a replica. Keep-alives and TTL queries go to the leader, which also proposes revocations of expired
 * leases and checkpoints of long ones.
 *
 * Guarantees: (1) the leader answers only after confirming its leadership (one ReadIndex round per turn) and applying
 * all earlier terms; (2) an expiry entry has effect only in its proposer's term; (3) a renewal is acknowledged only
 * after any shorter checkpoint is cleared from the log; (4) one expiry entry is in flight at a time, with at most
 * `MAX_EXPIRING` leases and about `MAX_EXPIRING_KEYS` keys, so turns stay short (about 10,000 leases a second; etcd:
 * 1,000); (5) a new leader loads `LOAD_PER_TURN` leases per turn. Source: etcd 3.4 `lease/lessor.go`,
 * `etcdserver/v3_server.go`.
 */
import type { Failure, MemberId, Result, Term } from '../../../platform/base/index.ts'
import type { TimeSkips } from '../../../platform/world/index.ts'
import type { LeaseChange, MvccStore } from '../../../storage/mvcc/index.ts'
import type { CommandKind, LeaseAnswer, LeaseQuery, PeerFrame } from '../../../protocol/wire/index.ts'
import { encodeLeaseCheckpoints, encodeLeaseExpiry, PARTIAL_EXPIRY } from '../../../protocol/wire/index.ts'
import { createLeaseRequests, type LeaseTimes } from './lease-requests.ts'
import { createLessor, type Lessor } from './lessor.ts'
import type { Transport } from '../types.ts'
import type { Expiry, ExpiryPlan } from '../types.ts'
import type { PendingRequests } from '../proposals/pending-requests.ts'

export const MAX_EXPIRING = 100
export const MAX_EXPIRING_KEYS = 400
const MAX_CHECKPOINTS = 500
const LOAD_PER_TURN = 2_000
/** The most leases that one turn checks for expiry. */
const MAX_SCANNED_PER_TURN = 2_000
/** Delay before the leader retries after a failed lease proposal. */
const RETRY_MS = 500
/**
 * Maximum keep-alives of one lease that wait for a log entry to commit. Beyond that the oldest is rejected and retried.
 */
export const MAX_WAITING = 64
/** Timeout for confirming leadership before answering lease requests. The sender has its own deadline. */
const CONFIRM_MS = 5_000

export type LeaseManagerEnvironment = {
  readonly group: Extract<PeerFrame, { type: 'leaseAsks' }>['group']
  readonly incarnation: bigint
  /** A new leader extends every lease by this much: it cannot know which keep-alives its predecessor acknowledged. */
  readonly extendMs: number
  /** Time after which an unanswered lease request to the leader is resent. */
  readonly retryAfterMs: number
  readonly now: () => number
  readonly skips?: () => TimeSkips | undefined
  readonly store: () => Pick<MvccStore, 'leases'>
  /** Whether lease expiry is suspended, because the cluster mirrors an etcd or the space is being restored. */
  readonly isExpirySuspended: () => boolean
  readonly admitExpiry?: (expiry: Expiry, done: (plan: ExpiryPlan) => void) => void
  readonly transport: Pick<Transport, 'sendControl'>
  /** Proposes a command of this server. `done` is called once the outcome is known, or is certain to stay unknown. */
  readonly propose: (kind: CommandKind, bytes: Uint8Array, done: (result: Result<unknown>) => void) => void
  /** ReadIndex barrier: calls `done` once leadership is confirmed and the commit index of that time is applied. */
  readonly confirm: (deadlineMs: number, done: (result: Result<void>) => void) => void
  readonly wake: () => void
}

/** Serves lease requests and expires leases. `nextDeadline` includes the next expiry or checkpoint. */
export interface LeaseManager extends PendingRequests {
  /**
   * Calls `done` exactly once, with undefined if there is no such lease. Failures: no-leader,
   * timed-out, too-many-requests.
   */
  request(
    query: Pick<LeaseQuery, 'renew' | 'lease'>,
    deadlineMs: number,
    done: (result: Result<LeaseTimes | undefined>) => void,
  ): void
  onRequests(from: MemberId, frame: Extract<PeerFrame, { type: 'leaseAsks' }>): void
  onReplies(frame: Extract<PeerFrame, { type: 'leaseAnswers' }>): void
  /** Drops the leader's lease state and resends pending lease requests. Call when the leader or term changes. */
  onLeadership(): void
  /** Resends lease requests that may have been lost on the way to the leader. */
  rewind(): void
  /** Updates the leader's expiry tracking after the store changes a lease. */
  onLease(change: LeaseChange): void
  /** Sends queued lease requests to the leader, which may be this server. */
  flushTo(leader: MemberId, isSelf: boolean): void
  /**
   * Expires leases and writes due checkpoints. `leads` is this server's term as leader; undefined until all earlier
   * terms are applied.
   */
  turn(leaderTerm: Term | undefined): void
}

/** Lease state that exists only on the leader. */
type LeadingLeases = {
  readonly term: Term
  readonly lessor: Lessor
  readonly leaveSkips: (() => void) | undefined
  /** The lease id after which a new leader continues loading stored leases. Undefined once all are loaded. */
  loadFrom: { readonly after: bigint | undefined } | undefined
  isExpiring: boolean
  isCheckpointing: boolean
  retryMs: number
  /**
   * Keep-alives waiting for their lease's TTL checkpoint to be cleared. Clearing is not yet proposed for the ids in
   * `toClear`.
   */
  readonly clearing: Map<bigint, ((reply: LeaseReply) => void)[]>
  toClear: bigint[]
  /** Renewals of expired leases, which are answered once the lease is revoked. */
  readonly awaitingRevocation: Map<bigint, ((reply: LeaseReply) => void)[]>
}

type LeaseReply = Omit<LeaseAnswer, 'number'>

const UNKNOWN: LeaseReply = { knowledge: 'unknown', grantedTtl: 0, remainingMs: 0 }
const REFUSED: LeaseReply = { knowledge: 'refused', grantedTtl: 0, remainingMs: 0 }

type ManagerState = LeaseManagerEnvironment & {
  /** Lease expiry state; undefined unless this server is the leader. */
  leading: LeadingLeases | undefined
}

export function createLeaseManager(environment: LeaseManagerEnvironment): LeaseManager {
  const { group, transport } = environment
  const queries = createLeaseRequests(environment.retryAfterMs)
  const manager: ManagerState = { ...environment, leading: undefined }
  const failAll = (error: Failure): void => {
    resign(manager)
    queries.failAll(error)
  }

  return {
    needLeader: () => queries.needLeader(),
    request(query, deadlineMs, done) {
      queries.add(query, deadlineMs, done)
    },
    onRequests(from, frame) {
      const { incarnation } = frame
      respondToAll(manager, frame.asks, (replies) => {
        // If the response is lost, the follower resends its lease requests.
        transport.sendControl(from, { type: 'leaseAnswers', group, incarnation, answers: replies })
      })
    },
    onReplies(frame) {
      if (frame.incarnation !== manager.incarnation) return
      for (const reply of frame.answers) queries.onReply(reply)
    },
    onLeadership() {
      resign(manager)
      queries.rewind()
    },
    rewind: () => queries.rewind(),
    onLease(change) {
      if (manager.leading === undefined) return
      manager.leading.lessor.onChange(change, manager.now())
      if (change.type !== 'revoked') return
      for (const waiting of [manager.leading.awaitingRevocation, manager.leading.clearing]) {
        const waiters = waiting.get(change.id) ?? []
        waiting.delete(change.id)
        for (const respond of waiters) respond(UNKNOWN)
      }
    },
    flushTo(leader, isSelf) {
      while (queries.isWaiting()) {
        const batch = queries.take(manager.now())
        if (batch.length === 0) continue
        if (isSelf) {
          respondToAll(manager, batch, (replies) => {
            for (const reply of replies) queries.onReply(reply)
            if (queries.hasPaused()) manager.wake()
          })
          continue
        }
        const frame = { type: 'leaseAsks', group, incarnation: manager.incarnation, asks: batch } as const
        if (transport.sendControl(leader, frame) !== 'sent') queries.retryLater(batch)
      }
    },
    turn(leaderTerm) {
      // When expiry resumes after cutover from etcd, every lease restarts with its full TTL, as after an election.
      if (leaderTerm === undefined || manager.isExpirySuspended()) return resign(manager)
      if (manager.leading === undefined || manager.leading.term !== leaderTerm) {
        resign(manager)
        manager.leading = startLeading(manager, leaderTerm)
      }
      load(manager, manager.leading)
      clearCheckpoints(manager, manager.leading)
      expire(manager, manager.leading)
      checkpoint(manager, manager.leading)
    },
    nextDeadline() {
      if (manager.leading === undefined) return queries.nextDeadline()
      const { lessor, isExpiring, isCheckpointing, retryMs } = manager.leading
      const expiry = isExpiring ? Number.POSITIVE_INFINITY : lessor.nextExpiry()
      const due = isCheckpointing ? Number.POSITIVE_INFINITY : lessor.nextCheckpoint()
      return Math.min(queries.nextDeadline(), Math.max(Math.min(expiry, due), retryMs))
    },
    hasPaused: () => queries.hasPaused(),
    resume: () => queries.resume(),
    expire: (nowMs) => queries.expire(nowMs),
    failWithoutLeader: failAll,
    failAll,
  }
}

function startLeading(manager: ManagerState, term: Term): LeadingLeases {
  const { extendMs, now, wake } = manager
  const skips = manager.skips?.()
  const lessor = createLessor(extendMs)
  const leaveSkips = skips?.join({
    dueInMs: () => lessor.firstExpiry((id) => skips.isKeptAlive(id)) - now(),
    onSkip(skippedMs) {
      lessor.age(skippedMs, (id) => skips.isKeptAlive(id))
      wake()
    },
  })
  return {
    term,
    lessor,
    leaveSkips,
    loadFrom: { after: undefined },
    isExpiring: false,
    isCheckpointing: false,
    retryMs: Number.NEGATIVE_INFINITY,
    clearing: new Map(),
    toClear: [],
    awaitingRevocation: new Map(),
  }
}

/** Drops the leader's lease state and rejects all waiting renewals. */
function resign(manager: ManagerState): void {
  if (manager.leading === undefined) return
  const { clearing, awaitingRevocation, leaveSkips } = manager.leading
  leaveSkips?.()
  manager.leading = undefined
  for (const waiting of [...clearing.values(), ...awaitingRevocation.values()])
    for (const respond of waiting) respond(REFUSED)
}

/** Loads the next batch of stored leases into the leader's expiry tracking. */
function load(manager: ManagerState, leading: LeadingLeases): void {
  if (leading.loadFrom === undefined) return
  let { after } = leading.loadFrom
  const nowMs = manager.now()
  const mayBeMore = manager.store().leases.visit(after, LOAD_PER_TURN, (lease) => {
    leading.lessor.add(lease, nowMs)
    after = lease.id
  })
  leading.loadFrom = mayBeMore ? { after } : undefined
  if (mayBeMore) manager.wake()
}

/** Loads a lease on demand, if a request for it arrives while a new leader is still loading leases. */
function ensureLoaded(manager: ManagerState, leading: LeadingLeases, id: bigint, nowMs: number): void {
  if (leading.loadFrom === undefined || leading.lessor.find(id) !== undefined) return
  const lease = manager.store().leases.get(id)
  if (lease !== undefined) leading.lessor.add(lease, nowMs)
}

function timesOf(manager: ManagerState, leading: LeadingLeases, id: bigint): LeaseReply {
  const tracked = leading.lessor.find(id)
  if (tracked === undefined) return UNKNOWN
  return {
    knowledge: 'known',
    grantedTtl: tracked.ttl,
    remainingMs: Math.max(0, Math.floor(tracked.expiryMs - manager.now())),
  }
}

/** Adds a keep-alive to those waiting on its lease. Returns whether it is the first. */
function addWaiter(
  waiting: Map<bigint, ((reply: LeaseReply) => void)[]>,
  id: bigint,
  respond: (reply: LeaseReply) => void,
): boolean {
  const others = waiting.get(id)
  if (others === undefined) {
    waiting.set(id, [respond])
    return true
  }
  others.push(respond)
  if (others.length > MAX_WAITING) others.shift()?.(REFUSED)
  return false
}

function respondTo(
  manager: ManagerState,
  leading: LeadingLeases,
  { lease, renew }: LeaseQuery,
  respond: (reply: LeaseReply) => void,
): void {
  const nowMs = manager.now()
  ensureLoaded(manager, leading, lease, nowMs)
  if (!renew) return respond(timesOf(manager, leading, lease))
  const renewal = leading.lessor.renew(lease, nowMs)
  switch (renewal) {
    case 'renewed':
      return respond(timesOf(manager, leading, lease))
    case 'unknown':
      return respond(UNKNOWN)
    case 'wait':
      addWaiter(leading.awaitingRevocation, lease, respond)
      return
    case 'clear':
      if (!addWaiter(leading.clearing, lease, respond)) return
      leading.toClear.push(lease)
      manager.wake()
      return
    default:
      renewal satisfies never
  }
}

/** Answers lease requests after confirming that this server was still leader when they arrived. */
function respondToAll(
  manager: ManagerState,
  queries: readonly LeaseQuery[],
  respond: (replies: readonly LeaseAnswer[]) => void,
): void {
  manager.confirm(manager.now() + CONFIRM_MS, (confirmed) => {
    const leading = manager.leading
    if (!confirmed.ok || leading === undefined) return respond(queries.map(({ number }) => ({ number, ...REFUSED })))
    // Lease responses that are available immediately are batched into one frame.
    let batch: LeaseAnswer[] | undefined = []
    for (const query of queries) {
      respondTo(manager, leading, query, (reply) => {
        if (batch === undefined) respond([{ number: query.number, ...reply }])
        else batch.push({ number: query.number, ...reply })
      })
    }
    if (batch.length > 0) respond(batch)
    batch = undefined
  })
}

/** Proposes a lease expiry or checkpoint as leader. If the term ends first, `done` is never called. */
function propose(
  manager: ManagerState,
  leading: LeadingLeases,
  {
    kind,
    bytes,
    release,
  }: { readonly kind: CommandKind; readonly bytes: Uint8Array; readonly release?: (() => void) | undefined },
  done: (isApplied: boolean) => void,
): void {
  manager.propose(kind, bytes, (result) => {
    release?.()
    if (manager.leading !== leading) return
    if (!result.ok) leading.retryMs = manager.now() + RETRY_MS
    done(result.ok)
    manager.wake()
  })
}

function expire(manager: ManagerState, leading: LeadingLeases): void {
  if (leading.isExpiring || manager.now() < leading.retryMs) return
  const nowMs = manager.now()
  const ids: bigint[] = []
  /** How many keys precede those of each lease. */
  const keysBefore: number[] = []
  const budget = { scans: MAX_SCANNED_PER_TURN, keys: MAX_EXPIRING_KEYS }
  while (ids.length < MAX_EXPIRING && budget.keys > 0) {
    const id = leading.lessor.takeExpired(nowMs, budget)
    if (id === undefined) break
    ids.push(id)
    keysBefore.push(MAX_EXPIRING_KEYS - budget.keys)
    manager.store().leases.visitKeys(id, undefined, MAX_EXPIRING_KEYS, () => void budget.keys--)
  }
  const [first, last] = [ids[0], ids.at(-1)]
  if (first === undefined || last === undefined) return
  leading.isExpiring = true
  if (manager.admitExpiry === undefined) return expireWhole(manager, leading, ids)
  const large = budget.keys > 0 ? undefined : { id: last, earlierKeys: keysBefore.at(-1) ?? 0 }
  return manager.admitExpiry({ ids, large }, (plan) => {
    if (manager.leading !== leading) return 'release' in plan ? plan.release() : undefined
    if ('release' in plan) return expireWhole(manager, leading, ids, plan.release)
    const { maxKeys } = plan
    // The leases that fit must not wait for the others: they may be locks.
    const wholeCount = keysBefore.findLastIndex((keyCount) => keyCount <= maxKeys)
    const isPartial = wholeCount === 0 && maxKeys > 0
    for (const id of ids.slice(isPartial ? 1 : wholeCount)) leading.lessor.retry(id, manager.now() + RETRY_MS)
    if (!isPartial) return expireWhole(manager, leading, ids.slice(0, wholeCount))
    const bytes = PARTIAL_EXPIRY.encode({ term: leading.term, id: first, maxKeys })
    return propose(manager, leading, { kind: 'partialExpiry', bytes }, () => {
      leading.isExpiring = false
      leading.lessor.retry(first, manager.now() + RETRY_MS)
    })
  })
}

function expireWhole(
  manager: ManagerState,
  leading: LeadingLeases,
  ids: readonly bigint[],
  release?: () => void,
): void {
  if (ids.length === 0) {
    leading.isExpiring = false
    return manager.wake()
  }
  const command = { kind: 'leaseExpiry', bytes: encodeLeaseExpiry({ term: leading.term, ids }), release } as const
  return propose(manager, leading, command, (isApplied) => {
    leading.isExpiring = false
    if (!isApplied) for (const id of ids) leading.lessor.retry(id, leading.retryMs)
  })
}

function checkpoint(manager: ManagerState, leading: LeadingLeases): void {
  if (leading.isCheckpointing || manager.now() < leading.retryMs) return
  const checkpoints = leading.lessor.takeCheckpoints(
    manager.now(),
    MAX_CHECKPOINTS,
    (id) => leading.clearing.has(id),
    MAX_SCANNED_PER_TURN,
  )
  if (checkpoints.length === 0) return
  leading.isCheckpointing = true
  propose(
    manager,
    leading,
    { kind: 'leaseCheckpoints', bytes: encodeLeaseCheckpoints({ term: leading.term, checkpoints }) },
    () => {
      leading.isCheckpointing = false
    },
  )
}

/** Proposes clearing leases' TTL checkpoints, so that the keep-alives waiting for that can be acknowledged. */
function clearCheckpoints(manager: ManagerState, leading: LeadingLeases): void {
  const ids = leading.toClear
  // Wait for any TTL checkpoint in flight: it could commit after the clearing entry and undo it.
  if (ids.length === 0 || leading.isCheckpointing) return
  leading.toClear = []
  const checkpoints = ids.map((id) => ({ id, remaining: 0 }))
  propose(
    manager,
    leading,
    { kind: 'leaseCheckpoints', bytes: encodeLeaseCheckpoints({ term: leading.term, checkpoints }) },
    (isApplied) => {
      for (const id of ids) {
        const waiting = leading.clearing.get(id) ?? []
        leading.clearing.delete(id)
        const reply = isApplied ? timesOf(manager, leading, id) : REFUSED
        for (const respond of waiting) respond(reply)
      }
    },
  )
}
