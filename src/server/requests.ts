/**
 * What the APIs on the port can ask of a server: the interface between a protocol's messages and the replicas. Every
 * call completes by callback, exactly once, in this turn or a later one.
 */
import type { ClusterId, MemberId, Metric, Result, Term } from '../base/index.ts'
import type { Failure, LeveledFunction } from '../base/index.ts'
import type { Answer, Backup, HashKind, KeysHash, ReadRequest, WatchSink, WatchStream } from '../replica/index.ts'
import type { AlarmMember, Member, RangeRequest } from '../messages/index.ts'
import type { BackupFormat, ClientSession, FollowRecord } from '../wire/index.ts'
import type { TaskStatus } from '../tasks/index.ts'
import type { LeaseRequests } from './requests/lease-requests.ts'
import type { ReadyPart } from './members/readiness.ts'
import type { ServerStatus } from './types.ts'
import type { Credentials, Users } from './users/users.ts'

export type WriteKind =
  | 'put'
  | 'deleteRange'
  | 'txn'
  | 'compact'
  | 'do'
  | 'alarm'
  | 'leaseGrant'
  | 'leaseRevoke'
  | 'follow'
  | 'restore'

export type Write = {
  readonly kind: WriteKind
  /** The caller. The write is refused if that user may not do it. */
  readonly by: Credentials
  /** The client's message as it came, after validation. The log keeps these bytes. */
  readonly bytes: Uint8Array
  readonly session: ClientSession | undefined
  /** How many bytes the write may add to the database, for the quota. Nothing if left out. */
  readonly costBytes?: number
  /**
   * The deadline by the monotonic clock. The server's own limit applies as well. After the deadline the outcome
   * is `timed-out`.
   */
  readonly deadlineMs: number
}

export type Read = {
  /** The caller. The read is refused if that user may not read all of it. */
  readonly by: Credentials
  readonly request: ReadRequest
  /** Reads this server's own state without asking the leader, as etcd's `serializable` does. */
  readonly serializable: boolean
  /** The client trusts the clocks of the servers, so a leader need not ask the others whether it still leads. */
  readonly trustsClocks?: boolean
  readonly deadlineMs: number
  /**
   * An object that all reads share whose answers use the same connection. It keeps one client from filling the memory.
   */
  readonly client: object
  /** Returns whether the client has given up. It is asked between the slices of a long read. */
  readonly cancelled: () => boolean
  /** Returns whether the client takes another answer now. If not, the callback is called once it does. */
  readonly hasRoom: (callback: () => void) => boolean
}

/** A watch's owner, and what it is told. */
export type Watching = WatchSink & {
  /**
   * Called when users or roles have changed. `refusal` says why a watch of these keys must end, or returns undefined if
   * it goes on.
   */
  onRights(refusal: (keys: Pick<RangeRequest, 'key' | 'rangeEnd'>) => Failure | undefined): void
  /** Ends a watch of keys that have gone to another part of a wide space. `reason` is for the client. */
  onMoved?(watchId: number, reason: string): void
}

/** URLs are `http://HOST:PORT` or `https://HOST:PORT`. */
export type MemberAsk =
  /**
   * Adds a member. With `isLearner` it never votes by itself, otherwise it does once it has caught up. It takes the
   * place of `replaces` if that is given.
   */
  | {
      readonly type: 'add'
      readonly peerUrls: readonly string[]
      readonly isLearner: boolean
      readonly replaces: MemberId | undefined
    }
  | { readonly type: 'remove' | 'promote'; readonly id: MemberId }
  | { readonly type: 'update'; readonly id: MemberId; readonly peerUrls: readonly string[] }

export interface Requests {
  readonly clusterId: ClusterId
  readonly memberId: MemberId
  /** Proves that this server has the cluster key. The nonce has KEY_NONCE_BYTES. */
  proveKey(nonce: Uint8Array): Uint8Array
  write(write: Write, done: (result: Result<Answer>) => void): void
  read(read: Read, done: (result: Result<Answer>) => void): void
  /** Recognises callers, and decides what they may do in this space. */
  readonly users: Users
  /** Does the same for the cluster with its members and spaces, by the users of the space `default`. */
  readonly clusterUsers: Users
  /** Opens a stream for watches, which must be closed. */
  watch(by: Credentials, sink: Watching): WatchStream
  /** Answers questions about leases, which write nothing. The answer is undefined if the lease does not exist. */
  readonly leases: Pick<LeaseRequests, 'keepAlive' | 'timeToLive' | 'list'>
  /** The shortest time to live of a lease, in seconds. A client that asks for less gets this. */
  readonly minLeaseTtl: number
  /** Calls `lost` each time this server has known no leader for so long that clients should ask elsewhere. */
  onLeaderless(lost: () => void): () => void
  /** Lists the members. With `linearizable`, a leader confirms first that the list is the newest. */
  members(
    linearizable: boolean,
    deadlineMs: number,
    done: (result: Result<{ readonly members: readonly Member[]; readonly revision: number }>) => void,
  ): void
  /**
   * Changes the membership. Any server takes the request. Failures: the codes about members, and those of any write.
   */
  changeMembers(
    ask: MemberAsk,
    session: ClientSession | undefined,
    deadlineMs: number,
    done: (result: Result<Answer>) => void,
  ): void
  /** Returns the alarms that are raised, as far as this server knows. */
  alarms(): readonly AlarmMember[]
  status(): ServerStatus
  /** Returns the term of this server's copy. Every answer contains it. */
  term(): Term
  /** Returns the size of the database on disk, and how much of it is in use. */
  storage(): { readonly sizeBytes: number; readonly inUseBytes: number }
  /**
   * Calls back once the versions that a compaction at `revision` hides are removed from this server's disk, or when
   * it stops.
   */
  whenOldVersionsRemoved(revision: number, callback: () => void): void
  /** Returns what this server does in the background. */
  tasks(): readonly TaskStatus[]
  /** Returns whether the disk of this server is full, so that it stores nothing. */
  isDiskFull(): boolean
  /**
   * Returns unused disk space of this server to the file system. Failures: too-many-requests, and those of the disk.
   */
  defragment(done: (result: Result<void>) => void): void
  /**
   * Calls back with the whole state at one moment, as the parts of a file. It must be closed, and contains everything
   * that was acknowledged before, unless no leader can be asked. Failures: too-many-requests. If the server stops
   * first, there is no call. In etcd's format it has only what an etcd can keep.
   */
  backup(format: BackupFormat, answer: (result: Result<Backup>) => void): void
  /**
   * Computes a checksum of this server's keys at a revision, or at the newest for 0: its own, or the one that an etcd
   * has for them. Failures: compacted, future-revision, too-many-requests.
   */
  hashKeys(kind: HashKind, revision: number, done: (result: Result<KeysHash>) => void): void
  /** Says why clients are refused, because the cluster follows an etcd or the space is being restored. */
  refusalOfClients(): Failure | undefined
  /**
   * What the cluster knows of the etcd that it follows, for how long it has been in this phase, and for how long nothing
   * was heard of the follower. Undefined if it answers clients.
   */
  following(): { readonly record: FollowRecord; readonly lastsMs: number; readonly silentMs: number } | undefined
  /** Says why the cluster cannot follow an etcd, because some servers do not know how. Undefined if all do. */
  lacksFollowing(): Failure | undefined
  /** Hands leadership over, and is done once the other server leads. As in etcd, only the leader does this. */
  moveLeader(to: MemberId, deadlineMs: number, done: (result: Result<void>) => void): void
  /**
   * Says why this server is not ready yet, or returns undefined if it is. With `part`, only the lack of that part
   * counts.
   */
  problem(part?: ReadyPart): string | undefined
  /**
   * Returns the highest level that every member has said that it knows. A member that this server has not heard from
   * counts as one that knows no more than the cluster uses.
   */
  commonLevel(): number
  /** Calls `wake` once, when it is worth asking for a job of this queue. Call the returned function to end the wait. */
  awaitJob(queue: Uint8Array, wake: () => void): () => void
  /**
   * Says why the cluster does not use this function yet, or returns undefined if it does. This never raises the
   * cluster's level.
   */
  lacks(name: LeveledFunction): Failure | undefined
  /** Returns whether all servers know the names of the clients that hold leases. */
  keepsHolders(): boolean
  /** Returns the cluster's time, or the reason why the cluster does not note when keys change. */
  timeOfChanges(): Result<number>
  /**
   * Lets the cluster use all functions of this version. After that, older servers cannot be members any more. Failures:
   * `unimplemented`, which names the servers to upgrade, and those of any write.
   */
  finishUpgrade(deadlineMs: number, done: (result: Result<void>) => void): void
  /** All metrics of this server. */
  metrics(): readonly Metric[]
}
