/**
 * The local replicas of available spaces. They share the WAL, engine and peer connections; this file dispatches
 * messages and events to each. `replica-reconciler.ts` opens and closes them.
 */
import type { ClusterId, Failure, GroupId, MemberId, Result } from '../../platform/base/index.ts'
import { err, failure, fullFailure, ok, spaceId, PHRASE } from '../../platform/base/index.ts'
import { isExternal, openCrdtReplica, type CrdtReplica, type ReplicaLag } from '../../replication/crdt/index.ts'
import { authorizeValues, restoredInterval, spaceNumbered } from '../../replication/replica/index.ts'
import type { Dot, ReplicaLagView, PeerFrame, SpaceRecord } from '../../protocol/wire/index.ts'
import { SITE_MARKER_KEY } from '../../protocol/wire/index.ts'
import type {
  Directory,
  Groups,
  MemberContext,
  MemberState,
  EventHistory,
  ServerTransport,
  Metadata,
} from '../member/index.ts'
import { createWarnings, generationIdOf, LIMITS, quotaOf, Traffic, warnIfQuotaFills } from '../member/index.ts'
import { createDeviceTokens, type DeviceTokens } from './offline-tokens.ts'
import { awaitFreshness } from './available-freshness.ts'
import { createValueReads, type ValueReads } from './available-reads.ts'
import type { RefusalOfValues } from './available-auth.ts'

/** The interface of a local replica of an available space. */
export type AvailableReplica = Pick<CrdtReplica, 'write' | 'watch' | 'confirm' | 'waitFor' | 'devices' | 'attach'> &
  ValueReads & {
    readonly name: string
    readonly clusterId: ClusterId
    readonly memberId: MemberId
    /** Returns an error if a user (from the space `default`) lacks read or write permission on this space. */
    readonly refusalOf: RefusalOfValues
    /**
     * Bounded staleness: calls back once this replica has every write that the others had `ms` ago. Errors: stale,
     * naming the unreachable servers.
     */
    readonly awaitFreshness: (ms: number, done: (result: Result<void>) => void) => void
    /** Returns the error `quota-exceeded` if a write of `addedBytes` would exceed the space's quota. */
    readonly refusalOfSize: (addedBytes: number) => Failure | undefined
    /** Rejects a write that would use the disk's reserve. */
    readonly diskGuard: Pick<MemberState['storageGuard'], 'admitInOrder' | 'track'>
    readonly deviceTokens: DeviceTokens
    /** Whether the replica still serves clients. Long-lived streams that write must check it. */
    readonly isServing: () => boolean
    /** Reads the dots of the markers of a space that is shared with other sites. */
    readonly siteMarkers: (done: (markers: Result<readonly Dot[]>) => void) => void
    /**
     * Whether the catalogue lists a replica on `server`. If not, that server's writes have been replicated, unless its
     * disk was lost.
     */
    readonly hasReplicaOn: (server: MemberId) => boolean
    /** Measures the replication lag of each replica of the space, the local one first. */
    readonly measureLag: (done: (copies: readonly ReplicaLagView[]) => void) => void
  }

/** The replication state that replica moves depend on. */
export type ReplicationState = Pick<CrdtReplica, 'vector' | 'hasAllOf' | 'canBeDeleted' | 'requestFromAll'>

export interface AvailableReplicas {
  /**
   * Recovers or creates a space's local replica. `beforeStart` runs once it is in the WAL. It exchanges no messages
   * until `start`, because peers delete data that they believe is stored here.
   */
  open(space: SpaceRecord, done: () => void, beforeStart?: (start: () => void) => void): void
  isOpen(space: GroupId): boolean
  /** Lets the space's local replica serve clients. */
  serve(space: GroupId): void
  /**
   * The local replica, if it serves clients. A joining one is incomplete, and a leaving one must take no more writes.
   */
  get(space: GroupId): AvailableReplica | undefined
  /**
   * The number of writes (from all servers) that the local replica has applied, and its growth in bytes. Undefined if
   * there is no local replica.
   */
  countersOf(space: GroupId): { readonly writes: number; readonly grownBytes: number } | undefined
  /** Each replica's lag as known locally, the local one first. Empty without a local replica. */
  replicaLags(space: GroupId): readonly ReplicaLagView[]
  /** The local replica's replication state, if it exists. */
  replicationStateOf(space: GroupId): ReplicationState | undefined
  close(space: GroupId): void
  /** Refreshes the replicas' peer lists. Call it after each catalogue change. */
  updatePeers(): void
  onFrame(from: MemberId, frame: Extract<PeerFrame, { type: 'causal' }>): void
  onUp(peer: MemberId): void
  onDown(peer: MemberId): void
  onDrain(peer: MemberId): void
  /** At shutdown: calls back once all reachable replicas have this server's writes, or after a second. */
  handOver(done: () => void): void
  closeAll(): void
}

export type AvailableReplicasContext = Pick<MemberContext, 'world' | 'options' | 'keys' | 'storage' | 'onEvent'> & {
  readonly storageGuard: MemberState['storageGuard']
  readonly traffic: MemberState['traffic']
  readonly levels: Pick<MemberState['levels'], 'floorRefusal'>
  readonly upgradeNotices: Pick<MemberState['upgradeNotices'], 'of'>
  readonly self: MemberId
  readonly cluster: ClusterId
  readonly groups: Pick<Groups, 'recovered'>
  readonly transport: Pick<ServerTransport, 'of'>
  readonly home: () => Metadata | undefined
  readonly directory: Pick<Directory, 'nameOf'>
  readonly eventHistory: Pick<EventHistory, 'recordSpaceEvent'>
  /** The space's local size, or undefined until measured. */
  readonly sizeOf: (space: GroupId) => number | undefined
}

type OpenReplica = {
  readonly crdt: CrdtReplica
  readonly api: AvailableReplica
  readonly stopListening: () => void
  isServing: boolean
  /** Whether the event history counts the replica as one that takes writes. */
  isRecorded: boolean
  /** Whether the replica's writes are stalled, waiting for the disk. */
  isStuck: boolean
}

export function createAvailableReplicas(context: AvailableReplicasContext): AvailableReplicas {
  const { world, options, storage, self, cluster, groups, transport, home, eventHistory, sizeOf } = context
  const readsOf = createValueReads(world)
  const deviceTokens = createDeviceTokens(context.keys)
  const copies = new Map<GroupId, OpenReplica>()
  /** New replicas that have not started yet: empty, with no known peers. */
  const unstarted = new Set<GroupId>()
  let isClosed = false

  /**
   * The space's replicas in the catalogue, except those on removed servers, which can linger if there is no
   * replacement.
   */
  const listed = (space: GroupId): SpaceRecord['copies'] => {
    const metadata = home()
    const record = metadata && spaceNumbered(metadata.spaces(), space)
    return record?.copies.filter(({ server }) => metadata?.status().membership.removed.has(server) !== true) ?? []
  }
  const peersOf = (space: GroupId): readonly MemberId[] =>
    listed(space).flatMap(({ server }) => (server === self ? [] : [server]))
  const close = (space: GroupId): void => {
    const open = copies.get(space)
    copies.delete(space)
    if (open !== undefined && !isClosed) recordService(eventHistory, space, open, false)
    if (open !== undefined) context.traffic.groups.delete(space)
    open?.stopListening()
    open?.crdt.close()
  }

  const lagViewOf = lagViewer(context)

  const replicas: AvailableReplicas = {
    open({ number, name }, done, beforeStart) {
      const { sendBulk } = transport.of(number)
      if (beforeStart !== undefined) unstarted.add(number)
      const crdtOptions = {
        group: number,
        interval: restoredInterval(spaceId(number)),
        keepEntries: options.tuning?.keepEntries ?? LIMITS.replica.keepEntries,
      }
      const environment = {
        world,
        log: storage.log,
        engine: storage.engine,
        recovered: groups.recovered(number),
        ...(beforeStart && { beforeStart }),
        ...(options.archiveHooks && { beforeMerge: options.archiveHooks.beforeMerge }),
        peers: () => peersOf(number),
        acceptsDataFrom: (peer: MemberId) => acceptsDataFrom(context, peersOf(number), peer),
        onStall: (sinceMs: number | undefined) => recordStall(eventHistory, number, copies.get(number), sinceMs),
        send: (to: MemberId, message: Extract<PeerFrame, { type: 'causal' }>['message']) =>
          sendBulk(to, { type: 'causal', group: number, message }),
      }
      openCrdtReplica(crdtOptions, environment, (crdt) => {
        unstarted.delete(number)
        if (isClosed) return crdt.close()
        const traffic = new Traffic(world.cpu)
        context.traffic.groups.set(number, traffic)
        const api: AvailableReplica = {
          name,
          clusterId: generationIdOf(cluster, number, home()?.clusterIdentity()),
          memberId: self,
          refusalOf(caller, access) {
            const metadata = home()
            if (metadata === undefined) return failure('stopping', `space ${name}: this server is shutting down`)
            return authorizeValues(metadata.auth, caller, { name, permissions: metadata.permissionsIn(number) }, access)
          },
          ...withFloorGate(crdt, context.levels.floorRefusal),
          ...withTrafficCounting(readsOf(crdt), traffic),
          watch: crdt.watch,
          confirm: crdt.confirm,
          waitFor: crdt.waitFor,
          awaitFreshness: (ms, done) =>
            awaitFreshness(context, crdt, ms, () => copies.get(number)?.crdt === crdt, done),
          // Until the space's size has been scanned, check the quota against its growth since opening, which is exact
          // for a new replica.
          ...sizeChecks(context, name, () => sizeOf(number) ?? Math.max(0, crdt.grownBytes)),
          deviceTokens,
          isServing: () => replicas.get(number) === api,
          siteMarkers: (done) => readSiteMarkers(crdt, done),
          hasReplicaOn: (server) => listed(number).some((replica) => replica.server === server),
          measureLag: (done) => crdt.measure((copies) => done(copies.map(lagViewOf))),
        }
        copies.set(number, {
          crdt,
          api,
          stopListening: storage.listen(crdt),
          isServing: false,
          isRecorded: false,
          isStuck: false,
        })
        return done()
      })
    },
    isOpen: (space) => copies.has(space),
    serve(space) {
      const open = copies.get(space)
      if (open === undefined) return
      open.isServing = true
      recordService(eventHistory, space, open, replicas.get(space) !== undefined)
    },
    get(space) {
      const open = copies.get(space)
      const stays = listed(space).findLast(({ server }) => server === self)?.state === 'stays'
      return open?.isServing === true && stays ? open.api : undefined
    },
    countersOf: (space) => countersOf(copies.get(space)?.crdt),
    replicaLags: (space) => copies.get(space)?.crdt.lastKnownLags().map(lagViewOf) ?? [],
    replicationStateOf: (space) => copies.get(space)?.crdt ?? (unstarted.has(space) ? EMPTY_REPLICA : undefined),
    close,
    updatePeers() {
      for (const [space, open] of copies) {
        open.crdt.updatePeers()
        recordService(eventHistory, space, open, replicas.get(space) !== undefined)
      }
    },
    onFrame(from, { group, message }) {
      copies.get(group)?.crdt.onMessage(from, message)
      // Report an empty version vector for a replica that has not started: peers' bounded-staleness reads wait for it,
      // and a full disk may delay the start.
      if (unstarted.has(group) && message.type === 'what')
        transport.of(group).sendBulk(from, {
          type: 'causal',
          group,
          message: { type: 'have', number: message.number, vector: new Map() },
        })
    },
    onUp(peer) {
      for (const { crdt } of copies.values()) crdt.onUp(peer)
    },
    onDown(peer) {
      for (const { crdt } of copies.values()) crdt.onDown(peer)
    },
    onDrain(peer) {
      for (const { crdt } of copies.values()) crdt.onDrain(peer)
    },
    handOver(done) {
      let open = copies.size
      if (open === 0) return done()
      for (const { crdt } of copies.values())
        crdt.confirm(Number.POSITIVE_INFINITY, () => {
          open--
          if (open === 0) done()
        })
    },
    closeAll() {
      isClosed = true
      for (const space of Array.from(copies.keys())) close(space)
    },
  }
  return replicas
}

/**
 * The receiver decides, because a lost replica returns with a catalogue that still lists it, and would add to what the
 * operator has restored.
 */
const acceptsDataFrom = (
  { upgradeNotices }: AvailableReplicasContext,
  peers: readonly MemberId[],
  sender: MemberId,
): boolean => isExternal(sender) || peers.includes(sender) || upgradeNotices.of(sender).handsOverUnlisted

/** The ways in which clients, devices and other sites write. They retry after the error. */
const withFloorGate = (
  crdt: CrdtReplica,
  floorRefusal: () => Failure | undefined,
): Pick<AvailableReplica, 'write' | 'devices' | 'attach'> => ({
  write(operations, done) {
    const refusal = floorRefusal()
    return refusal === undefined ? crdt.write(operations, done) : done(err(refusal))
  },
  devices: {
    ...crdt.devices,
    push(batch, deadlineMs, done) {
      const refusal = floorRefusal()
      return refusal === undefined ? crdt.devices.push(batch, deadlineMs, done) : done(err(refusal))
    },
  },
  attach(sink) {
    const refusal = floorRefusal()
    return refusal === undefined ? crdt.attach(sink) : err(refusal)
  },
})

function readSiteMarkers(crdt: CrdtReplica, done: (markers: Result<readonly Dot[]>) => void): void {
  crdt.read(SITE_MARKER_KEY, (values) => done(values.ok ? ok(values.value.map(({ dot }) => dot)) : values))
}

const withTrafficCounting = ({ read, list }: ValueReads, traffic: Traffic): ValueReads => ({
  read(request, reader, done) {
    traffic.read()
    read(request, reader, done)
  },
  list(request, reader, done) {
    traffic.read()
    list(request, reader, done)
  },
})

const EMPTY_REPLICA: ReplicationState = {
  vector: new Map(),
  hasAllOf: () => false,
  canBeDeleted: () => true,
  requestFromAll() {},
}

/** A joining or leaving replica takes no writes, so it must not hide an outage of the others. */
function recordService(
  eventHistory: AvailableReplicasContext['eventHistory'],
  space: GroupId,
  open: OpenReplica,
  takesWrites: boolean,
): void {
  if (open.isRecorded === takesWrites) return
  open.isRecorded = takesWrites
  if (!takesWrites) eventHistory.recordSpaceEvent(space, { type: 'leaves' })
  else if (!open.isStuck) eventHistory.recordSpaceEvent(space, { type: 'serves' })
}

function recordStall(
  eventHistory: AvailableReplicasContext['eventHistory'],
  space: GroupId,
  open: OpenReplica | undefined,
  sinceMs: number | undefined,
): void {
  if (open === undefined) return
  open.isStuck = sinceMs !== undefined
  if (open.isRecorded)
    eventHistory.recordSpaceEvent(space, sinceMs === undefined ? { type: 'serves' } : { type: 'stuck', sinceMs })
}

function countersOf(crdt: CrdtReplica | undefined): ReturnType<AvailableReplicas['countersOf']> {
  if (crdt === undefined) return undefined
  let writes = 0
  for (const count of crdt.vector.values()) writes += count
  return { writes, grownBytes: crdt.grownBytes }
}

function sizeChecks(
  context: AvailableReplicasContext,
  name: string,
  sizeBytes: () => number,
): Pick<AvailableReplica, 'refusalOfSize' | 'diskGuard'> {
  const quotaBytes = quotaOf(context.options.quotaBytes)
  const warnings = createWarnings(context)
  return {
    refusalOfSize(addedBytes) {
      const usedBytes = sizeBytes()
      warnIfQuotaFills(warnings, name, usedBytes, quotaBytes)
      return overQuota(usedBytes, addedBytes, quotaBytes)
    },
    diskGuard: context.storageGuard,
  }
}

function overQuota(sizeBytes: number, addedBytes: number, quotaBytes: number): Failure | undefined {
  if (sizeBytes + addedBytes < quotaBytes) return undefined
  const text = `${PHRASE.replicaFull} ${sizeBytes} bytes, the write may add ${addedBytes}`
  return fullFailure('replica-quota', `${text}, and the quota of a space is ${quotaBytes}`)
}

const lagViewer =
  ({ self, directory }: AvailableReplicasContext) =>
  ({ server = self, lacks, behindMs, awayMs }: ReplicaLag): ReplicaLagView => ({
    memberId: server,
    name: directory.nameOf(server),
    lacks: lacks ?? 0,
    behindMs: Math.round(behindMs),
    awayMs: Math.ceil(awayMs),
    unknown: lacks === undefined,
  })
