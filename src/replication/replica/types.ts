/** What a replica needs from its server, and what the server can ask of it. */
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
import type { Engine, EngineReader } from '../../storage/engine/index.ts'
import type { RecoveredGroup, WriteAheadLog } from '../../storage/wal/index.ts'
import type { LeaseTimes } from './leases/lease-asks.ts'
import type {
  HashKind,
  JobEnds,
  KeysHash,
  MvccStore,
  QueueFigures,
  WatchHub,
  WatchStats,
} from '../../storage/mvcc/index.ts'
import type { Auth } from './users/auth.ts'
import type { Clocks } from './time.ts'
import type { UserRights } from './spaces/space-rights.ts'
import type { UserNumbers } from './spaces/user-numbers.ts'
import type { Config, RaftMessage, RaftOptions, RaftStart, RaftStanding, Ready, Role } from '../../raft/index.ts'
import type { AlarmMember } from '../../protocol/etcd/index.ts'
import type {
  ClientSession,
  CommandKind,
  CommandUser,
  FollowRecord,
  PartBounds,
  PartCuts,
  PeerFrame,
  SpaceRecord,
} from '../../protocol/wire/index.ts'
import type { Tasks } from '../../platform/tasks/index.ts'
import type { Membership } from './members/members.ts'
import type { WritesTold } from './upkeep/writability.ts'

/** An encoded response without its header, and the store's revision after it. */
export type Answer = { readonly body: Uint8Array; readonly revision: number }

/** How a replica reaches the other replicas of its group. Nothing is queued: what cannot be sent at once is lost. */
export interface Transport {
  /** Sends a Raft message. It is joined with those of other groups into one frame for each member and turn. */
  sendRaft(to: MemberId, message: RaftMessage): void
  /** Sends a frame on the control connection, such as a forwarded proposal or a refusal. */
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
  /** The number of this run of the server. It grows with every start and is on disk before it is used. */
  readonly incarnation: bigint
  readonly raft: Omit<RaftOptions, 'id' | 'random' | 'spares'>
  /** For how long a leader may hold entries back from copies that a majority does not need. Left out or 0, it never does. */
  readonly spareCopyDelayMs?: number
  /** The members that begin a new group, equal on all of them; undefined if this server joins a group that exists. */
  readonly bootstrap: readonly { readonly id: MemberId; readonly name: string }[] | undefined
  /**
   * A new group begins with authentication, and with a user root whose password has this hash. All members that begin
   * the group must give the same one.
   */
  readonly rootPasswordHash?: string | undefined
  /** The keys with which a new part of a wide space begins. All members that begin the group must give the same ones. */
  readonly bounds?: PartBounds | undefined
  /** Whether such a part gets its keys from another one, and refuses clients until it has them. */
  readonly isHeir?: boolean | undefined
  /** The space was created for a restore, and rejects clients until that is finished. The same on all replicas. */
  readonly isReserved?: boolean | undefined
  /** How many entries the log keeps below the engine's durable index, for followers that are a little behind. */
  readonly keepEntries: number
  /** Above this size in bytes the log keeps no entries for followers any more. */
  readonly maxHeldLogBytes: number
  /** Most proposals of this server that may wait for an answer, up to 32768. More are refused with too-many-requests. */
  readonly maxPendingProposals: number
  /** The largest size of these proposals together, in bytes. */
  readonly maxPendingBytes: number
  /** Most reads that may wait for a confirmed index. More are refused with too-many-requests. */
  readonly maxPendingReads: number
  /** How often the leader compares the replicas, in milliseconds. It never does if this is left out. */
  readonly compareIntervalMs?: number
  /** A snapshot stream that makes no progress for this long is ended, in milliseconds. */
  readonly snapshotTimeoutMs: number
  /**
   * Timers end at multiples of this, in milliseconds. Heartbeats of many groups then leave in one turn, and so in one
   * frame to each server. If left out, they end when they are due.
   */
  readonly timerGridMs?: number
  /**
   * If the connection to the leader is lost, followers do not wait for the election timeout. They start elections one
   * after another, with this distance in milliseconds. If this is left out, they wait for the election timeout.
   */
  readonly leaderLostStepMs?: number
  /** How much of a write over many keys is done in one slice: see mvcc's `Slice`. The default of 5,000 takes some milliseconds. */
  readonly stepsPerSlice?: number
}

export type ReplicaEnvironment = {
  readonly log: WriteAheadLog
  readonly engine: Engine
  readonly transport: Transport
  /** What the log has recovered of this group, or undefined if it does not contain the group. */
  readonly recovered: RecoveredGroup | undefined
  /** Without them the replicas are never compared. */
  readonly tasks?: Tasks
  /** Called when the applied membership has changed, and when it is first known. */
  readonly onMembers: (membership: Membership) => void
  /** Called when the applied catalogue of spaces has changed. */
  readonly onSpaces?: () => void
  /** Returns whether the server may have large files. Like copies of spaces, they move before it leaves. */
  readonly mayHaveFiles?: (server: MemberId) => boolean
  readonly onChange: (change: { role: Role; leader: MemberId | undefined; term: Term }) => void
  /** Hears from the leader's copy since when and until when writes work. */
  readonly onWrites?: (told: WritesTold) => void
  /** Hears from the leader's copy which jobs of queues have ended. */
  readonly onJobEnds?: (ends: readonly JobEnds[]) => void
  /** Groups whose configuration never has a level leave this out. */
  readonly levels?: GroupLevels | undefined
  readonly observer?: ReplicaObserver | undefined
  /**
   * Returns the members' clocks, from which the cluster's time follows. A replica without this function takes no
   * commands of the kind `do`.
   */
  readonly clocks?: () => Clocks
  /** Whether every member knows the command `clock`, so that the leader may note the time. It never does if left out. */
  readonly mayNoteTime?: () => boolean
  /** Whether every member knows heartbeats that ask for a promise. Left out, all reads are ordinary ones. */
  readonly mayAskPromises?: () => boolean
  /**
   * Returns how far another copy is from this one: 0 on the same machine, 1 in the same zone, else 2. Nothing is held back
   * from a copy whose place is not known.
   */
  readonly distanceTo?: (copy: MemberId) => number | undefined
  /** Called once the log has the group. The replica promises nothing to anybody until `start` is called. */
  readonly beforeStart?: (start: () => void) => void
}

/** Connects a group's level (platform/base/levels.ts) with the server's connections to other members. */
export type GroupLevels = {
  /** The highest level that the member has said it knows. Undefined if nothing was heard from it. */
  of(member: MemberId): number | undefined
  /** Tells whether the member has said this since this server's start. */
  hasSaid(member: MemberId): boolean
  /**
   * Called with the level of the newest configuration in the log, committed or not. From this call on, nothing may be
   * sent to a member that does not know the level.
   */
  inForce(level: number): void
}

/**
 * Observes what a replica's consensus does, so that its invariants can be checked from outside. Each function must
 * return at once and change nothing. It may read what is applied.
 */
export type ReplicaObserver = {
  /** Called when the replica starts, with the state from which it goes on. */
  started(self: MemberId, start: RaftStart): void
  /** Called when the core has made a Ready, before anything of it is carried out. */
  ready(ready: Ready, standing: RaftStanding): void
  /**
   * Called when this Ready and all before it are durable here. The messages that had to wait for that have not left
   * yet.
   */
  persisted(ready: number): void
  /** Called when a slice of entries, or a received snapshot, was applied. */
  applied(index: LogIndex, engine: EngineReader, store: MvccStore): void
}

export type ProposalRequest = {
  readonly kind: CommandKind
  readonly bytes: Uint8Array
  readonly session: ClientSession | undefined
  /**
   * The user who makes the request, in a space with authentication. Left out if this server proposes the command by
   * itself.
   */
  readonly user?: CommandUser | undefined
  readonly deadlineMs: number
}

export type ReplicaStatus = {
  readonly role: Role
  readonly leader: MemberId | undefined
  readonly term: Term
  readonly lastIndex: LogIndex
  /** The last index that this server has on disk. */
  readonly durableIndex: LogIndex
  readonly commitIndex: LogIndex
  readonly appliedIndex: LogIndex
  readonly revision: number
  readonly config: Config
  /** The applied membership. `config` may be ahead of it, because Raft uses a configuration as soon as it is in the log. */
  readonly membership: Membership
  readonly pendingProposals: number
  readonly pendingReads: number
  /** How many questions about leases wait for the leader. */
  readonly pendingLeaseAsks: number
}

export type SnapshotStats = { readonly open: number; readonly done: number; readonly failed: number }

/** Counters since the start, and what is under way now, for metrics. */
export type ReplicaStats = {
  readonly failedProposals: number
  readonly failedReads: number
  readonly transactions: number
  /** Undefined if the store was begun by a version that did not count. */
  readonly keys: number | undefined
  /**
   * How many leases exist now. The next two count the leases that were granted, and those that ended for any reason, as
   * applied by this server.
   */
  readonly leases: number
  readonly leasesGranted: number
  readonly leasesRevoked: number
  readonly alarms: number
  readonly applySeconds: HistogramReader
  readonly snapshotsSent: SnapshotStats
  readonly snapshotsReceived: SnapshotStats
  readonly watches: WatchStats
  /** Reads the figures of queues, with the cluster's time. */
  readonly queues: () => {
    readonly nowMs: number
    readonly figures: readonly QueueFigures[]
    /** Counts the clients whose workers have waited for a job of this queue lately. */
    readonly workersOf: (queue: string) => number
  }
}

export interface Replica {
  readonly group: GroupId
  /** The state as applied so far. A received snapshot replaces it as a whole, so never keep it for a later turn. */
  readonly store: MvccStore
  /** Which keys this group has, if it is a part of a wide space. */
  readonly bounds: PartBounds | undefined
  /** What such a part knows of its cuts. Each change makes another object. */
  readonly cuts: PartCuts
  /** Calls `changed` each time that the cuts may have changed. The returned function stops this. */
  onCuts(changed: () => void): () => void
  /** Says why clients are refused, because the cluster follows an etcd or the space is being restored. */
  refusalOfClients(): Failure | undefined
  /** What the cluster knows of the etcd that it follows or has followed. Undefined if it was not made for that. */
  following(): FollowRecord | undefined
  /** The alarms that are raised, as applied here so far. */
  alarms(): readonly AlarmMember[]
  /** The catalogue of spaces as applied here so far, in the order of creation. Each change makes a new list. */
  spaces(): readonly SpaceRecord[]
  /** Servers that must have no copies of spaces. A change of this set is a change of the catalogue. */
  drained(): ReadonlySet<MemberId>
  /**
   * The password hash with which the user root of a space begins. Undefined if the space begins without authentication.
   */
  rootOf(space: GroupId): string | undefined
  /** Whether the space was created for a restore. */
  isReserved(space: GroupId): boolean
  /** The users of `default` who may use an available space, besides root. */
  rightsIn(space: GroupId): UserRights
  /** The numbers of users of `default`. A received snapshot replaces them, so never keep this for a later turn. */
  readonly userNumbers: UserNumbers
  /** Users and roles as applied here so far. A received snapshot replaces them, so never keep this for a later turn. */
  readonly auth: Auth
  /** Calls `changed` each time that users or roles may have changed. The returned function stops this. */
  onAuth(changed: () => void): () => void
  /**
   * Calls `heard` each time that a queue can hand out a job, or has another delayed one. It is called while that is
   * being applied, so it must only note it. The returned function stops this.
   */
  onJobs(heard: () => void): () => void
  /** The cluster's time as this server knows it, or 0 if there is none yet. */
  timeMs(): number
  /** Sends watchers every applied change, also those that a received snapshot skipped. */
  readonly watches: WatchHub
  /**
   * Proposes a command. `done` is called exactly once. The command is applied, or certainly refused, or its outcome is
   * unknown (timed-out, outcome-unknown).
   */
  propose(request: ProposalRequest, done: (result: Result<Answer>) => void): void
  /**
   * Calls `done` once the local state contains everything that was acknowledged before this call (Raft section 8,
   * ReadIndex). With `trustsClocks` a leader asks nobody, which is right as long as the members' clocks are
   * (`Raft.indexByClock`).
   */
  linearizable(deadlineMs: number, done: (result: Result<void>) => void, trustsClocks?: boolean): void
  /**
   * Asks the leader about a lease, and renews it if `renew` is true. The result is undefined if the lease does not
   * exist. Failures: no-leader, timed-out, too-many-requests.
   */
  askLease(
    ask: { readonly lease: bigint; readonly renew: boolean },
    deadlineMs: number,
    done: (result: Result<LeaseTimes | undefined>) => void,
  ): void
  /**
   * Calls back once the engine holds the state of one revision, without a write that is half done. This takes up to
   * some seconds. After `close` it never calls back.
   */
  whenWhole(callback: () => void): void
  /**
   * Calls back once the versions that compaction at `revision` hides have been removed here, and this is on disk unless
   * the disk refuses it. It calls back at `close` at the latest.
   */
  whenOldVersionsRemoved(revision: number, callback: () => void): void
  /**
   * Hashes the keys here at a revision, or at the newest one if it is 0. Failures: compacted, future-revision,
   * too-many-requests, stopping.
   */
  hashKeys(kind: HashKind, revision: number, done: (result: Result<KeysHash>) => void): void
  transferLeadership(to: MemberId, deadlineMs: number, done: (result: Result<void>) => void): void
  /** Starts an election now, instead of when the election timeout has passed. For a group that has only begun. */
  campaign(): void
  /**
   * Returns the best voter to hand over to: it is reachable, has the most entries, and is not in `excluded`. Only the
   * leader can answer this.
   */
  successor(excluded: ReadonlySet<MemberId>): MemberId | undefined
  /** Takes one Raft message of this group from another member. */
  onRaft(message: RaftMessage): void
  onFrame(from: MemberId, frame: PeerFrame): void
  onBulkDrain(peer: MemberId): void
  onPeerUp(peer: MemberId, lane: 'control' | 'bulk'): void
  /** Handles the end of a connection. Frames that were sent on it may be lost. */
  onPeerDown(peer: MemberId, lane: 'control' | 'bulk'): void
  /** Checks whether the log can be cut. Call it when the engine has more on disk. */
  onEngineDurable(): void
  onEnginePressure(underPressure: boolean): void
  /** Adapts to the log's disk being full, or having space again. */
  onLogFull(full: boolean): void
  status(): ReplicaStatus
  term(): Term
  stats(): ReplicaStats
  /** Refuses all open requests with `stopping`, and does nothing from then on. */
  close(): void
}
