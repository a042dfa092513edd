/**
 * client: the client library. It speaks etcd v3, so it works with both Skein and etcd. `rpc/` is the RPC layer; every
 * other folder is a feature built on it.
 *
 * Start with `interface.ts` (the public API), then `rpc/retry-policy.ts` (the retry policy). Guarantees: (1) every
 * error is a `SkeinError` with a stable code and a `retryable` flag; (2) retries are exactly-once: a write that may
 * have been applied is resent only to the same Skein cluster, with the same session and sequence number
 * (`rpc/sessions.ts`, `protocol/wire/session-handshake.ts`); (3) an unknown outcome is reported as such; (4) a call
 * fails over from a dead or silent server within its deadline; (5) all I/O goes through a World, so the client runs in
 * the simulator. Never: resends a write with an unknown outcome to etcd; lets a call outlive its deadline. Source: etcd
 * 3.4 `clientv3` (retry interceptor, balancer); Raft dissertation, section 6.3.
 */
export type {
  AvailableCounter,
  AvailableDeleteOptions,
  AvailableReadOptions,
  AvailableSet,
  AvailableSpace,
  AvailableValues,
  AvailableWriteOptions,
  DeviceTokenOptions,
  Written,
  ReplicaLag,
  Register,
} from './available/available.ts'
export type { SchemaIssue, SchemaResult, StandardSchema } from './standard-schema.ts'
export type { ServerCalls } from './server-calls.ts'
export type { MemberCalls } from './members.ts'
export type { CoordinationCalls } from './coordination-calls.ts'
export type { StoreCalls } from './store-calls.ts'
export type { AvailableBackup } from './available/available-backup.ts'
export type { Exchange } from './available/exchange.ts'
export type { AvailableChange } from './available/available-change.ts'
export type { AvailableWatch, AvailableWatchOptions } from './available/available-watch.ts'
export type { Bytes } from './bytes.ts'
export { keyAfter, prefixEnd } from './bytes.ts'
export { connectClient } from './client.ts'
export { freeQuotaBytes } from './keys/free-quota.ts'
export type { KeyCalls, RangeOf, TouchOptions } from './keys/key-types.ts'
export { createHttpReader, httpGetText } from './http-get.ts'
export { checkClientOptions, checkTlsOptions } from './option-table.ts'
export type { Maintenance, SnapshotPart } from './maintenance.ts'
export type { Barrier, DoubleBarrier, BarrierParticipant } from './locks/barrier.ts'
export type { AddOptions, Counter } from './primitives/counter.ts'
export { networkOf } from './primitives/ip-network.ts'
export type { AllowanceWith, RateLimiter } from './primitives/rate-limiter.ts'
export type { Allowance, RateLimit } from './primitives/rate-limit-algorithms.ts'
export type { Election, Leader, Leadership } from './locks/election.ts'
export type { FlowSettings, JobDefaults, QueueLimits, StartRate } from '../protocol/wire/index.ts'
export type { FlowStatus, JobGroup } from './queue/groups.ts'
export type { IdleWorker } from './queue/idle-workers.ts'
export type { QueueConfiguration } from './queue/configure.ts'
export type { JobDetails, JobStatus } from './queue/get-job.ts'
export type { PushManyOptions, PushOptions, PushOutcome } from './queue/push.ts'
export type { Repetition } from './queue/repeat.ts'
export type { Schedule } from './queue/schedule.ts'
export type { ActiveJob, DeadJob, DelayedJob, JobCounts, RepeatedJob } from './queue/inspect.ts'
export type { DoneJob } from './queue/completed-jobs.ts'
export type { QueuesOptions } from './queue/list-queues.ts'
export { queueNameIn } from './queue/list-queues.ts'
export type { KeepTime, QueueSettings } from './queue/settings.ts'
export type { HandlerResult, Job, JobQueue, RepeatOptions } from './queue/types.ts'
export type { StopOptions, Worker, WorkOptions } from './queue/worker.ts'
export type { Held } from './locks/lock-handle.ts'
export type { Lock, LockOptions } from './locks/lock.ts'
export type { HoldOptions, WaitOptions } from './wait-scope.ts'
export type { Codec } from './codec.ts'
export { codecs } from './codec.ts'
export type { UserOptions, HedgeOptions, CallOptions, CallReport, ClientOptions, ReadOptions } from './rpc/index.ts'
export type { Entry } from './keys/entry.ts'
export type { DeleteOptions, Deletion, Operations, PutOptions, ViewRange } from './keys/operations.ts'
export type { PermissionType, RolePermission, UserCalls } from './users.ts'
export type {
  AccessKeyInfo,
  BucketCalls,
  BucketCheck,
  BucketCheckOptions,
  BucketInfo,
  BucketPermission,
  BucketSize,
  BucketSizeOptions,
  BucketUser,
  BucketVersions,
  ListedObject,
  ListObjectsOptions,
  ObjectList,
  PublicAccessOptions,
  UndeleteOptions,
  UnreadableObject,
} from './buckets.ts'
export type {
  DeleteObjectOptions,
  ObjectVersion,
  ObjectVersionList,
  ObjectVersionsOptions,
  SingleObjectCalls,
} from './single-objects.ts'
export { describeExpirations, describeRule } from './lifecycle-text.ts'
export type {
  AlarmMember,
  BackgroundTask,
  ClusterRestoreStatus,
  CompactionResponse,
  Compare,
  DeleteRangeRequest,
  DeleteRangeResponse,
  EnqueueRequest,
  EnqueueResponse,
  GroupSummary,
  HashKvResponse,
  KeyValue,
  Member,
  MemberAddRequest,
  MemberAddResponse,
  MemberListResponse,
  MemberUpdateRequest,
  MigrationStatus,
  PackedRequest,
  PackedResponse,
  PutRequest,
  PutResponse,
  RangeRequest,
  RangeResponse,
  RequestOp,
  ResponseHeader,
  ResponseOp,
  StatusResponse,
  TakenJob,
  TakeRequest,
  TakeResponse,
  TxnRequest,
  TxnResponse,
} from '../protocol/etcd/index.ts'
export type {
  BucketCounts,
  Dot,
  Expiration,
  RuleFlaw,
  RuleSummary,
  ScalingNote,
  ScalingPolicy,
  ScalingStatus,
  ServerBlobStats,
  SlotNames,
} from '../protocol/wire/index.ts'
export type { ObjectBackupCalls } from './object-backup.ts'
export { connectObjectBackup } from './object-backup.ts'
export type {
  DrainInfo,
  NewShardedSpaceOptions,
  NewSpaceOptions,
  ReplicaInfo,
  ShardInfo,
  SpaceCalls,
  SpaceInfo,
  SpaceUser,
} from './spaces.ts'
export type {
  Cookie,
  NodeCallback,
  SessionData,
  SessionStore,
  SessionStoreOptions,
} from './primitives/session-store.ts'
export { sessionStore } from './primitives/session-store.ts'
export type {
  AddListener,
  Anonymous,
  DeviceAllowance,
  DeviceRequest,
  DeviceResponse,
  HeaderFields,
  Outgoing,
  ServeDevicesOptions,
} from './available/serve-devices.ts'
export { serveDevices } from './available/serve-devices.ts'
export type { History, HistoryBounds, HistoryOptions, PastChange } from './keys/history.ts'
export type { UndoneKey, UndoOptions, UndoResult } from './undo/types.ts'
export type { Scan, ScanOptions } from './keys/scan.ts'
export type {
  Comparison,
  NestedOutcome,
  Operation,
  Outcome,
  Relations,
  ResultsOf,
  Transaction,
  When,
} from './keys/transaction.ts'
export type { ShardedBatch, ShardedSpace, ShardedView } from './sharded/sharded-space.ts'
export type { ShardedWatch, ShardedWatchOptions } from './sharded/sharded-watch.ts'
export type { ShardedScan, ShardedScanOptions } from './sharded/sharded-scan.ts'
export type { PresignOptions } from './single-objects.ts'
export type { Client } from './interface.ts'
export type { Keys, Watch, WatchBatch, WatchCalls, WatchEvent, WatchOptions, WriteResponse } from './types.ts'
export type {
  Following,
  FollowOptions,
  UpdateOptions,
  View,
  ViewEvent,
  ViewOptions,
  ViewWatch,
  ViewWatchOptions,
} from './watches/view-types.ts'
export type { PartitionView } from './watches/views.ts'
export type { GrantOptions, Lease, LeaseCalls, LeaseName, LeaseTimes } from './lease-types.ts'
export type { TtlOptions } from './leases/ttl-leases.ts'
// Job and lock inspection, for operator tools.
export type { Contender, LockQueue } from './locks/list-locks.ts'
export { lockLines } from './locks/list-locks.ts'
export type { FoundJob, JobLabels, WaitingJob } from './queue/find-job.ts'
export type { WaitReason } from './queue/wait-reasons.ts'
export { describeFlow, flowStatus, WAIT_REASONS, waitReason } from './queue/wait-reasons.ts'
export { findJob, jobLabels, jobValues, waitingJobs } from './queue/find-job.ts'
export type { ScalingCalls } from './scaling.ts'
