/**
 * The types of the Raft state machine's interface: messages, inputs and Ready. Ready also defines the order in which
 * the caller must persist, send and apply.
 */
import type { LogIndex, MemberId, Term } from '../platform/base/index.ts'

/**
 * One entry of the replicated log. The data of a 'normal' entry belongs to the state machine, and is empty for the
 * no-op of a new leader. The data of a 'config' entry is an encoded Config, followed by what the proposer of the change
 * has added (`decodeConfigEntry`).
 */
export type Entry = {
  readonly index: LogIndex
  readonly term: Term
  readonly type: 'normal' | 'config'
  readonly data: Uint8Array
}

/**
 * A configuration of a group. If `votersOutgoing` is not empty the configuration is joint, and decisions need a
 * majority of both sets of voters. `learnersNext` become learners when the joint phase ends. All lists are sorted by id
 * and have no duplicates.
 */
export type Config = {
  readonly voters: readonly MemberId[]
  readonly votersOutgoing: readonly MemberId[]
  readonly learners: readonly MemberId[]
  readonly learnersNext: readonly MemberId[]
  /** The leader ends the joint phase by itself as soon as this configuration is committed. */
  readonly autoLeave: boolean
  /** The cluster feature level required from this entry on. Raft only carries it forward. Omitted for 0. */
  readonly level?: number
}

/** The Raft state that must survive a crash, besides the log entries. */
export type HardState = {
  readonly term: Term
  readonly vote: MemberId | undefined
  readonly commit: LogIndex
  /** Duration of a leader lease that this server may have granted. Omitted if none. */
  readonly promiseMs?: number
}

export type SnapshotMeta = { readonly index: LogIndex; readonly term: Term; readonly config: Config }

type Envelope = { readonly from: MemberId; readonly to: MemberId; readonly term: Term }

/**
 * A message between two Raft nodes of one group. The wire format mirrors this type. Terms and indexes are as in the
 * Raft paper, and `round` is the heartbeat round of dissertation section 6.4.
 */
export type RaftMessage = Envelope &
  (
    | {
        readonly type: 'vote'
        /**
         * A pre-vote asks whether the candidate would get the vote, without disturbing a leader (dissertation 9.6).
         * `term` is then the next term.
         */
        readonly preVote: boolean
        /**
         * The leader has asked for this election with TimeoutNow, so followers vote even if they have heard from it
         * recently.
         */
        readonly transfer: boolean
        readonly lastIndex: LogIndex
        readonly lastTerm: Term
      }
    | { readonly type: 'voteReply'; readonly preVote: boolean; readonly granted: boolean }
    | {
        readonly type: 'append'
        readonly prevIndex: LogIndex
        readonly prevTerm: Term
        readonly commit: LogIndex
        readonly entries: readonly Entry[]
      }
    | {
        readonly type: 'appendReply'
        /**
         * If the append was accepted, the last index that matches the leader's log and is durable. If rejected, the
         * `prevIndex` that did not match.
         */
        readonly index: LogIndex
        readonly rejected: boolean
        /**
         * If the append was rejected, the leader may retry at or below this index, which has the term `hintTerm` in the
         * follower's log.
         */
        readonly hintIndex: LogIndex
        readonly hintTerm: Term
      }
    | {
        readonly type: 'heartbeat'
        readonly commit: LogIndex
        /** The newest ReadIndex round that an answer to this heartbeat confirms, or 0 for none. */
        readonly round: number
        /** The requested leader lease duration, or 0 for none (`leader-lease.ts`). */
        readonly promiseMs: number
      }
    /** `isPromised`: the sender has durably granted the requested leader lease. */
    | { readonly type: 'heartbeatReply'; readonly round: number; readonly isPromised: boolean }
    /**
     * Tells a follower which of its acknowledged entries are committed. It needs no answer, because heartbeats repeat
     * the commit index.
     */
    | { readonly type: 'commit'; readonly commit: LogIndex }
    /**
     * In a Ready, this asks the caller to stream a snapshot to the follower and report `snapshotSent`. As an input, it
     * means that the caller has staged a received snapshot, and Raft decides whether to install it.
     */
    | { readonly type: 'snapshot'; readonly meta: SnapshotMeta }
    /**
     * A follower's ReadIndex request to the leader. `context` is its id, which must not repeat across the follower's
     * restarts.
     */
    | { readonly type: 'readIndex'; readonly context: number }
    | { readonly type: 'readIndexReply'; readonly context: number; readonly index: LogIndex; readonly refused: boolean }
    | { readonly type: 'timeoutNow' }
  )

export type ConfigChange = {
  /** The complete new membership. Raft uses joint consensus unless at most one voter changes. */
  readonly voters: readonly MemberId[]
  readonly learners: readonly MemberId[]
  /** Raises the cluster feature level. A lower value is ignored. */
  readonly level?: number
}

/** All inputs of a Raft node. The current time is a separate argument of `Raft.step`. */
export type RaftInput =
  /** Time has passed, and `nextDeadline()` may have been reached. */
  | { readonly type: 'tick' }
  | { readonly type: 'message'; readonly message: RaftMessage }
  /** Proposes log entries, which are appended in order, all or none. Only the leader accepts proposals. */
  | { readonly type: 'propose'; readonly data: readonly Uint8Array[] }
  /**
   * Changes the membership. `context` is stored with the configuration in the log entry, or in the first of two if the
   * change is joint. It has at most 64 KiB, and the core does not interpret it.
   */
  | { readonly type: 'changeConfig'; readonly change: ConfigChange; readonly context?: Uint8Array }
  /** Ends the joint phase of a configuration whose `autoLeave` is false. */
  | { readonly type: 'leaveJoint' }
  /**
   * Requests the read index for a linearizable read (ReadIndex). The answer comes in `Ready.reads` or
   * `Ready.readsRefused` with the same context, which must be unique among open requests. If a message is lost no
   * answer comes, and the caller must retry.
   */
  | { readonly type: 'readIndex'; readonly context: number }
  | { readonly type: 'transferLeadership'; readonly to: MemberId }
  /**
   * Steps down without choosing a successor, for a leader that can neither write nor read its log. Only a leader
   * accepts it.
   */
  | { readonly type: 'stepDown' }
  /** Starts an election as if the timeout had expired. Ignored while this member has granted a leader lease. */
  | { readonly type: 'campaign' }
  /**
   * Everything in the Ready with this number, and in earlier ones, is durable. `term` and `index` are those of its last
   * entry, or of its snapshot if it has no entries. The report has no effect on what was rewritten since, or if that
   * Ready had nothing to persist.
   */
  | { readonly type: 'persisted'; readonly ready: number; readonly term: Term; readonly index: LogIndex }
  /** The state machine has applied everything up to `index`. */
  | { readonly type: 'applied'; readonly index: LogIndex }
  /**
   * Delivers the entries that `Ready.entriesWanted` asked to read from disk. `undefined` means that they are compacted.
   */
  | {
      readonly type: 'entriesRead'
      readonly to: MemberId
      readonly from: LogIndex
      readonly entries: readonly Entry[] | undefined
    }
  /** The snapshot at `index` was streamed to `to` completely, or the stream failed. */
  | { readonly type: 'snapshotSent'; readonly to: MemberId; readonly index: LogIndex; readonly ok: boolean }
  /** Entries up to `index` are in a durable checkpoint and may be removed from the log. The core forgets them too. */
  | { readonly type: 'compacted'; readonly index: LogIndex }
  /**
   * The connection to the leader closed, so this follower need not wait for an election timeout. Followers campaign
   * `stepMs` apart to avoid a split vote, after any lease they granted has expired.
   */
  | { readonly type: 'leaderLost'; readonly stepMs: number }
  /** Clients on follower `at` are waiting for it to apply entries, so its appends are not delayed until `untilMs`. */
  | { readonly type: 'clientsWait'; readonly at: MemberId; readonly untilMs: number }
  /** The transport has lost messages to this peer. The core probes it instead of pipelining appends. */
  | { readonly type: 'unreachable'; readonly to: MemberId }
  /** The transport has a new connection to this peer. A leader sends it a heartbeat at once. */
  | { readonly type: 'reachable'; readonly to: MemberId }

export type Role = 'follower' | 'preCandidate' | 'candidate' | 'leader'

export type LeadershipChange = {
  readonly role: Role
  readonly leader: MemberId | undefined
  readonly term: Term
  /** If this node just stepped down: when a quorum last answered it. */
  readonly ledUntilMs?: number | undefined
}

/**
 * The work that the replica must do after some inputs, in this order:
 *  1. `messages` may be sent at once, while the disk works.
 *  2. `snapshot`, then `entries` and `hardState` are made durable in one batch, after those of every earlier Ready.
 *  3. Only then `messagesAfterPersist` may be sent, and the input `persisted` is stepped.
 *  4. The entries in `committed` may be applied at once, because they are committed and durable here.
 *
 * Several Readies may wait for the disk. They become durable in the order of `number`.
 */
export type Ready = {
  readonly number: number
  readonly messages: readonly RaftMessage[]
  readonly snapshot: SnapshotMeta | undefined
  /** New entries. Existing entries from `entries[0].index` on are truncated first. */
  readonly entries: readonly Entry[]
  readonly hardState: HardState | undefined
  readonly messagesAfterPersist: readonly RaftMessage[]
  /** Entries to apply, with both bounds included. Recent entries are in `Raft.tail`, older ones only in the log. */
  readonly committed: { readonly from: LogIndex; readonly to: LogIndex } | undefined
  readonly entriesWanted: readonly {
    readonly to: MemberId
    readonly from: LogIndex
    readonly through: LogIndex
    readonly maxBytes: number
  }[]
  /** Reads that may be served as soon as everything up to `index` is applied here. */
  readonly reads: readonly { readonly context: number; readonly index: LogIndex }[]
  /**
   * The contexts of ReadIndex requests that failed because leadership could not be confirmed. The caller may retry
   * them.
   */
  readonly readsRefused: readonly number[]
  /** The new role, leader and term, if one of them has changed since the last Ready. */
  readonly change: LeadershipChange | undefined
}

export type LazyReplicationOptions = {
  /** Maximum delay of a lazily replicated entry. */
  readonly delayMs: number
  /**
   * Returns a member's failure-domain distance: the higher, the fewer failures hit both servers. Appends to a member at
   * an unknown distance are never delayed.
   */
  readonly distanceTo: (member: MemberId) => number | undefined
}

export type RaftOptions = {
  readonly id: MemberId
  /**
   * The time without a message from a leader after which a follower starts an election. Each wait is drawn from [1, 2)
   * times this value. etcd's default is 1000.
   */
  readonly electionTimeoutMs: number
  /** The interval of heartbeats, at most a fifth of the election timeout. etcd's default is 100. */
  readonly heartbeatIntervalMs: number
  /**
   * Heartbeats are due at whole multiples of the interval. Those of many groups of one server then leave together,
   * because all of them have the same clock.
   */
  readonly alignHeartbeats?: boolean
  /**
   * Of two servers that ask for pre-votes at once, one gives up, because a split vote costs another timeout. Election
   * timeouts often coincide over long round trips, and on hosts that round timers to a grid.
   */
  readonly breakPreVoteTies?: boolean
  readonly preVote: boolean
  readonly checkQuorum: boolean
  /** Maximum clock drift between members. Only lease reads rely on it (`Raft.leaseReadIndex`). */
  readonly maxDriftPpm: number
  /** The largest size of one append message. */
  readonly maxAppendBytes: number
  /** Flow control: the maximum number and size of unacknowledged appends per follower. */
  readonly maxInflightMessages: number
  readonly maxInflightBytes: number
  /**
   * Maximum size of proposals not yet both committed and durable on the leader. Each counts 16 bytes beside its data. A
   * proposal above the limit fails with too-many-requests, unless it is the only one.
   */
  readonly maxUncommittedBytes: number
  /**
   * Maximum size of the in-memory cache of recent log entries. Older ones are read from disk via `Ready.entriesWanted`.
   * Entries that are not durable yet always stay in memory.
   */
  readonly maxTailBytes: number
  /**
   * How many entries stay in that cache once they are applied and, on a leader, replicated to all. They spare a new
   * leader a disk read for a follower that is a little behind. Default: all that fit.
   */
  readonly spareTailEntries?: number
  /** Enables lazy replication: small appends to followers outside the quorum are delayed and batched (`lazy-replication.ts`). */
  readonly spares?: LazyReplicationOptions | undefined
  /**
   * Whether a follower with an empty log gets a snapshot, although the log is complete. Replaying costs it the group's
   * whole history. May be true only once the state machine has applied an entry. Default: never.
   */
  readonly prefersSnapshot?: () => boolean
  /** Returns a random number in [0, 1), for election timeouts and for the first request id of forwarded reads. */
  readonly random: () => number
}

/** The state with which a Raft node starts, as recovered from the write-ahead log. */
export type RaftStart = {
  readonly hardState: HardState
  /**
   * The position up to which the log is compacted, with the configuration that is in force there. A new group has index
   * 0.
   */
  readonly snapshot: SnapshotMeta
  /** Config entries in the log above `snapshot.index`, oldest first. */
  readonly configEntries: readonly Entry[]
  /** Runs of equal term in the log above `snapshot.index`, oldest first. */
  readonly termRuns: readonly { readonly term: Term; readonly firstIndex: LogIndex }[]
  readonly lastIndex: LogIndex
  /** The last index that the state machine has durably applied. It is at least snapshot.index. */
  readonly applied: LogIndex
}
