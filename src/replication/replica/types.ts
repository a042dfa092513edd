/** The interfaces between a replica and its server. */
import type {
  Failure,
  GroupId,
  HistogramReader,
  LogIndex,
  MemberId,
  Result,
  SpaceId,
  Term,
} from '../../platform/base/index.ts'
import type { Engine, EngineReader, EngineSnapshot, Share } from '../../storage/engine/index.ts'
import type { RecoveredGroup, WriteAheadLog } from '../../storage/wal/index.ts'
import type { LeaseTimes } from './leases/lease-requests.ts'
import type {
  CacheBudget,
  HashKind,
  JobOutcomes,
  KeysHash,
  MvccStore,
  QueueMetrics,
  WatchHub,
  WatchStats,
} from '../../storage/mvcc/index.ts'
import type { Auth } from './auth/auth.ts'
import type { Clocks } from './cluster-time.ts'
import type { UserPermissions } from './spaces/space-permissions.ts'
import type { Locks } from './spaces/lock-table.ts'
import type { ServerMarks } from './spaces/server-marks.ts'
import type { Tombstone } from './spaces/tombstones.ts'
import type { UserNumbers } from './spaces/user-numbers.ts'
import type { Config, RaftMessage, RaftOptions, RaftStart, RaftBasicStatus, Ready, Role } from '../../raft/index.ts'
import type { AlarmMember } from '../../protocol/etcd/index.ts'
import type {
  ClusterRestore,
  ClientSession,
  CommandKind,
  CommandUser,
  FollowRecord,
  ClusterIdentity,
  MetadataRecord,
  ShardBounds,
  ShardSplits,
  PeerFrame,
  ScalingRecord,
  SpaceRecord,
} from '../../protocol/wire/index.ts'
import type { Tasks, Uptime } from '../../platform/tasks/index.ts'
import type { Membership } from './members/members.ts'
import type { WriteAvailabilityEvent } from './maintenance/write-availability.ts'

/** An encoded response without its header, and the store's revision after it. */
export type Answer = { readonly body: Uint8Array; readonly revision: number }

/** How a replica reaches its peers. Nothing is queued: what cannot be sent at once is dropped. */
export interface Transport {
  /** Sends a Raft message, batched with those of other groups into one frame per member and turn. */
  sendRaft(to: MemberId, message: RaftMessage): void
  /** Sends a frame on the control connection, such as a forwarded proposal or its rejection. */
  sendControl(to: MemberId, frame: PeerFrame): 'sent' | 'full' | 'down'
  /** Sends a frame of a snapshot on the bulk connection. After 'full', wait for `onBulkDrain`. */
  sendBulk(to: MemberId, frame: PeerFrame): 'sent' | 'full' | 'down'
}

export type ReplicaOptions = {
  readonly group: GroupId
  /** The name of the group's space, for error messages. `default` if it is left out. */
  readonly name?: string
  readonly space: SpaceId
  readonly self: MemberId
  /** This server's incarnation: increases with every start and is durable before use. */
  readonly incarnation: bigint
  readonly raft: Omit<RaftOptions, 'id' | 'random' | 'spares'>
  /** Lazy replication: how long a leader may delay appends to followers outside the quorum. Default 0: never. */
  readonly spareCopyDelayMs?: number
  /** The founding members of a new group, identical on all of them; undefined when joining an existing group. */
  readonly bootstrap: readonly { readonly id: MemberId; readonly name: string }[] | undefined
  /** Bootstraps the group with authentication and this root password hash. Must be equal on all founding members. */
  readonly rootPasswordHash?: string | undefined
  /** The initial key range of a new shard. Must be equal on all founding members. */
  readonly bounds?: ShardBounds | undefined
  /** Whether this is a child shard, which rejects clients until it has received its keys from its parent. */
  readonly isChild?: boolean | undefined
  /**
   * Whether the space was created for a restore from backup, and rejects clients until it finishes. Equal on all
   * replicas.
   */
  readonly isReserved?: boolean | undefined
  /** Whether the space can do without this voter. Asked as its removal enters the log. Default: it can. */
  readonly isSpareVoter?: (replica: MemberId) => boolean
  /** Whether this replica of a space is on a server that gets its votes last, and so stays a learner. */
  readonly isOnNewcomer?: (replica: MemberId) => boolean
  /** How many entries the log keeps below the engine's durable index, for followers that are a little behind. */
  readonly keepEntries: number
  /** Above this size in bytes, the log no longer retains entries for lagging followers. */
  readonly maxHeldLogBytes: number
  /** How many bytes of existing values one time slice may change. It follows the free disk. */
  readonly maxSliceBytes?: () => number
  /** Bounds the work of an expiry, and checks that the disk has room for it. */
  readonly admitExpiry?: (store: () => StoreView | undefined, expiry: Expiry, done: (plan: ExpiryPlan) => void) => void
  /** The memory of each of the store's read caches. */
  readonly cacheBytes?: number
  /** The memory of the columns that queries of tables cache. The replicas share it. */
  readonly tableCacheBudget?: CacheBudget
  /** The free space of the log's disk. Unless it is known, the log is not held beyond that size for a snapshot. */
  readonly freeDiskBytes?: () => number | undefined
  /** How far each group of this server lets the log exceed that size. The replicas share and update it. */
  readonly logAllowances?: Map<GroupId, number>
  /** Maximum pending proposals on this server, up to 32768. More are rejected with `too-many-requests`. */
  readonly maxPendingProposals: number
  /** Maximum total size of pending proposals. */
  readonly maxPendingBytes: number
  /** Maximum pending linearizable reads. More are rejected with `too-many-requests`. */
  readonly maxPendingReads: number
  /** Interval of the leader's hash check across replicas. Default: never. */
  readonly compareIntervalMs?: number
  /** A snapshot stream without progress for this long is aborted. */
  readonly snapshotTimeoutMs: number
  /**
   * Rounds timers up to multiples of this, so that many groups' heartbeats share one frame per server. Default: no
   * rounding.
   */
  readonly timerGridMs?: number
  /**
   * Fast failover: if the connection to the leader drops, followers campaign in turn at this interval. Default: wait
   * for the election timeout.
   */
  readonly leaderLostStepMs?: number
  /**
   * Work that a large write may do per time slice, in steps of mvcc's `Slice`. The default, 5,000, takes a few
   * milliseconds.
   */
  readonly stepsPerSlice?: number
}

export type ReplicaEnvironment = {
  readonly log: WriteAheadLog
  readonly engine: Engine
  readonly transport: Transport
  /** This group's state recovered from the WAL, or undefined if the WAL does not contain the group. */
  readonly recovered: RecoveredGroup | undefined
  /** Background task scheduler. Without it the periodic hash check never runs. */
  readonly tasks?: Tasks
  /** Called when the applied membership has changed, and when it is first known. */
  readonly onMembers: (membership: Membership) => void
  /** Called when the applied catalogue of spaces has changed. */
  readonly onSpaces?: () => void
  /** Called, in place of handling a message, if the data directory has provably gone back in time. */
  readonly onOutdated?: (evidence: string) => void
  /** Called when the metadata that data servers follow has changed, once `metadataSince` has been used. */
  readonly onMetadata?: () => void
  /** Whether the server may hold blobs. Like replicas, they must move before it leaves the cluster. */
  readonly mayHaveBlobs?: (server: MemberId) => boolean
  readonly onChange: (change: { role: Role; leader: MemberId | undefined; term: Term }) => void
  /** Called on the leader when the group's write availability changes. */
  readonly onWrites?: (event: WriteAvailabilityEvent) => void
  /** Called on the leader with the counts of completed and failed queue jobs. */
  readonly onJobOutcomes?: (outcomes: readonly JobOutcomes[]) => void
  /** Tracks members' feature levels. Omitted for groups whose Raft configuration has no feature level. */
  readonly levels?: GroupLevels | undefined
  readonly observer?: ReplicaObserver | undefined
  /**
   * The members' wall clocks, whose median is the cluster time. Without them the replica cannot timestamp transactions.
   */
  readonly clocks?: () => Clocks
  /** While it returns an error, this server proposes only changes of membership. Others wait, or fail with it at their deadline. */
  readonly floorRefusal?: () => Failure | undefined
  /**
   * Distance to another replica: 0 on the same machine, 1 in the same zone, else 2. Appends are never delayed if it is
   * unknown.
   */
  readonly distanceTo?: (replica: MemberId) => number | undefined
  /** Called once the WAL has the group. The replica neither votes nor acknowledges anything until `start` is called. */
  readonly beforeStart?: (start: () => void) => void
  readonly ownerLease?: OwnerLease | undefined
}

/** Fences a server that one outside its Raft groups can replace, by restoring its archive. No quorum would notice that. */
export interface OwnerLease {
  /** For this long no successor can serve. Infinity while the server has peers. */
  remainingMs(): number
  /** No successor had served this long ago. Zero while the lease lasts. */
  stalenessMs(): number
  /** Renews an expired lease. Errors: no-leader. */
  confirm(deadlineMs: number, done: (result: Result<void>) => void): void
  /** Defined once the lease has been expired for so long that streams should fail over. */
  loss(): Failure | undefined
  /** Calls `listener` after each renewal, and every second. Returns an unsubscribe function. */
  onUpdate(listener: () => void): () => void
}

/** `roomBytes` of a Raft snapshot's keys and values fitted on the disk of the follower `to`, and the rest did not. */
export type OversizedSnapshot = {
  readonly to: MemberId
  readonly roomBytes: number
  /** Whether the follower has rejected the snapshot before this one too. */
  readonly isRepeated: boolean
}

/** Links a group's feature level (platform/base/feature-levels.ts) to the server's peer connections. */
export type GroupLevels = {
  /** The highest feature level that the member supports. Undefined if it has not been heard from. */
  of(member: MemberId): number | undefined
  /** Whether the member has reported its feature level since this server started. */
  hasReported(member: MemberId): boolean
  /**
   * Called with the feature level of the newest configuration, committed or not. From then on nothing may be sent to a
   * member that does not support it.
   */
  inForce(level: number): void
}

/** Hooks for checking Raft invariants from outside. Each must return at once and may only read applied state. */
export type ReplicaObserver = {
  /** Called when the replica starts, with its recovered Raft state. */
  started(self: MemberId, start: RaftStart): void
  /** Called when the replica starts, with the state that it has found. */
  recovered?(index: LogIndex, engine: EngineReader, store: MvccStore): void
  /** Called with each Ready before it is processed. */
  ready(ready: Ready, status: RaftBasicStatus): void
  /** Called once this Ready and all earlier ones are durable, before the dependent messages are sent. */
  persisted(ready: number): void
  /** Called after a batch of log entries, or a received snapshot, has been applied. */
  applied(index: LogIndex, engine: EngineReader, store: MvccStore): void
}

/** A command's body as the proposing server has decoded it, so that it need not do so again. Nothing may modify `value`. */
export type DecodedBody = { readonly codec: object; readonly value: unknown }

/** The leases of one command. Only the last can have many keys, and is then `large`. */
export type Expiry = {
  readonly ids: readonly bigint[]
  readonly large: { readonly id: bigint; readonly earlierKeys: number } | undefined
}

/** Either all of it may be proposed, and `release` is called afterwards, or only its first keys, perhaps none. */
export type ExpiryPlan = { readonly release: () => void } | { readonly maxKeys: number }

export type ProposalRequest = {
  readonly kind: CommandKind
  readonly bytes: Uint8Array
  readonly decoded?: DecodedBody | undefined
  readonly session: ClientSession | undefined
  /**
   * The user who makes the request, in a space with authentication. Left out if this server proposes the command by
   * itself.
   */
  readonly user?: CommandUser | undefined
  /** Whether a NOSPACE alarm spares it. Needs the feature `fullStores`. */
  readonly isExempt?: boolean | undefined
  readonly deadlineMs: number
}

export type ReplicaStatus = {
  readonly role: Role
  readonly leader: MemberId | undefined
  readonly term: Term
  readonly lastIndex: LogIndex
  /** The last log index that is durable on this server. */
  readonly durableIndex: LogIndex
  readonly commitIndex: LogIndex
  readonly appliedIndex: LogIndex
  readonly revision: number
  readonly config: Config
  /** The applied membership. `config` may be ahead of it, because Raft uses a configuration as soon as it is in the log. */
  readonly membership: Membership
  readonly pendingProposals: number
  readonly pendingReads: number
  /** Number of lease requests waiting for the leader. */
  readonly pendingLeaseRequests: number
}

/** The records that bring metadata to `index`: all of them, or those written since an earlier index. */
export type MetadataUpdate = {
  readonly index: number
  readonly isSnapshot: boolean
  readonly records: readonly MetadataRecord[]
}

export type SnapshotStats = { readonly open: number; readonly done: number; readonly failed: number }

/** Counters and gauges for metrics. */
export type ReplicaStats = {
  readonly failedProposals: number
  readonly failedReads: number
  readonly transactions: number
  /** Number of keys; undefined if the store was created by a version that did not count them. */
  readonly keys: number | undefined
  /** Current number of leases, and the grants and revocations (expiry included) applied on this replica. */
  readonly leases: number
  readonly leasesGranted: number
  readonly leasesRevoked: number
  readonly alarms: number
  readonly applySeconds: HistogramReader
  readonly snapshotsSent: SnapshotStats
  readonly snapshotsReceived: SnapshotStats
  readonly watches: WatchStats
  /** Reads queue metrics and the cluster time. */
  readonly queues: () => {
    readonly nowMs: number
    readonly metrics: readonly QueueMetrics[]
    /** Counts the dead jobs of each queue that has some. */
    readonly deadJobs: () => ReadonlyMap<string, number>
    /** Counts the clients whose workers recently waited for a job from this queue. */
    readonly workersOf: (queue: string) => number
  }
}

/**
 * The store as it may be used at any time. A large write is applied over several turns: reads by revision ignore its
 * changes so far, but the operations omitted here would not. They need a `WholeState`.
 */
export type StoreView = Omit<MvccStore, 'handover' | 'removeOldVersions' | 'isWhole'> & {
  readonly handover: Pick<MvccStore['handover'], 'hasDiscarded'>
}

/** The replica's state while no write is partly applied. Use it at once: the next turn may begin a large write. */
export type WholeState = {
  readonly store: MvccStore
  /** A snapshot of the engine that holds only whole writes of this replica. Fails with `too-many-requests`. */
  readonly openSnapshot: (use?: 'session') => Result<EngineSnapshot>
}

export interface Replica {
  readonly group: GroupId
  /** The applied MVCC store. A snapshot install replaces this object, so do not keep it across turns. */
  readonly store: StoreView
  /** The Raft group's key range, if it is a shard. */
  readonly bounds: ShardBounds | undefined
  /** The shard's split state. Immutable: each change creates a new object. */
  readonly splits: ShardSplits
  /** Subscribes to changes of the shard's split state. Returns an unsubscribe function. */
  onSplits(listener: () => void): () => void
  /** The shard's intents, decisions and holds. A snapshot install replaces this object, so do not keep it across turns. */
  readonly locks: Locks
  /** Subscribes to changes of `locks`. Returns an unsubscribe function. */
  onLocks(listener: () => void): () => void
  /** The error for clients while the cluster mirrors an etcd or the space is being restored, otherwise undefined. */
  refusalOfClients(): Failure | undefined
  /** Progress of a restore of the whole cluster. Undefined unless this is the home group, and one has begun. */
  clusterRestore(): ClusterRestore | undefined
  /** Progress of mirroring an etcd. Undefined if the cluster was not created for that. */
  following(): FollowRecord | undefined
  /** The raised etcd alarms (NOSPACE, CORRUPT), as applied on this replica. */
  alarms(): readonly AlarmMember[]
  /** The catalogue of spaces as applied here so far, in the order of creation. Each change makes a new list. */
  spaces(): readonly SpaceRecord[]
  /** Drained servers, which must hold no replicas. Draining a server counts as a catalogue change. */
  drained(): ReadonlySet<MemberId>
  /** The servers that the catalogue marks as away or full. */
  marks(): ServerMarks
  scaling(): ScalingRecord
  /** The cluster's random identity, if it has been drawn and applied here. */
  clusterIdentity(): ClusterIdentity | undefined
  /** The initial password hash of a space's root user. Undefined if the space starts without authentication. */
  rootPasswordHashOf(space: GroupId): string | undefined
  /** Whether the space was created for a restore from backup. */
  isReserved(space: GroupId): boolean
  /** Set from a space's deletion until its replicas are fenced. */
  tombstoneOf(name: string): Tombstone | undefined
  /** The names that tombstones hold, by the number of the deleted space. */
  tombstoneNames(): ReadonlyMap<GroupId, string>
  /** Permissions of the `default` space's users on an available (CRDT) space. Root needs none. */
  permissionsIn(space: GroupId): UserPermissions
  /** Numeric ids of the users of `default`. A snapshot install replaces this object, so do not keep it across turns. */
  readonly userNumbers: UserNumbers
  /** Users and roles as applied here so far. A received snapshot replaces them, so never keep this for a later turn. */
  readonly auth: Auth
  /** Subscribes to changes of users and roles. Returns an unsubscribe function. */
  onAuth(listener: () => void): () => void
  /**
   * Subscribes to new ready or delayed jobs. `listener` runs during apply, so it must only record the event. Returns an
   * unsubscribe function.
   */
  onJobs(listener: () => void): () => void
  /** Calls the listener during an apply after which a secondary index needs steps. Returns an unsubscribe function. */
  onIndexWork(listener: () => void): () => void
  /** Calls back with the records that bring metadata at the index `since` to the applied index. Never after `close`. */
  metadataSince(since: number, done: (update: MetadataUpdate) => void): void
  /** The cluster's time as this server knows it, or 0 if there is none yet. */
  timeMs(): number
  /** The group's uptime, which its maintenance counts. */
  readonly uptime: Uptime
  /** Delivers every applied change to watchers, including changes that arrived in a snapshot. */
  readonly watches: WatchHub
  /**
   * Proposes a command. `done` is called exactly once: applied, definitely rejected, or outcome unknown (`timed-out`,
   * `outcome-unknown`).
   */
  propose(request: ProposalRequest, done: (result: Result<Answer>) => void): void
  /**
   * Calls `done` once the local state includes every write acknowledged before this call (ReadIndex, Raft section 8).
   * With `trustsClocks` a leader does a lease read instead, which relies on the members' clocks (`Raft.leaseReadIndex`).
   */
  linearizable(deadlineMs: number, done: (result: Result<void>) => void, trustsClocks?: boolean): void
  /** Whether a read is linearizable right now, without `linearizable`: this is the sole voter, and has applied its commits. */
  isCurrent(): boolean
  /**
   * Asks the leader about a lease, and renews it if `renew` is true. The result is undefined if the lease does not
   * exist. Failures: no-leader, timed-out, too-many-requests.
   */
  queryLease(
    query: { readonly lease: bigint; readonly renew: boolean },
    deadlineMs: number,
    done: (result: Result<LeaseTimes | undefined>) => void,
  ): void
  /** Lets another thread read the store. Undefined if one does already, or if its reads need the server's checks. */
  share(owner: ShareOwner): Share | undefined
  /** Calls back once no large write is partly applied, which can take seconds. Never calls back after `close`. */
  whenWhole(callback: (whole: WholeState) => void): void
  /** The synchronous form of `whenWhole`: undefined while a write is partly applied. */
  ifWhole(): WholeState | undefined
  /**
   * Calls back once the versions compacted at `revision` are removed and, unless the disk fails, that is durable. Also
   * calls back on `close`.
   */
  whenOldVersionsRemoved(revision: number, callback: () => void): void
  /**
   * Hashes this replica's keys at a revision, or at the newest one if it is 0. Failures: compacted, future-revision,
   * too-many-requests, stopping.
   */
  hashKeys(kind: HashKind, revision: number, done: (result: Result<KeysHash>) => void): void
  transferLeadership(to: MemberId, deadlineMs: number, done: (result: Result<void>) => void): void
  /** Starts an election without waiting for the election timeout. For newly created groups. */
  campaign(): void
  /** The best leader transfer target: the reachable voter with the longest log, not in `excluded`. Leader only. */
  successor(excluded: ReadonlySet<MemberId>): MemberId | undefined
  /** Takes one Raft message of this group from another member. */
  onRaft(message: RaftMessage): void
  onFrame(from: MemberId, frame: PeerFrame): void
  onBulkDrain(peer: MemberId): void
  onPeerUp(peer: MemberId, lane: 'control' | 'bulk'): void
  /** Handles a lost peer connection. Frames that were sent on it may not have arrived. */
  onPeerDown(peer: MemberId, lane: 'control' | 'bulk'): void
  /** Compacts the log if possible. Call when the engine's durable index advances. */
  onEngineDurable(): void
  /** Lets the log be compacted up to what is applied now, whatever the retention, after the next checkpoint. */
  releaseLog(): void
  onEnginePressure(underPressure: boolean): void
  /** Call when the WAL's disk becomes full or has space again. */
  onLogFull(full: boolean): void
  /** On the leader: the last Raft snapshot of each follower whose disk could not take it. */
  oversizedSnapshots(): readonly OversizedSnapshot[]
  /** On such a follower: true until it has caught up. */
  lacksRoomForSnapshot(): boolean
  status(): ReplicaStatus
  term(): Term
  stats(): ReplicaStats
  /** Fails all pending requests with `stopping` and stops the replica. */
  close(): void
}

export type ShareOwner = {
  /** Asked after every batch of any group, before that is published or answered. False ends the share. */
  readonly isValid: () => boolean
  readonly onEnd: () => void
}
