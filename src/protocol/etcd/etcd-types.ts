/**
 * etcd v3's messages as TypeScript values, with the .proto's names in camel case and its enum numbers. Revisions,
 * limits and counts are numbers below 2^53; the decoder rejects larger ones, or clamps those that are only compared.
 * Lease (signed), member and cluster ids are `bigint`.
 * Source: etcd 3.4 `etcdserverpb/rpc.proto`, `mvccpb/kv.proto`.
 */
import type { EnqueueRequest, EnqueueResponse, PackedRequest, PackedResponse } from './batched-queue-ops.ts'

/** A key with its raw value, as in etcd. */
export type KeyValue = {
  /** The key. */
  readonly key: Uint8Array
  /** The revision at which the key was created. */
  readonly createRevision: number
  /** The revision of the key's last write. */
  readonly modRevision: number
  /** 1 when the key is created, incremented by each write. */
  readonly version: number
  /** The value. */
  readonly value: Uint8Array
  /** The id of the key's lease, or 0n. */
  readonly lease: bigint
  /** Skein extension: the size of the omitted value, if the range was read `withValueSizes`. */
  readonly valueSizeBytes?: number
}

/** Which server sent a response, and the state of its store. */
export type ResponseHeader = {
  /** The id of the cluster, or of the space. */
  readonly clusterId: bigint
  /** The id of the member that responded. */
  readonly memberId: bigint
  /** The store's revision when the request was served. */
  readonly revision: number
  /** The member's Raft term. */
  readonly raftTerm: number
}

export const SORT_ORDER = { none: 0, ascend: 1, descend: 2 } as const
export const SORT_TARGET = { key: 0, version: 1, create: 2, mod: 3, value: 4 } as const

/** etcd's request to read a key or a range. */
export type RangeRequest = {
  /** The only key, or the first key of the range. */
  readonly key: Uint8Array
  /** The first key after the range. Empty for one key; a zero byte means unbounded. */
  readonly rangeEnd: Uint8Array
  /** The maximum number of keys to return; 0 means all. */
  readonly limit: number
  /** The revision to read at; 0 means the latest. */
  readonly revision: number
  /** 0 for none, 1 for ascending, 2 for descending. */
  readonly sortOrder: number
  /** 0 for the key, 1 for the version, 2 for `createRevision`, 3 for `modRevision`, 4 for the value. */
  readonly sortTarget: number
  /** Reads one server's replica, which may be stale. */
  readonly serializable: boolean
  /** Leaves out the values. */
  readonly keysOnly: boolean
  /** Returns only the count. */
  readonly countOnly: boolean
  /** Leaves out keys last written before this revision, unless it is 0. */
  readonly minModRevision: number
  /** Leaves out keys last written after this revision, unless it is 0. */
  readonly maxModRevision: number
  /** Leaves out keys created before this revision, unless it is 0. */
  readonly minCreateRevision: number
  /** Leaves out keys created after this revision, unless it is 0. */
  readonly maxCreateRevision: number
  /** Skein extension: do not count keys beyond the limit, so `count` may be too low. */
  readonly withoutCount?: boolean
  /**
   * Skein extension: with `keysOnly`, report each key's `valueSizeBytes`. Transactions and etcd ignore it.
   */
  readonly withValueSizes?: boolean
  /**
   * Skein extension for the key range of a wait queue: leaves out keys that are not its waiters'. Transactions that
   * write and etcd ignore it. @internal
   */
  readonly waitersOnly?: boolean
}
/** The response to a `RangeRequest`. */
export type RangeResponse = {
  /** The responding server and its revision. */
  readonly header?: ResponseHeader
  /** The keys that were found, with their values. */
  readonly kvs: readonly KeyValue[]
  /** Whether the limit left out any keys. */
  readonly more: boolean
  /** The number of keys in the range, whatever the limit. */
  readonly count: number
}

/** etcd's request to write a key. */
export type PutRequest = {
  /** The key. */
  readonly key: Uint8Array
  /** The new value. */
  readonly value: Uint8Array
  /** The id of the lease to attach the key to, or 0n. */
  readonly lease: bigint
  /** Returns the previous value. */
  readonly prevKv: boolean
  /** Keeps the current value. The key must exist. */
  readonly ignoreValue: boolean
  /** Keeps the current lease. The key must exist. */
  readonly ignoreLease: boolean
  /** The creation revision of the declaration that the writer of a table's record knows. @internal */
  readonly tableGeneration?: number | undefined
}
/** The response to a `PutRequest`. */
export type PutResponse = {
  /** The responding server and its revision. */
  readonly header?: ResponseHeader
  /** The previous value, if it was requested and existed. */
  readonly prevKv?: KeyValue
}

/** etcd's request to delete a key or a range. */
export type DeleteRangeRequest = {
  /** The only key, or the first key of the range. */
  readonly key: Uint8Array
  /** The first key after the range. Empty for one key; a zero byte means unbounded. */
  readonly rangeEnd: Uint8Array
  /** Returns the deleted keys and values. */
  readonly prevKv: boolean
}
/** The response to a `DeleteRangeRequest`. */
export type DeleteRangeResponse = {
  /** The responding server and its revision. */
  readonly header?: ResponseHeader
  /** The number of deleted keys. */
  readonly deleted: number
  /** The deleted keys and values, if they were requested. */
  readonly prevKvs: readonly KeyValue[]
}

export const COMPARE_RESULT = { equal: 0, greater: 1, less: 2, notEqual: 3 } as const
export const COMPARE_TARGET = { version: 0, create: 1, mod: 2, value: 3, lease: 4 } as const

/** A condition of a transaction, as in etcd. */
export type Compare = {
  /** The relation: 0 for equal, 1 for greater, 2 for less, 3 for not equal. */
  readonly result: number
  /** The only key, or the first of a range in which every key must meet the condition. */
  readonly key: Uint8Array
  /** The first key after the range. Empty for one key; a zero byte means unbounded. */
  readonly rangeEnd: Uint8Array
  /** The field to compare (`COMPARE_TARGET`). A missing `operand` compares as zero, as in etcd. */
  readonly target: number
  /** What the field is compared with. */
  readonly operand:
    | { readonly type: 'version' | 'create' | 'mod'; readonly revision: number }
    | { readonly type: 'value'; readonly value: Uint8Array }
    | { readonly type: 'lease'; readonly lease: bigint }
    | undefined
  /**
   * Skein extension for a key `QUEUE/claims/ID`: the batch (`LEASE/MARK`) that stands for this claim while the job is
   * in it. A server that ignores it finds no claim, so fencing fails safe.
   */
  readonly batch?: string
  /** @internal Skein extension: an `INDEX_COMPARE`, which decides instead if its index exists. */
  readonly index?: Uint8Array
  /** @internal Skein extension, which decides instead: the range has this many keys. */
  readonly count?: number
}

/** One operation of a transaction. `take`, `enqueue` and `packed` are Skein's extensions for queues. */
export type RequestOp =
  | { readonly type: 'range'; readonly range: RangeRequest }
  | { readonly type: 'put'; readonly put: PutRequest }
  | { readonly type: 'deleteRange'; readonly deleteRange: DeleteRangeRequest }
  | { readonly type: 'txn'; readonly txn: TxnRequest }
  | { readonly type: 'take'; readonly take: TakeRequest }
  | { readonly type: 'enqueue'; readonly enqueue: EnqueueRequest }
  | { readonly type: 'packed'; readonly packed: PackedRequest }
  | { readonly type: 'none' }

/** The response to one operation of a transaction. */
export type ResponseOp =
  | { readonly type: 'range'; readonly range: RangeResponse }
  | { readonly type: 'put'; readonly put: PutResponse }
  | { readonly type: 'deleteRange'; readonly deleteRange: DeleteRangeResponse }
  | { readonly type: 'txn'; readonly txn: TxnResponse }
  | { readonly type: 'take'; readonly take: TakeResponse }
  | { readonly type: 'enqueue'; readonly enqueue: EnqueueResponse }
  | { readonly type: 'packed'; readonly packed: PackedResponse }

/**
 * Skein's own transaction operation: claims a queue's next unclaimed jobs. Allowed only in the `Do` RPC and its log
 * entries.
 * @internal
 */
export type TakeRequest = {
  /** The name of the queue. Its keys begin with this name and a slash. */
  readonly queue: Uint8Array
  /** The lease to which the job claims are attached. */
  readonly lease: bigint
  /**
   * A worker-chosen tag, without spaces, that distinguishes this request's job claims from others under the same lease.
   */
  readonly mark: string
  /** Maximum number of jobs to claim. */
  readonly most: number
  /**
   * Number of extra jobs to prefetch. Only jobs without options or attempts qualify: losing the worker costs each an
   * attempt, which could dead-letter a job that has few left.
   */
  readonly spare: number
  /**
   * If nonzero, the worker's lease is granted with this TTL in seconds if missing. A store at its quota rejects normal
   * grants, but workers need a lease to drain the queue.
   */
  readonly ttl: number
  /** Whether the worker can handle packed jobs. Otherwise the jobs of a batched queue are unpacked for it. */
  readonly packs?: boolean
  /**
   * Whether the worker keeps to the ordinary limits with packed jobs, unless the queue is set to `batched`. Only such a
   * worker starts automatic packing, gets automatically packed jobs as a batch, or prefetches jobs with options. @internal
   */
  readonly autoPacks?: boolean
  /** Whether the worker applies the queue's default options to plain jobs. Otherwise the server writes their records. */
  readonly appliesDefaults?: boolean
  /** Jobs that stay claimed under `lease` only because the store is full. They do not count for `concurrency`. */
  readonly parked?: {
    /** The ids of the jobs. */
    readonly ids: readonly string[]
  }
}

/** A claimed job. `about` is the record that counts its attempts, if there is one. A packed job has no keys of its own. @internal */
export type TakenJob = {
  /** The job's key and value. */
  readonly job?: KeyValue
  /** The record that counts its attempts. */
  readonly about?: KeyValue
  /** Whether the job is part of a batch. */
  readonly isPacked?: boolean
  /** When the job's key was created, to about a second. Present only if its id has no time, and the history has. */
  readonly createdMs?: number
}

/** The response to a `TakeRequest`. @internal */
export type TakeResponse = {
  /** The claimed jobs. */
  readonly jobs: readonly TakenJob[]
  /** No job was claimed, because the queue's index is being built or the cluster time is not known yet. */
  readonly isPreparing: boolean
  /** The number of unclaimed jobs left in the queue, counted up to a limit. */
  readonly waiting: number
  /** When the next delayed job is due, in cluster time (ms), or 0. */
  readonly nextDueMs: number
  /** The cluster time (ms) at which the `take` operation was applied. */
  readonly timeMs: number
  /** The settings of the queue, as clients have written them. Empty if there are none. */
  readonly settings: Uint8Array
  /** Present if the queue is set to `batched`, and the cluster supports that. */
  readonly isBatched?: boolean
  /** Present if the servers apply the queue's flow control, and so accept `appliesDefaults`. */
  readonly isControlled?: boolean
  /** Present if the servers accept `autoPacks`. @internal */
  readonly knowsPacking?: boolean
}

/** etcd's request for a transaction. */
export type TxnRequest = {
  /** The conditions. */
  readonly compare: readonly Compare[]
  /** The operations to run if all conditions hold. */
  readonly success: readonly RequestOp[]
  /** The operations to run otherwise. */
  readonly failure: readonly RequestOp[]
}
/** The response to a `TxnRequest`. */
export type TxnResponse = {
  /** The responding server and its revision. */
  readonly header?: ResponseHeader
  /** Whether all conditions held. */
  readonly succeeded: boolean
  /** One response for each operation of the branch that ran. */
  readonly responses: readonly ResponseOp[]
}

export type CompactionRequest = { readonly revision: number; readonly physical: boolean }
/** The response to `compact`. */
export type CompactionResponse = {
  /** The responding server and its revision. */
  readonly header?: ResponseHeader
}

/** A member of the cluster. */
export type Member = {
  /** The member's id. */
  readonly id: bigint
  /** The server's name. Empty for an added member that has not started. */
  readonly name: string
  /** The URLs at which other members reach it. */
  readonly peerUrls: readonly string[]
  /** The URLs at which clients reach it. */
  readonly clientUrls: readonly string[]
  /** Whether it is a learner, which does not vote. */
  readonly isLearner: boolean
  /** Skein extension: the learner is promoted automatically once it has caught up. */
  readonly joining?: boolean
  /** Skein extension: the id of the member that this one replaces. */
  readonly replaces?: bigint
  /** Skein extension: the member has never started. Needed because initial members have a name before they start. */
  readonly unstarted?: boolean
  /** Skein extension: the member was replaced, and leaves once it holds no replicas or blobs. */
  readonly leaves?: boolean
  /** Skein extension: the member is a data server, without a replica of the space `default`. */
  readonly isData?: boolean
  /** @internal The published instance id, if the request had `withInstances`. */
  readonly instance?: Uint8Array
}
/** `replaces` is a Skein extension: the id of the member to replace once the new one has caught up. */
export type MemberAddRequest = {
  /** The URLs at which other members will reach the new one. */
  readonly peerUrls: readonly string[]
  /** Keeps the member a learner until it is promoted. */
  readonly isLearner: boolean
  /** The id of the member to replace. */
  readonly replaces?: bigint
  /** Skein extension: the caller is the new server, and accepts becoming a data server. */
  readonly isJoin?: boolean
  /** With `isJoin`, the server's name. */
  readonly name?: string
}
/** The response to a `MemberAddRequest`. */
export type MemberAddResponse = {
  /** The responding server and its revision. */
  readonly header?: ResponseHeader
  /** The new member. */
  readonly member?: Member
  /** All members, including the new one. */
  readonly members: readonly Member[]
}
/**
 * The request of MemberRemove and MemberPromote. Their responses, like MemberUpdate's, have the fields of
 * MemberListResponse.
 */
export type MemberIdRequest = { readonly id: bigint }
/** etcd's request to change a member's peer URLs. */
export type MemberUpdateRequest = {
  /** The member's id. */
  readonly id: bigint
  /** Its new peer URLs. */
  readonly peerUrls: readonly string[]
}
/** `linearizable` (since etcd 3.5) requests a linearizable read of the member list. The Skein extension `all` includes data servers, which etcd's clients would take for endpoints. */
export type MemberListRequest = {
  readonly linearizable?: boolean
  readonly all?: boolean
  /** Skein extension for a joining server, which pins the members' instance ids. */
  readonly withInstances?: boolean
}
/** The members of the cluster. */
export type MemberListResponse = {
  /** The responding server and its revision. */
  readonly header?: ResponseHeader
  /** One entry per member, running or not. */
  readonly members: readonly Member[]
}

/** One server's status. */
export type StatusResponse = {
  /** The responding server and its revision. */
  readonly header?: ResponseHeader
  /** The version of etcd's API that the server implements. */
  readonly version: string
  /** The size of its database in bytes. */
  readonly dbSize: number
  /** The member id of the leader that it knows, or 0n. */
  readonly leader: bigint
  /** The index of the last log entry that it has on disk. */
  readonly raftIndex: number
  /** Its Raft term. */
  readonly raftTerm: number
  /** The index of the last log entry that it has applied. */
  readonly raftAppliedIndex: number
  /** Its problems, such as active alarms. */
  readonly errors: readonly string[]
  /** The bytes of its database that hold data. */
  readonly dbSizeInUse: number
  /** Whether it is a learner. */
  readonly isLearner: boolean
  /** The cluster's feature level. etcd leaves it out. */
  readonly level?: number
  /** The highest feature level that it supports. */
  readonly knownLevel?: number
  /** Whether the server is a data server. Its indexes are then those of its metadata, which trail by up to a second. */
  readonly isData?: boolean
  /** The version of Skein that the server runs. etcd leaves it out. */
  readonly skeinVersion?: string
  /** The fingerprint of the cluster key that it signs with. */
  readonly signingKey?: string
  /** The fingerprint of the second cluster key that it accepts during a rotation. */
  readonly acceptedKey?: string
  /** Background tasks that are long-running or failing. */
  readonly tasks?: readonly BackgroundTask[]
  /** Set only while the cluster replicates from an etcd and rejects clients. */
  readonly following?: MigrationStatus
  /** Set once a restore of the whole cluster has begun. */
  readonly restore?: ClusterRestoreStatus
}

/** Progress of `skein restore --whole-cluster`, which is unfinished while `done < steps`. */
export type ClusterRestoreStatus = {
  /** The snapshot that is being restored. */
  readonly snapshot: string
  /** The number of steps of the restore. */
  readonly steps: number
  /** The number of completed steps. */
  readonly done: number
}

/** Progress of a live migration from etcd. */
export type MigrationStatus = {
  /** The migration's phase: `following` (replicating from etcd), `equal` (both hold the same data) or `cancelled`. */
  readonly phase: string
  /** The source etcd's cluster id, or 0n if the migration has not started. */
  readonly etcd: bigint
  /** The latest source etcd revision seen by the `skein follow` process. */
  readonly seen: number
  /** Time that the migration has spent in its current phase. */
  readonly lastsMs: number
  /** Time since the `skein follow` process last reported. */
  readonly silentMs: number
  /** The member id of the alarm with which `skein follow finish` may have blocked etcd's writes, or 0n. */
  readonly alarm: bigint
}

/** A server's background task that is slow or failing. */
export type BackgroundTask = {
  /** The background task's name, such as `move copies`. */
  readonly name: string
  /** Duration so far of the task's current run, or 0 if idle. */
  readonly runningMs: number
  /** How long the task has been failing; `problem` is its last error. */
  readonly failingMs: number
  /** The task's last error. */
  readonly problem: string
  /** That error's code. */
  readonly code?: string
}

export type MoveLeaderRequest = { readonly targetId: bigint }
export type MoveLeaderResponse = { readonly header?: ResponseHeader }
