/** Assembles one space's `Requests` interface, which the client APIs call, from the modules in `requests/`. */
import { EMPTY, err, failure, latin1, type Failure } from '../../platform/base/index.ts'
import { EMPTY_STORE_BYTES } from '../../platform/world/index.ts'
import type { Replica } from '../../replication/replica/index.ts'
import {
  holdsOldVersions,
  isMisplacedWrite,
  oldestPin,
  readCompactionReason,
  versionsFrom,
} from '../../replication/replica/index.ts'
import { OBJECT_METADATA_SPACE } from '../../protocol/wire/index.ts'
import { Compactor } from './storage/compactor.ts'
import { compactorHostOf, keepsAll } from './storage/compactor-host.ts'
import { leaderLossOf } from './groups/leaderless.ts'
import { HOME_SPACE } from './groups/home-group.ts'
import { startTableGuarder } from './requests/table-guarder.ts'
import { startTenantDeleter } from './requests/tenant-deleter.ts'
import { startIndexBuilder } from './requests/index-builder.ts'
import { startJobUnpacker } from './requests/job-unpacker.ts'
import { createKeyRequests, type KeyRequests } from './requests/key-requests.ts'
import { createJobWaiters } from './requests/job-waiters.ts'
import { createLeaseRequests } from './requests/lease-requests.ts'
import { makesLarger } from './requests/write-growth.ts'
import { createMaintenanceRequests, createServerMaintenance } from './requests/maintenance-requests.ts'
import type { MemberState } from './member.ts'
import { createMemberRequests, createMoveLeader } from './members/member-requests.ts'
import type { Metadata } from './metadata/metadata.ts'
import { measureServer, serverMetrics } from './metrics.ts'
import { admitWrite, type AdmissionHost } from './storage/admission.ts'
import { keptHistoryBytes } from './storage/deletion-gate.ts'
import { createShardQuota } from './storage/shard-quota.ts'
import { createQuota, type Quota, quotaOf, quotaOptionOf } from './storage/quota.ts'
import { forecastQuota, type QuotaForecastHost } from './storage/quota-forecast.ts'
import { QuotaMonitor } from './storage/quota-monitor.ts'
import { createReadiness } from './members/readiness.ts'
import type { Requests } from './requests.ts'
import { createReadGrants } from './requests/read-grants.ts'
import { createSessionCheck } from './requests/session-check.ts'
import { Traffic } from './requests/traffic.ts'
import type { ServedSpace } from './served-space.ts'
import { type SpaceSize, trackSpaceSize } from './storage/space-size.ts'
import { startSweeper } from './storage/sweeper.ts'
import { countStored, withoutInterval } from './storage/stored-bytes.ts'
import type { ServerStatus } from './types.ts'
import { openSpaceUsers } from './users/open-users.ts'
import { watchAs } from './users/user-watches.ts'

export type Api = { readonly requests: Requests; close(): void }

export type SpaceApi = Api & {
  /** Call after each leader change of the replica's group. */
  onLeader(): void
}

/** Creates the API of a space with a local replica. Membership requests go to the home group. */
export function createSpaceApi(member: MemberState, copy: ServedSpace, home: Metadata): SpaceApi {
  const { world, settings, self, storage } = member
  const { electionTimeoutMs, heartbeatIntervalMs, requestTimeoutMs } = settings
  const { clusterId, replica, leaderless, isJoining } = copy
  const readiness = createReadiness(world, settings, isJoining, replica)
  const { users, clusterUsers, onAuth } = openSpaceUsers(member, copy, home)
  const traffic = new Traffic(world.cpu)
  member.traffic.groups.set(replica.group, traffic)
  const keys = createKeyRequests(world, { requestTimeoutMs, memory: member.readMemory }, replica, users, traffic)
  const leases = createLeaseRequests(world, requestTimeoutMs, replica, users)
  const jobs = createJobWaiters(world, replica)
  const unpacker = startJobUnpacker(member, replica)
  const stored = trackStoredBytes(member, copy)
  const ownSize = (): SpaceSize | undefined => (home.spaces().length === 0 ? undefined : stored)
  // With several spaces, each space's leader measures its size and broadcasts it.
  const usedBytes = (): number => (ownSize() === undefined ? usedBytesOf(member) : (copy.sizeBytes() ?? 0))
  const compactorHost = compactorHostOf(member, copy, usedBytes)
  const compactor = new Compactor(world, compactorHost)
  const forQuota = compactorHost.rules.limits && compactor
  const ownQuota = openQuota(member, copy, { stored, own: ownSize }, forQuota)
  const quota = withStorageGuard(member, copy, ownQuota, { ownSize, usedBytes }, { compactor, forQuota })
  const isShortOfRoom = (): boolean => usedBytes() >= quota.limitBytes / 2 || member.storageGuard.isFilling()
  const stopSweeping = startSweeper(member, copy.space, replica, isShortOfRoom)
  let isClosed = false
  const admission = createAdmissionHost(member, copy, { quota, keys, users, isOpen: () => !isClosed })
  const forecastHost = createForecastHost(member, copy, ownSize, forQuota)
  const builder = startIndexBuilder(member, replica, (done) => checkRoomForIndex(member, copy, ownSize(), done))
  const tableGuarder = startTableGuarder(member, replica)
  const tenantDeleter = startTenantDeleter(member, replica, admission)
  const checkSession = createSessionCheck(() => storage.engine.appliedIndex(replica.group), replica, clusterId)
  const status = (): ServerStatus => statusOf(member, copy)
  const requests: Requests = {
    clusterId,
    memberId: self,
    contact: member.contact,
    write: (write, done) =>
      checkSession(write.session, write.deadlineMs, (stale) => {
        if (stale !== undefined) return done(err(stale))
        if (users.authorizeWrite === undefined) return admitWrite(admission, write, done)
        const onWritten: typeof done = (result) =>
          done(result.ok ? result : err(users.redact?.(write, result.error) ?? result.error))
        return users.authorizeWrite(write, (refusal) =>
          refusal === undefined ? admitWrite(admission, write, onWritten) : done(err(refusal)),
        )
      }),
    sizeOfEntries: (key, value) => replica.store.estimateEntries(key, value),
    compactionReason: () => readCompactionReason(storage.engine, copy.space, replica.store.compactedRevision),
    forecastQuota: (query, done) => forecastQuota(world, forecastHost, query, done),
    read: (read, done) => keys.read(read, done),
    grantReads: createReadGrants(member, copy, home, users),
    users,
    clusterUsers,
    watch: (by, sink) => watchAs(users, onAuth, by, sink, keys.watch(sink)),
    leases,
    queueWithPackedOptions: (keys, revision) => replica.store.queues.packing.queueWithOptions(keys, revision),
    awaitJob: (queue, wake, spare) => jobs.wait(queue, wake, spare),
    minLeaseTtl: minLeaseTtlSeconds(electionTimeoutMs, heartbeatIntervalMs),
    ...leaderLossOf(leaderless, member.options.archiveHooks?.ownerLease),
    ...createMemberRequests(member, home),
    moveLeader: createMoveLeader(member, copy),
    ...createServerMaintenance(member),
    ...createMaintenanceRequests(member, copy, readiness),
    status,
    tasks: member.tasks.status,
    term: () => replica.term(),
    metrics: () =>
      serverMetrics({
        ...measureServer(member, status(), leaderless),
        replica: replica.status(),
        stats: replica.stats(),
        compactedRevision: replica.store.compactedRevision,
        reads: keys.stats(),
        quotaBytes: quota.limitBytes,
      }),
  }
  return {
    requests,
    onLeader() {
      readiness.recheck()
      unpacker.onLeader()
      builder.onLeader()
      tableGuarder.onLeader()
      tenantDeleter.onLeader()
    },
    close() {
      isClosed = true
      member.traffic.groups.delete(replica.group)
      compactor.close()
      quota.close()
      stored.close()
      keys.close()
      leases.close()
      jobs.close()
      unpacker.close()
      builder.close()
      tableGuarder.close()
      tenantDeleter.close()
      stopSweeping()
    },
  }
}

/** Creates the API of the space `default`, which lives in the home group. */
export function createApi(member: MemberState, home: Replica, sizeBytes: ServedSpace['sizeBytes']): SpaceApi {
  const { identity, directory, leaderless } = member
  return createSpaceApi(
    member,
    {
      name: 'default',
      clusterId: identity.current.cluster,
      space: HOME_SPACE,
      replica: home,
      leaderless,
      serverOf: (replica) => replica,
      replicaAt: (server) => server,
      sizeBytes,
      isJoining: () => (directory.own === undefined ? identity.current.joined : directory.own.role === 'joining'),
    },
    home,
  )
}

function statusOf({ settings, self, levels }: MemberState, { replica, serverOf }: ServedSpace): ServerStatus {
  const replicaStatus = replica.status()
  const { leader, role, config, term, lastIndex, durableIndex, commitIndex, appliedIndex, revision } = replicaStatus
  return {
    name: settings.name,
    memberId: self,
    leader: leader === undefined ? undefined : serverOf(leader),
    role,
    isLearner: !config.voters.some((voter) => serverOf(voter) === self),
    term,
    lastIndex,
    durableIndex,
    commitIndex,
    appliedIndex,
    revision,
    level: levels.current,
  }
}

/** Less than this is not worth a checkpoint for a write that waits for quota. */
const MIN_FLUSHED_BYTES = 65_536

/** An empty store is not counted, or a smaller quota would allow no write. */
const uncountedBytesOf = ({ engine }: MemberState['settings']): number => (engine === 'lmdb' ? EMPTY_STORE_BYTES : 0)

const usedBytesOf = ({ settings, storage }: Pick<MemberState, 'settings' | 'storage'>): number =>
  Math.max(0, storage.sizes().inUseBytes - uncountedBytesOf(settings))

/** A build fails before it fills the quota, which would stop the application's writes. */
const INDEX_QUOTA_FRACTION = 0.9
const INDEX_STEP_BYTES = 65_536

function checkRoomForIndex(
  member: MemberState,
  { name }: ServedSpace,
  ownSize: SpaceSize | undefined,
  done: (hasRoom: boolean) => void,
): void {
  const allowedBytes = quotaOf(quotaOptionOf(member.options, name)) * INDEX_QUOTA_FRACTION
  const onMeasured = (usedBytes: number): void => {
    if (usedBytes > allowedBytes) done(false)
    else member.storageGuard.admit(INDEX_STEP_BYTES, (refusal) => done(refusal === undefined))
  }
  const totalBytes = usedBytesOf(member)
  if (ownSize === undefined || totalBytes <= allowedBytes) onMeasured(totalBytes)
  else ownSize.measure(allowedBytes, 0, onMeasured)
}

function createForecastHost(
  member: MemberState,
  { name, space, replica }: ServedSpace,
  ownSize: () => SpaceSize | undefined,
  compactor: Compactor | undefined,
): QuotaForecastHost {
  return {
    space,
    engine: member.storage.engine,
    limitBytes: quotaOf(quotaOptionOf(member.options, name)),
    usedBytes: () => usedBytesOf(member),
    isShared: () => ownSize() !== undefined,
    compactableTo: (pinnedRevision) => (compactor === undefined ? replica.store.compactedRevision : pinnedRevision),
  }
}

/** Tracks the space's stored bytes, excluding keys that a shard has split off but not yet deleted. */
function trackStoredBytes(
  { world, options, storage }: MemberState,
  { name, space, replica, sizeBytes }: ServedSpace,
): SpaceSize {
  return trackSpaceSize(world, {
    quotaBytes: quotaOf(quotaOptionOf(options, name)),
    scan(done) {
      const { end } = replica.bounds ?? {}
      const splitOff = end === undefined || end.length === 0 ? undefined : versionsFrom(space, end)
      return countStored(world, withoutInterval(storage.engine, splitOff), space, done)
    },
    reportedBytes: sizeBytes,
    store: () => replica.store,
    appliedBytes: () => replica.store.addedBytes,
    // A shard's scan skips the keys that it has split off, so their versions must not be subtracted.
    removedBytes: () => (replica.bounds === undefined ? replica.store.removedBytes() : { atLeast: 0, atMost: 0 }),
    removalEpoch() {
      const { store, bounds, splits } = replica
      // While compaction is removing old versions, earlier size measurements are invalid. A shard split pauses that
      // removal.
      const isRemovingVersions = store.hasOldVersions() && !holdsOldVersions(splits)
      return `${store.oldVersionsRemovedTo()} ${isRemovingVersions ? world.clock.monotonicMs() : ''} ${latin1(bounds?.end ?? EMPTY)}`
    },
  })
}

type AdmissionParts = Pick<AdmissionHost, 'quota' | 'users'> & {
  readonly keys: KeyRequests
  readonly isOpen: () => boolean
}

function createAdmissionHost(
  member: MemberState,
  { name, replica }: ServedSpace,
  { quota, keys, users, isOpen }: AdmissionParts,
): AdmissionHost {
  return {
    clock: member.world.clock,
    quota,
    users,
    guard: member.storageGuard,
    isObjectMetadata: name === OBJECT_METADATA_SPACE,
    store: () => (isOpen() ? replica.store : undefined),
    keptHistoryBytes: () =>
      keptHistoryBytes(replica.store, name !== OBJECT_METADATA_SPACE && member.options.autoCompaction !== undefined),
    findIndex: (definition) => replica.store.findIndex(definition),
    read: (read, done) => keys.read(read, done),
    grows: (write) => makesLarger(replica.store, write),
    isMisplaced: (write) => isMisplacedWrite(replica, write),
    propose: (write, isExempt, done) => keys.write(write, done, isExempt),
  }
}

/** Has a space's quota and disk monitored. */
function withStorageGuard(
  member: MemberState,
  served: ServedSpace,
  quota: Quota,
  { ownSize, usedBytes }: { readonly ownSize: () => SpaceSize | undefined; readonly usedBytes: () => number },
  { compactor, forQuota }: { readonly compactor: Compactor; readonly forQuota: Compactor | undefined },
): Quota {
  const { limitBytes } = quota
  const monitor = new QuotaMonitor(member, served, {
    limitBytes,
    compactor: forQuota,
    usedBytes,
    measure(withinBytes, done) {
      const own = ownSize()
      return own === undefined ? done(usedBytesOf(member)) : own.measure(withinBytes, 0, done)
    },
  })
  const stopGuarding = member.storageGuard.add({
    compactor,
    check() {
      monitor.check()
      compactor.checkSnapshots()
    },
  })
  return {
    limitBytes,
    admit(costBytes, done, write) {
      const onChecked = (refusal: Failure | undefined): void => {
        if (refusal !== undefined) monitor.warnOfAlarms()
        done(refusal)
      }
      quota.admit(costBytes, onChecked, write)
    },
    close() {
      stopGuarding()
      quota.close()
    },
  }
}

function openQuota(
  { world, options, settings, storage, self }: MemberState,
  { name, replica, hasFullPartitionKey }: Pick<ServedSpace, 'name' | 'replica' | 'hasFullPartitionKey'>,
  { stored, own: ownSize }: { readonly stored: SpaceSize; readonly own: () => SpaceSize | undefined },
  compactor: Compactor | undefined,
): Quota {
  const sizeBytes = (): number => Math.max(0, storage.engine.sizeBytes() - uncountedBytesOf(settings))
  const history = compactor && {
    clock: world.clock,
    compactIfDue: () => compactor.compactIfDue(),
    // A replaced value counts twice until the next checkpoint. Under a pin, that is the only room that can be made.
    makeRoom: (isFull?: boolean) =>
      compactor.makeRoom(isFull) ||
      (oldestPin(replica.store) !== undefined && storage.engine.stats().overlayBytes > MIN_FLUSHED_BYTES),
    flush: (done: () => void) => storage.engine.checkpoint(() => done()),
  }
  if (hasFullPartitionKey !== undefined)
    return createShardQuota(options.quotaBytes, {
      sizeBytes,
      own: stored,
      // A shard split pauses compaction, so writes must not wait for it to free space.
      history: history && {
        ...history,
        makeRoom: (isFull) => !holdsOldVersions(replica.splits) && history.makeRoom(isFull),
      },
      refusal: (sizes) => (hasFullPartitionKey() ? partitionKeyFull(name, sizes) : shardFull(name, sizes)),
    })
  const quota = createQuota(quotaOptionOf(options, name), {
    self,
    reservesForDeletes: name === OBJECT_METADATA_SPACE,
    ignoresFreePages: settings.autoDisarm,
    sizeBytes,
    usedBytes: () => usedBytesOf({ settings, storage }),
    fileBytes: () => storage.engine.stats().diskBytes - uncountedBytesOf(settings),
    history,
    own: ownSize,
    pin: () => (options.autoCompaction && keepsAll(options.autoCompaction) ? undefined : oldestPin(replica.store)),
    alarms: () => replica.alarms(),
    raise(bytes, done) {
      // The space that holds object metadata raises no NOSPACE alarm, as it could not be disarmed. Each write is
      // checked against the quota instead.
      if (name === OBJECT_METADATA_SPACE) return done()
      const deadlineMs = world.clock.monotonicMs() + settings.requestTimeoutMs
      return replica.propose({ kind: 'alarm', bytes, session: undefined, deadlineMs }, (result) => {
        const why = result.ok ? {} : { code: result.error.code, message: result.error.message }
        world.diagnostics.log('warn', 'quota-exceeded', { limitBytes: quota.limitBytes, raised: result.ok, ...why })
        done()
      })
    },
  })
  return quota
}

const shardFull = (name: string, sizes: string): Failure =>
  failure('part-full', `the shard ${name} grows faster than it can be split: ${sizes}`)
const partitionKeyFull = (name: string, sizes: string): Failure =>
  failure('folder-full', `one partition key holds nearly all of the shard ${name}: ${sizes}`)

/** The minimum lease TTL in seconds. As in etcd, 1.5 election timeouts, so that a lease outlives an election. */
function minLeaseTtlSeconds(electionTimeoutMs: number, heartbeatIntervalMs: number): number {
  const ticks = Math.floor(electionTimeoutMs / heartbeatIntervalMs)
  return Math.ceil((Math.floor((3 * ticks) / 2) * heartbeatIntervalMs) / 1_000)
}
