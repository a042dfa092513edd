/** The types that `skein` and `skein/client` export. Removing or renaming one breaks applications. */
export type { FlowSettings, JobDefaults, QueueLimits, StartRate } from '../protocol/wire/index.ts'
export type { AvailableBackup } from './available/available-backup.ts'
export type { AvailableChange } from './available/available-change.ts'
export type { AvailableWatch, AvailableWatchOptions } from './available/available-watch.ts'
export type {
  AvailableCounter,
  AvailableDeleteOptions,
  AvailableReadOptions,
  AvailableSet,
  AvailableSpace,
  AvailableValues,
  AvailableWriteOptions,
  DeviceTokenOptions,
  Register,
  ReplicaLag,
  Written,
} from './available/available.ts'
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
export type {
  AccessKeyInfo,
  BucketCalls,
  BucketCheck,
  BucketCheckOptions,
  BucketInfo,
  BucketPermission,
  BucketQuota,
  BucketSize,
  BucketSizeOptions,
  BucketUser,
  BucketVersions,
  ListObjectsOptions,
  ListedObject,
  ObjectList,
  PublicAccessOptions,
  UndeleteOptions,
  UnreadableObject,
} from './buckets.ts'
export type {
  Bucket,
  BucketListOptions,
  ByteRange,
  GetObjectOptions,
  ObjectBody,
  ObjectCalls,
  ObjectInfo,
  ObjectSummary,
  PutObjectOptions,
  PutObjectResult,
  StoredObject,
} from './objects/types.ts'
export type { Bytes } from './base/bytes.ts'
export type { Duration } from './base/durations.ts'
export type { Codec } from './base/codec.ts'
export type { CoordinationCalls } from './coordination-calls.ts'
export type { Client } from './interface.ts'
export type { Entry } from './keys/entry.ts'
export type { History, HistoryBounds, HistoryOptions, PastChange } from './keys/history.ts'
export type { KeyCalls, RangeOf, TouchOptions } from './keys/key-types.ts'
export type { DeleteOptions, Deletion, Operations, PutOptions, ViewRange } from './keys/operations.ts'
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
export type {
  TransactCalls,
  TransactionFunction,
  Tx,
  TxRange,
  TxRecords,
  TxTable,
  TxView,
} from './keys/transact/types.ts'
export type { GrantOptions, Lease, LeaseCalls, LeaseName, LeaseTimes } from './base/lease-types.ts'
export type { TtlOptions } from './leases/ttl-leases.ts'
export type { Barrier, BarrierParticipant, DoubleBarrier } from './locks/barrier.ts'
export type { Election, Leader, Leadership } from './locks/election.ts'
export type { Held } from './locks/lock-handle.ts'
export type { Lock, LockOptions } from './locks/lock.ts'
export type { Maintenance, SnapshotPart } from './maintenance.ts'
export type { MemberCalls } from './members.ts'
export type { AddOptions, Counter } from './primitives/counter.ts'
export type { Allowance, RateLimit } from './primitives/rate-limit-algorithms.ts'
export type { AllowanceWith, RateLimiter } from './primitives/rate-limiter.ts'
export type {
  Cookie,
  NodeCallback,
  SessionData,
  SessionStore,
  SessionStoreOptions,
} from './primitives/session-store.ts'
export type { DoneJob } from './queue/completed-jobs.ts'
export type { QueueConfiguration } from './queue/configure.ts'
export type { JobDetails, JobStatus } from './queue/inspection/job-status.ts'
export type { JobState, ListJobsOptions } from './queue/inspection/list-jobs.ts'
export type { RetryPlan } from './queue/steps/rewind.ts'
export type { StepStatus, JobTimeline, RunStatus } from './queue/inspection/timeline.ts'
export type { JobFailure } from './queue/job-failure.ts'
export type { JobGroup } from './queue/groups.ts'
export type { AttemptOutcome, WorkerEvent } from './queue/worker/events.ts'
export type { IdleWorker } from './queue/worker/idle-workers.ts'
export type { JobCounts } from './queue/inspection/inspect.ts'
export type { QueuesOptions } from './queue/inspection/list-queues.ts'
export type { PushManyOptions, PushOptions, PushOutcome, SinglePushOptions } from './queue/producer/push-options.ts'
export type { RepeatedJob } from './queue/schedules/repeated.ts'
export type { Schedule } from './queue/schedules/schedule.ts'
export type { KeepTime, QueueSettings } from './queue/settings.ts'
export type { DeclaredSchedule, ScheduleOptions, Schedules, StoredSchedule } from './queue/schedules/schedule-types.ts'
export type {
  AsJson,
  ChildOutcome,
  ChildQueue,
  MapOptions,
  RaceOutcome,
  StepChangeOptions,
  StepContext,
  StepOptions,
  JobSteps,
  WaitForOptions,
} from './queue/steps/types.ts'
export type { HandlerResult, Job } from './queue/worker/job-types.ts'
export type { JobQueue } from './queue/types.ts'
export type { StopOptions, WorkOptions, Worker } from './queue/worker/worker.ts'
export type { CallOptions, CallReport, ClientOptions, HedgeOptions, ReadOptions, UserOptions } from './rpc/index.ts'
export type { ScalingCalls } from './scaling.ts'
export type { ServerCalls } from './server-calls.ts'
export type { ShardedScan, ShardedScanOptions } from './sharded/sharded-scan.ts'
export type { PartitionOptions, ShardedBatch, ShardedSpace, ShardedView } from './sharded/sharded-space.ts'
export type { ShardedSnapshot } from './sharded/snapshot.ts'
export type { ShardedWatch, ShardedWatchOptions } from './sharded/sharded-watch.ts'
export type {
  DeleteObjectOptions,
  ObjectVersion,
  ObjectVersionList,
  ObjectVersionsOptions,
  PresignOptions,
  SingleObjectCalls,
} from './objects/single-objects.ts'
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
export type { SchemaIssue, SchemaResult, StandardSchema } from './base/standard-schema.ts'
export type { StoreCalls } from './store-calls/store-calls.ts'
export type { Keys, Watch, WatchBatch, WatchCalls, WatchEvent, WatchOptions, WriteResponse } from './base/types.ts'
export type { UndoOptions, UndoResult, ReorderedGroup, UndoneKey } from './undo/types.ts'
export type { IfNotExists, PermissionType, RolePermission, UserCalls } from './users.ts'
export type { HoldOptions, WaitOptions } from './base/wait-scope.ts'
export type {
  FollowOptions,
  Following,
  UpdateOptions,
  View,
  ViewEvent,
  ViewOptions,
  ViewWatch,
  ViewWatchOptions,
} from './watches/view-types.ts'
export type { PartitionView } from './watches/views.ts'
export type {
  Index,
  IndexBounds,
  IndexCalls,
  IndexConditions,
  IndexedField,
  IndexedPath,
  IndexField,
  IndexOptions,
  IndexScalar,
  IndexStatus,
  IndexValue,
  Page,
  PageOptions,
  Query,
} from './keys/indexes/types.ts'
export type { BoundValue, FieldRange, OneOf } from './keys/indexes/operators.ts'
export type { EventStreamOptions } from './base/event-stream.ts'
export type { BestOptions, Search, SearchableQuery, SearchFilters } from './keys/indexes/types.ts'
export type { WordsField, WordsOptions } from './keys/search/words-field.ts'
export type {
  Aggregation,
  Includes,
  NewRecord,
  NumberField,
  PerTenantTable,
  QueryExplanation,
  ScalarField,
  SchemaInput,
  SchemaOutput,
  Storable,
  StoredFields,
  StoredRecord,
  Table,
  TableCalls,
  TableConditions,
  TableField,
  TableGroup,
  TableMigration,
  TableMigrations,
  TableOperations,
  TableOptions,
  TablePage,
  TablePageOptions,
  TableQuery,
  TableRecord,
  TableScan,
  Tenant,
  TenantRecord,
  WithIncluded,
} from './tables/types.ts'
export type { TableDeclaration } from '../protocol/wire/index.ts'
