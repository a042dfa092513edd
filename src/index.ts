/**
 * The package's main entry point. `Skein.start` embeds a server in this process; `Skein.connect` returns a client for
 * any etcd v3 cluster.
 *
 * Guarantees: (1) a promise-based API with typed errors (`SkeinError`) that name one fix; (2) never exits the host
 * process, handles its signals or writes to its console.
 * Never: has logic of its own. It only wires client and server to the Node.js World.
 */
import { callback, refuse } from './platform/base/index.ts'
import type { ClientOptions } from './client/index.ts'
import { connect } from './connect.ts'
import type { EmbeddedServer, ServerHandle, SingleServerOptions, StartOptions } from './server/embedded/index.ts'
import { startInProcess, startInThread } from './server/embedded/index.ts'
import { peerTlsOf, type ServerEvent, type ServerOptions } from './cluster/member/index.ts'
import { awaitQuorum, checkStartOptions, keyOf, serializable } from './server/embedded/index.ts'
import { guardExitHandler, warn } from './platform/world/node/index.ts'

export type {
  AccessKeyInfo,
  ActiveJob,
  AddListener,
  AddOptions,
  Address,
  AlarmMember,
  Allowance,
  AllowanceWith,
  Anonymous,
  AttemptOutcome,
  AvailableBackup,
  AvailableChange,
  AvailableCounter,
  AvailableDeleteOptions,
  AvailableReadOptions,
  AvailableSet,
  AvailableSpace,
  AvailableValues,
  AvailableWatch,
  AvailableWatchOptions,
  AvailableWriteOptions,
  BackgroundTask,
  Barrier,
  BarrierParticipant,
  Bucket,
  BucketCalls,
  BucketCheck,
  BucketCheckOptions,
  BucketCounts,
  BucketInfo,
  BucketListOptions,
  BucketPermission,
  BucketQuota,
  BucketSize,
  BucketSizeOptions,
  BucketUser,
  BucketVersions,
  ByteRange,
  Bytes,
  CallOptions,
  CallReport,
  Client,
  ClientOptions,
  ClusterRestoreStatus,
  Codec,
  CompactionResponse,
  Compare,
  Comparison,
  Cookie,
  CoordinationCalls,
  CopyDistance,
  Counter,
  DeadJob,
  DelayedJob,
  DeleteObjectOptions,
  DeleteOptions,
  DeleteRangeRequest,
  DeleteRangeResponse,
  Deletion,
  DeviceAllowance,
  DeviceRequest,
  DeviceResponse,
  DeviceTokenOptions,
  DoneJob,
  Dot,
  DoubleBarrier,
  DrainInfo,
  Election,
  Entry,
  Expiration,
  Failure,
  FailureCode,
  FailureKind,
  FlowSettings,
  Following,
  FollowOptions,
  GetObjectOptions,
  GrantOptions,
  GroupSummary,
  HandlerResult,
  HashKvResponse,
  HeaderFields,
  HedgeOptions,
  Held,
  History,
  HistoryBounds,
  HistoryOptions,
  HoldOptions,
  IdleWorker,
  Job,
  JobCounts,
  JobDefaults,
  JobDetails,
  JobFailure,
  JobGroup,
  JobQueue,
  JobState,
  JobStatus,
  KeepTime,
  KeyCalls,
  Keys,
  KeyValue,
  Leader,
  Leadership,
  Lease,
  LeaseCalls,
  LeaseName,
  LeaseTimes,
  ListedObject,
  ListJobsOptions,
  ListObjectsOptions,
  Lock,
  LockOptions,
  Maintenance,
  Member,
  MemberAddRequest,
  MemberAddResponse,
  MemberCalls,
  MemberListResponse,
  MemberUpdateRequest,
  MigrationStatus,
  NestedOutcome,
  NewShardedSpaceOptions,
  NewSpaceOptions,
  NodeCallback,
  ObjectBody,
  ObjectCalls,
  ObjectInfo,
  ObjectList,
  ObjectSummary,
  ObjectVersion,
  ObjectVersionList,
  ObjectVersionsOptions,
  Operation,
  Operations,
  Outcome,
  Outgoing,
  PartitionOptions,
  PartitionView,
  PastChange,
  PermissionType,
  PresignOptions,
  PublicAccessOptions,
  PushManyOptions,
  PushOptions,
  PushOutcome,
  PutObjectOptions,
  PutObjectResult,
  PutOptions,
  PutRequest,
  PutResponse,
  QueueConfiguration,
  QueueLimits,
  QueueSettings,
  QueuesOptions,
  RangeOf,
  RangeRequest,
  RangeResponse,
  RateLimit,
  RateLimiter,
  ReadOptions,
  Register,
  Relations,
  ReorderedGroup,
  RepeatedJob,
  RepeatOptions,
  Repetition,
  ReplicaInfo,
  ReplicaLag,
  RequestOp,
  ResponseHeader,
  ResponseOp,
  ResultsOf,
  RolePermission,
  RuleFlaw,
  RuleSummary,
  ScalingCalls,
  ScalingNote,
  ScalingPolicy,
  ScalingStatus,
  Scan,
  ScanOptions,
  Schedule,
  ScheduleOptions,
  Schedules,
  SchemaIssue,
  SchemaResult,
  ServeDevicesOptions,
  ServerBlobStats,
  ServerCalls,
  SessionData,
  SessionStore,
  SessionStoreOptions,
  ShardedBatch,
  ShardedScan,
  ShardedScanOptions,
  ShardedSnapshot,
  ShardedSpace,
  ShardedView,
  ShardedWatch,
  ShardedWatchOptions,
  ShardInfo,
  SingleObjectCalls,
  SinglePushOptions,
  SlotNames,
  SnapshotPart,
  SpaceCalls,
  SpaceInfo,
  SpaceUser,
  StandardSchema,
  StartRate,
  StatusResponse,
  Stay,
  StopOptions,
  StoreCalls,
  StoredObject,
  StoredSchedule,
  TlsOptions,
  TouchOptions,
  Transaction,
  TtlOptions,
  TxnRequest,
  TxnResponse,
  UndeleteOptions,
  UndoneKey,
  UndoOptions,
  UndoResult,
  UnreadableObject,
  UpdateOptions,
  UserCalls,
  UserOptions,
  View,
  ViewEvent,
  ViewOptions,
  ViewRange,
  ViewWatch,
  ViewWatchOptions,
  WaitOptions,
  Watch,
  WatchBatch,
  WatchCalls,
  WatchEvent,
  WatchOptions,
  When,
  WideSpace,
  Worker,
  WorkerEvent,
  WorkOptions,
  WriteResponse,
  Written,
} from './client.ts'

// Internals that earlier releases exported. They stay, but are not in the reference.
export type {
  EnqueueRequest,
  EnqueueResponse,
  PackedRequest,
  PackedResponse,
  TakenJob,
  TakeRequest,
  TakeResponse,
} from './client.ts'
export { codecs, FAILURES, networkOf, serveDevices, sessionStore, SkeinError } from './client.ts'
export type { Brand, InvariantViolation, MemberId } from './platform/base/index.ts'
export type {
  AccessRules,
  AutoCompaction,
  BootstrapMember,
  JwtOptions,
  KeyHandover,
  Listeners,
  ListenUrl,
  PeerListener,
  ServerEvent,
  ServerOptions,
  ServerStatus,
  Tuning,
} from './cluster/member/index.ts'

export type { EmbeddedServer, ServerHandle, SingleServerOptions, StartOptions } from './server/embedded/index.ts'

const STANDALONE_ADDRESS = '127.0.0.1:7701'

/** Fills in defaults. A single-node cluster needs only `dataDirectory`. */
function withDefaults(options: StartOptions | SingleServerOptions): StartOptions {
  const { name = 'S1', listen = STANDALONE_ADDRESS, cluster, join }: Partial<StartOptions> = options
  if (cluster === undefined && join === undefined) {
    const self = [{ name, address: options.advertise ?? listen }]
    return { ...options, name, listen, cluster: self }
  }
  // `clusterKey` may be stored in the data directory, which can be read only after it is locked.
  if (options.name !== undefined && options.listen !== undefined) return { ...options, name, listen }
  const missing = (['name', 'listen', 'clusterKey'] as const).filter((option) => options[option] === undefined)
  const message = `a server of a cluster with others needs the option ${missing.join(' and the option ')}`
  return refuse('invalid-request', message)
}

/**
 * Starts an embedded server, in a worker thread unless `thread` is false. It bootstraps a cluster (`cluster`) or joins
 * a running one (`join`). With neither, it is a single-node cluster on 127.0.0.1:7701.
 *
 * ```ts
 * await using server = await Skein.start({ dataDirectory: './data' })
 * await server.client.put('greeting', 'hello')
 * ```
 *
 * Resolves once the server accepts clients, and `ready` then waits for a quorum. Rejects with a `SkeinError` such as
 * `data-in-use`, `address-in-use` or `log-damaged`. A server that is removed from its cluster stops and emits
 * `removed`; one that fails stops and emits `failed`. Neither exits the process. An exception from `onEvent` becomes a
 * process warning, except for these two final events, where it is left uncaught so that the program can exit.
 */
async function start(
  options: StartOptions | SingleServerOptions,
  onEvent: (event: ServerEvent) => void = () => {},
): Promise<EmbeddedServer> {
  checkStartOptions(options, warn)
  const { thread, ...server } = withDefaults(options)
  if (server.clusterKey !== undefined) server.clusterKey = keyOf(server.clusterKey)
  if (server.acceptClusterKey !== undefined) server.acceptClusterKey = keyOf(server.acceptClusterKey)
  const [onRegularEvent, onFinalEvent] = [callback(warn, 'the function onEvent', onEvent), guardExitHandler(onEvent)]
  let isStopped = false
  const emit = (event: ServerEvent): void => {
    if (event.type !== 'failed' && event.type !== 'removed') return onRegularEvent(serializable(event))
    isStopped = true
    onFinalEvent(serializable(event))
  }
  const here = (): Promise<ServerHandle> => startInProcess(server, emit)
  const running = await (thread === false ? here() : startInThread(server, emit, thread ? undefined : here))
  const client = connect(localClientOptions(server, running.address))
  const stop = (): Promise<void> => {
    isStopped = true
    client.close()
    return running.stop()
  }
  return {
    ...running,
    client,
    status: () => serializable(running.status()),
    ready: async (wait) => awaitQuorum(running, client, () => isStopped, wait),
    stop,
    [Symbol.asyncDispose]: stop,
  }
}

/** Client options for the embedded server's process. The local server is listed first, as it is the fastest. */
function localClientOptions(options: ServerOptions, address: string): ClientOptions {
  const { name, advertise, cluster = [], join = [] } = options
  const own = advertise ?? cluster.find((member) => member.name === name)?.address ?? address
  // With port 0, only the listener knows the real one.
  const known = [own, ...cluster.map((member) => member.address), ...join].map((one) =>
    one.endsWith(':0') ? address : one,
  )
  const trust = peerTlsOf(options)
  return { endpoints: [...new Set(known)], ...(trust !== undefined && { tls: trust }) }
}

/** Starts servers and connects to clusters. */
export const Skein: { readonly start: typeof start; readonly connect: typeof connect } = { start, connect }
