/**
 * The interface between the protocol handlers and a server's replicas. Every call completes by callback exactly once,
 * possibly synchronously.
 */
import type { ClusterId, MemberId, Metric, Result, Term } from '../../platform/base/index.ts'
import type { Failure, GatedFeature } from '../../platform/base/index.ts'
import type {
  Answer,
  Backup,
  DecodedBody,
  HashKind,
  KeysHash,
  RangeSlice,
  ReadRequest,
  WatchSink,
  WatchStream,
} from '../../replication/replica/index.ts'
import type { AlarmMember, Member, RangeRequest } from '../../protocol/etcd/index.ts'
import type {
  ClusterRestore,
  BackupFormat,
  ClientSession,
  Erasure,
  FollowRecord,
  ShardQuery,
} from '../../protocol/wire/index.ts'
import type { TaskStatus } from '../../platform/tasks/index.ts'
import type { LeaseRequests } from './requests/lease-requests.ts'
import type { GrantReads } from './requests/read-grant-types.ts'
import type { ReadyCondition } from './members/readiness.ts'
import type { ServerStatus } from './types.ts'
import type { Credentials, Users } from './users/users.ts'
import type { QuotaForecast, QuotaQuery } from './storage/quota-forecast.ts'
import type { Levels } from './members/feature-levels.ts'

export type WriteKind =
  | 'put'
  | 'deleteRange'
  | 'txn'
  | 'compact'
  | 'do'
  | 'doBatched'
  | 'doControlled'
  | 'doOrdered'
  | 'doPacked'
  | 'doCounted'
  | 'doGuarded'
  | 'index'
  | 'alarm'
  | 'leaseGrant'
  | 'leaseRevoke'
  | 'follow'
  | 'restore'
  | 'crossShard'

export type Write = {
  readonly kind: WriteKind
  /** The caller, for authorization. */
  readonly caller: Credentials
  /** The client's validated message, stored unchanged in the Raft log. */
  readonly bytes: Uint8Array
  readonly decoded?: DecodedBody | undefined
  readonly session: ClientSession | undefined
  /** Estimated bytes that this write adds to the database, for the quota check. Default: 0. */
  readonly costBytes?: number
  /** Monotonic deadline, capped by the server's request timeout. Past it, the result is `timed-out`. */
  readonly deadlineMs: number
}

export type Read = {
  /** The caller, who needs read permission for the whole range. */
  readonly caller: Credentials
  readonly request: ReadRequest
  /** Reads local state without consulting the leader, like etcd's `serializable`. */
  readonly serializable: boolean
  /** Allows a lease read, which skips the leader's quorum round trip. */
  readonly trustsClocks?: boolean
  readonly deadlineMs: number
  /** Identifies the client's connection, to bound the memory used by one client's reads. */
  readonly client: object
  /** Whether the client has cancelled. Polled between time slices of a long read. */
  readonly cancelled: () => boolean
  /** Whether the connection can take another response. If not, `callback` runs once it can. */
  readonly hasRoom: (callback: () => void) => boolean
  /** If set, a large range in key order is written here in slices, and the read's result is a `RangeRest`. */
  readonly sink?: RangeSink | undefined
}

export interface RangeSink {
  /** Whether the size of the whole response must be known before its first slice. */
  readonly needsSize: boolean
  /** Returns false under backpressure. */
  write(slice: RangeSlice): boolean
  /** Calls back once, when the client has read the slices or has gone. */
  whenWritable(callback: () => void): void
}

/** The callbacks of a watch stream. */
export type WatchCallbacks = WatchSink & {
  /** Called when users or roles change. `refusal` returns an error for a key range that may no longer be watched. */
  onPermissions(refusal: (keys: Pick<RangeRequest, 'key' | 'rangeEnd'>) => Failure | undefined): void
  /** Cancels a watch whose keys moved to another shard. `reason` is sent to the client. */
  onMoved?(watchId: number, reason: string): void
}

type ListedMembers = {
  readonly members: readonly Member[]
  readonly revision: number
  /** Adds the member's instance id, if it has published one. */
  readonly withInstance: (member: Member) => Member
}

/** A request to change the cluster membership. Peer URLs are `http://HOST:PORT` or `https://HOST:PORT`. */
export type MemberChangeRequest =
  /**
   * Adds a member, promoted to voter once caught up unless `isLearner`. It replaces the member `replaces`, if given.
   */
  | {
      readonly type: 'add'
      readonly peerUrls: readonly string[]
      readonly isLearner: boolean
      readonly replaces: MemberId | undefined
      /** The new server itself asks, and becomes a data server if the cluster has enough voters. */
      readonly isJoin: boolean
      /** The name of a server that asks itself, otherwise empty. */
      readonly name: string
    }
  | { readonly type: 'voters'; readonly count: number }
  | { readonly type: 'remove' | 'promote'; readonly id: MemberId }
  | { readonly type: 'update'; readonly id: MemberId; readonly peerUrls: readonly string[] }

export interface Requests {
  readonly clusterId: ClusterId
  readonly memberId: MemberId
  /** Where clients can dial this server, and the id by which they recognise its process. */
  readonly contact: { readonly address: string; readonly processId: bigint }
  /** Proves each cluster key to a joining server. Here and in the fingerprints, the signing key is first. */
  proveKeys(nonce: Uint8Array): readonly Uint8Array[]
  keyFingerprints(): readonly string[]
  write(write: Write, done: (result: Result<Answer>) => void): void
  read(read: Read, done: (result: Result<Answer>) => void): void
  /** Absent without a local replica. */
  readonly grantReads?: GrantReads
  /** Shards only: answers a query linearizably, with the encoded response. */
  readonly queryShard?: (query: ShardQuery, deadlineMs: number, done: (result: Result<Uint8Array>) => void) => void
  /** Authentication and authorization for this space. */
  readonly users: Users
  /** Authentication and authorization for cluster-wide operations, which use the users of the space `default`. */
  readonly clusterUsers: Users
  /** Opens a watch stream. The caller must close it. */
  watch(by: Credentials, sink: WatchCallbacks): WatchStream
  /** Read-only lease requests. The result is undefined if the lease does not exist. */
  readonly leases: Pick<LeaseRequests, 'keepAlive' | 'timeToLive' | 'list'>
  /** The minimum lease TTL in seconds. Shorter requests are raised to it. */
  readonly minLeaseTtl: number
  /** Calls `lost` whenever the leader has been unknown long enough that clients should fail over. */
  onLeaderless(onLost: () => void): () => void
  /** See `OwnerLease.loss`. Absent without a local replica. */
  readonly ownerLeaseLoss?: () => Failure | undefined
  /** Lists the members. With `linearizable`, a leader confirms first that the list is the newest. */
  members(linearizable: boolean, deadlineMs: number, done: (result: Result<ListedMembers>) => void): void
  /**
   * Changes the cluster membership; any server accepts the request. Errors: those of membership changes (such as
   * `member-not-found`) and of any write.
   */
  changeMembers(
    request: MemberChangeRequest,
    session: ClientSession | undefined,
    deadlineMs: number,
    done: (result: Result<Answer>) => void,
  ): void
  /** The active alarms in the local state. */
  alarms(): readonly AlarmMember[]
  status(): ServerStatus
  /** The local replica's Raft term, for response headers. */
  term(): Term
  /** Returns the size of the database on disk, and how much of it is in use. */
  storage(): { readonly sizeBytes: number; readonly inUseBytes: number }
  /** Calls back once the versions compacted at `revision` are physically removed, or at shutdown. */
  whenOldVersionsRemoved(revision: number, callback: () => void): void
  tasks(): readonly TaskStatus[]
  isDiskFull(): boolean
  /**
   * Returns unused disk space of this server to the file system. Failures: too-many-requests, and those of the disk.
   */
  defragment(options: { readonly erasesObjects: boolean }, done: (result: Result<Erasure>) => void): void
  /**
   * Opens a point-in-time backup, which the caller must close. It has every earlier acknowledged write, unless no
   * leader is reachable. etcd's format omits data that etcd cannot hold. Errors: too-many-requests. No callback if the
   * server stops first.
   */
  backup(format: BackupFormat, done: (result: Result<Backup>) => void): void
  /** Opens a backup for a backup session. It fails without a quorum, so `revision` is linearizable. */
  captureBackup(done: (result: Result<{ readonly backup: Backup; readonly revision: number }>) => void): void
  /** Pauses the space's writes for at most an election timeout. The result releases them. */
  holdWrites(done: (result: Result<() => void>) => void): void
  /**
   * Hashes the local keys at a revision (0: latest), with Skein's or etcd's algorithm. Errors: compacted,
   * future-revision, too-many-requests.
   */
  hashKeys(kind: HashKind, revision: number, done: (result: Result<KeysHash>) => void): void
  /**
   * Returns the error for all client requests while the cluster mirrors an etcd or the space is being restored,
   * otherwise undefined.
   */
  refusalOfClients(): Failure | undefined
  /** Waits until this server has applied all that was committed before the call. Errors: those of a read. */
  catchUp(deadlineMs: number, done: (result: Result<unknown>) => void): void
  /**
   * The state of a migration from etcd: its record, the time in this phase, and the time since the mirroring process
   * reported. Undefined once clients are served.
   */
  following(): { readonly record: FollowRecord; readonly lastsMs: number; readonly silentMs: number } | undefined
  /** The progress of a restore of the whole cluster, if one has begun. Only the space `default` has it. */
  clusterRestore(): ClusterRestore | undefined
  /** Transfers leadership, and completes once the target leads. As in etcd, only the leader accepts this. */
  moveLeader(to: MemberId, deadlineMs: number, done: (result: Result<void>) => void): void
  /** The reason the server is not ready, or undefined. `part` restricts the check to one condition. */
  problem(condition?: ReadyCondition): string | undefined
  /** Calls `wake` once when the queue may have a job. Returns a cancel function. */
  awaitJob(queue: Uint8Array, wake: () => void, spare?: number): () => void
  readonly confirmFeature: Levels['confirm']
  /** Whether this server knows that the cluster uses a feature. */
  usesFeature(name: GatedFeature): boolean
  /**
   * The cluster's current time for the timestamps of key changes.
   * `undatedMs` bounds the time of those that have none yet, in the state that is applied when it is called.
   */
  timeOfChanges(): Result<{ readonly nowMs: number; readonly undatedMs: () => number }>
  /** The median of the voters' wall clocks, or undefined until a majority has reported. Of two that disagree, only the one that `clusterMs` confirms counts. */
  agreedMs(clusterMs: number | undefined): number | undefined
  /** A queue with keys in this range that may have had packed jobs with options at `revision`. */
  queueWithPackedOptions(
    keys: { readonly key: Uint8Array; readonly rangeEnd: Uint8Array },
    revision: number,
  ): Uint8Array | undefined
  /** Estimates what a put adds to the space's secondary indexes. */
  readonly sizeOfEntries: (key: Uint8Array, value: Uint8Array) => number
  /** Why the history was last compacted. Undefined unless a server has done that on its own. */
  compactionReason(): string | undefined
  /** Predicts the space's size after writes that are made while its history is pinned. */
  forecastQuota(query: QuotaQuery, done: (forecast: QuotaForecast) => void): void
  /**
   * Raises the cluster to this version's feature level, which excludes older servers. Errors: `unimplemented`, naming
   * the servers to upgrade, and those of any write.
   */
  finishUpgrade(deadlineMs: number, done: (result: Result<void>) => void): void
  /** Calls back with the cluster's random identity. Errors: unimplemented, and those of any write. */
  identify(deadlineMs: number, done: (result: Result<bigint>) => void): void
  /** The identity, if this server knows it already. */
  knownIdentity(): bigint | undefined
  metrics(): readonly Metric[]
}
