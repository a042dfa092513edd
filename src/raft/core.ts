/** The state of one Raft node, including the contents of the next Ready. The other files are functions over it. */
import { invariant, logIndex, type LogIndex, type MemberId, type Term } from '../platform/base/index.ts'
import { createLogView, type LogView } from './log-view.ts'
import type { Progress } from './progress.ts'
import type { LeaderReads } from './read-index-queue.ts'
import type { HardState, RaftMessage, RaftOptions, RaftStart, Ready, Role, SnapshotMeta } from './types.ts'

type Body<T> = T extends unknown ? Omit<T, 'from' | 'to' | 'term'> : never
export type MessageBody = Body<RaftMessage>
export type MessageOf<Type extends RaftMessage['type']> = Extract<RaftMessage, { type: Type }>

/** A Ready whose disk write is still in flight: it has not been reported as `persisted` yet. */
export type Outstanding = {
  readonly number: number
  readonly term: Term
  readonly vote: MemberId | undefined
  /** The index up to which the current log is durable once this Ready is. Lowered if the log is truncated meanwhile. */
  last: LogIndex
  readonly snapshot: boolean
  /** The duration of the leader lease grant that this Ready persists, or 0. */
  readonly promiseMs: number
  /**
   * The `persisted` report must name this position: the last entry of the Ready, or its snapshot if it has no entries.
   */
  readonly written: { readonly index: LogIndex; readonly term: Term } | undefined
}

export type Transfer = { readonly to: MemberId; readonly deadline: number; sent: boolean }

export type Core = {
  readonly id: MemberId
  readonly options: RaftOptions
  readonly log: LogView
  now: number

  term: Term
  vote: MemberId | undefined
  commit: LogIndex
  applied: LogIndex
  role: Role
  leader: MemberId | undefined
  /** When the leader was last heard. Vote requests are ignored for an election timeout afterwards. */
  leaderContactMs: number
  electionDeadline: number
  readonly votes: Map<MemberId, boolean>
  /** This server is campaigning because it rejected a pre-vote from a candidate with a shorter log. */
  isSubstituteCandidate: boolean
  /** Expiry of the lease granted to a leader. Until then this server neither votes nor campaigns (`leader-lease.ts`). */
  leaseGrantedUntil: number
  /** Duration of the granted leader lease. */
  promiseMs: number

  // When the leader's next heartbeat is due. The fields from here on are mostly leader-only state.
  heartbeatDeadline: number
  /** Set on stepping down: when a quorum last answered this leader. */
  ledUntilMs: number | undefined
  /** ReadIndex first sends heartbeats only to a minimal quorum. At this deadline it sends them to all followers. */
  readsDeadline: number
  /** The newest heartbeat round that must be acknowledged by `readsDeadline`, or else all followers are asked. */
  readsWatched: number
  quorumDeadline: number
  readonly progress: Map<MemberId, Progress>
  reads: LeaderReads | undefined
  transfer: Transfer | undefined
  /** Heartbeats request a leader lease until this time, because of a recent lease read. */
  leaseWantedUntil: number
  /** Set once TimeoutNow was sent in this term. It may arrive late, so the leader lease is void for the whole term. */
  isLeaseVoid: boolean
  /** The last index and size of each proposal batch that is not yet both committed and durable on the leader. */
  uncommitted: { readonly last: LogIndex; readonly sizeBytes: number }[]
  uncommittedBytes: number
  /** Total bytes ever proposed. Compared with `Progress.sentBytes` to see what a follower has not been sent. */
  proposedBytes: number
  /** When appends delayed by lazy replication are due (`lazy-replication.ts`), or Infinity. */
  heldUntilMs: number

  // ReadIndex requests that this follower forwarded to the leader: maps each message's request id to the caller's
  // context.
  readonly forwarded: Map<number, number>
  nextForward: number

  // The contents of the next Ready.
  messages: RaftMessage[]
  messagesAfterPersist: RaftMessage[]
  snapshot: SnapshotMeta | undefined
  entriesWanted: Ready['entriesWanted'][number][]
  readsDone: Ready['reads'][number][]
  readsRefused: number[]
  changed: boolean

  // What earlier Readies have already passed to the caller, so that the next Ready contains only new work.
  readyNumber: number
  handedLast: LogIndex
  handedState: HardState
  handedCommit: LogIndex
  outstanding: Outstanding[]
  durableTerm: Term
  durableGrantMs: number
}

export function createCore(options: RaftOptions, start: RaftStart, now: number): Core {
  const { hardState, snapshot, lastIndex, applied } = start
  const { promiseMs = 0 } = hardState
  invariant(applied >= snapshot.index, 'start-applied-covers-base', () => `${applied}, base ${snapshot.index}`)
  const commit = logIndex(Math.max(hardState.commit, applied))
  invariant(commit <= lastIndex, 'start-commit-within-log', () => `commit ${commit}, last ${lastIndex}`)
  const core: Core = {
    id: options.id,
    options,
    log: createLogView(start, options.maxTailBytes),
    now,
    term: hardState.term,
    vote: hardState.vote,
    commit,
    applied,
    role: 'follower',
    leader: undefined,
    leaderContactMs: Number.NEGATIVE_INFINITY,
    electionDeadline: 0,
    votes: new Map(),
    isSubstituteCandidate: false,
    // A leader lease may have been granted just before the restart, so honour it for its full duration.
    leaseGrantedUntil: promiseMs > 0 ? now + promiseMs : Number.NEGATIVE_INFINITY,
    promiseMs,
    heartbeatDeadline: 0,
    ledUntilMs: undefined,
    readsDeadline: Number.POSITIVE_INFINITY,
    readsWatched: 0,
    quorumDeadline: 0,
    progress: new Map(),
    reads: undefined,
    transfer: undefined,
    leaseWantedUntil: Number.NEGATIVE_INFINITY,
    isLeaseVoid: false,
    uncommitted: [],
    uncommittedBytes: 0,
    proposedBytes: 0,
    heldUntilMs: Number.POSITIVE_INFINITY,
    forwarded: new Map(),
    // Ids of forwarded reads start at random, so that a reply meant for a previous incarnation matches no current
    // request.
    nextForward: Math.floor(options.random() * 2 ** 52),
    messages: [],
    messagesAfterPersist: [],
    snapshot: undefined,
    entriesWanted: [],
    readsDone: [],
    readsRefused: [],
    changed: true,
    readyNumber: 0,
    handedLast: lastIndex,
    handedState: hardState,
    handedCommit: applied,
    outstanding: [],
    durableTerm: hardState.term,
    durableGrantMs: promiseMs,
  }
  resetElectionDeadline(core)
  return core
}

export function resetElectionDeadline(core: Core): void {
  const randomTimeoutMs = core.now + core.options.electionTimeoutMs * (1 + core.options.random())
  core.electionDeadline = Math.max(randomTimeoutMs, core.leaseGrantedUntil)
}

export function message(core: Core, to: MemberId, body: MessageBody, term: Term = core.term): RaftMessage {
  // Keep the envelope fields first: V8 takes ten times as long to add them after spreading message bodies of many
  // shapes.
  return { from: core.id, to, term, ...body }
}

/** Sends a message without waiting for the disk. It must not depend on this server's log or vote. */
export function send(core: Core, to: MemberId, body: MessageBody): void {
  core.messages.push(message(core, to, body))
}

/** Sends a message that depends on this server's log or vote, as soon as these are durable. */
export function sendOnceDurable(core: Core, to: MemberId, body: MessageBody): void {
  core.messagesAfterPersist.push(message(core, to, body))
}

/** Sends a message that depends only on the present term: at once if the term is durable, else after it is. */
export function sendOnceTermIsDurable(core: Core, to: MemberId, body: MessageBody): void {
  if (core.durableTerm >= core.term) send(core, to, body)
  else sendOnceDurable(core, to, body)
}

/** Whether a snapshot was installed that is not durable yet. Elections, commits and later entries must wait for it. */
export function snapshotPending(core: Core): boolean {
  return core.snapshot !== undefined || core.outstanding.some((ready) => ready.snapshot)
}

/** Truncates the log above `index`, and drops pending acknowledgements of the removed entries. */
export function truncateLog(core: Core, index: LogIndex): void {
  core.log.truncate(index)
  if (core.handedLast > index) core.handedLast = index
  capOutstanding(core, index)
  core.messagesAfterPersist = core.messagesAfterPersist.filter(
    (sent) => sent.type !== 'appendReply' || sent.rejected || sent.index <= index,
  )
}

/**
 * Keeps in-flight disk writes from marking entries above `index` as durable: those entries have since been replaced.
 */
export function capOutstanding(core: Core, index: LogIndex): void {
  for (const ready of core.outstanding) if (ready.last > index) ready.last = index
}
