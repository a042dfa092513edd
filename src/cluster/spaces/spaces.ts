/** Creates, deletes, lists and locates the cluster's spaces. */
import type { ClusterId, Done, MemberId, Metric, Result } from '../../platform/base/index.ts'
import {
  err,
  failure,
  groupId,
  memberId,
  ok,
  DEFAULT_REPLICAS,
  METADATA_REPLICAS,
  PHRASE,
} from '../../platform/base/index.ts'
import { spaceNameOf, spaceNamed, shardsOfSpace, spacesOn } from '../../replication/replica/index.ts'
import {
  decodeSpaceRecord,
  encodeSpaceChange,
  OBJECT_METADATA_SPACE,
  isSpaceName,
  shardedSpaceNameOf,
  type ClientSession,
  type DrainedView,
  type ListSpacesRequest,
  type SpaceReplica,
  type SpacePort,
  type SpaceRecord,
  type SpaceView,
} from '../../protocol/wire/index.ts'
import type { Address } from '../../platform/world/index.ts'
import type { AvailableReplica } from './available-replicas.ts'
import type { ReplicaReconciler } from './replica-reconciler.ts'
import { createSessionCheck, issueToken, generationIdOf, HOME_GROUP, isConnected } from '../member/index.ts'
import type { ReplicaRebalancer } from './replica-rebalancer.ts'
import { randomReplicaId, placeNew, planMoves } from '../placement/index.ts'
import type { ChangeCatalogue, SpaceMoves } from './placement-requests.ts'
import { retryPlacement, createSpaceMoves, validateReplicationFactor } from './placement-requests.ts'
import { createServerTokens, type ServerTokens } from './server-tokens.ts'
import { createSpacePermissions, type SpacePermissionCalls } from './permissions.ts'
import type { Credentials, Requests, Users } from '../member/index.ts'
import { createNumberedUsers, type NumberedUsers } from './user-numbers.ts'
import {
  availableMetrics,
  blockedMetrics,
  intentMetrics,
  objectMetadataMetrics,
  quotaMetrics,
  spaceMetrics,
} from './metrics.ts'
import { spaceMargins, type SpaceMargin } from './failure-margins.ts'
import { createSpaceZones, type SpaceZones } from './leader-zones.ts'
import { afterFence, awaitFenced } from './deletion-fence.ts'
import { allSpaces, homeStats, viewOf } from './views.ts'
import type { SpacesContext } from './context.ts'
import type { Capacity, Plan, AddressedServer } from '../placement/index.ts'
import { createShardSplits, type ShardSplits } from './sharding/split-requests.ts'
import { createShardMapAccess, shardAuthOf, type ShardAuth } from './sharding/shard-auth.ts'
import { createShardedSpaces, NO_SERVER, type ShardedSpaces } from './sharding/sharded-spaces.ts'
import { strandedOn } from '../member/index.ts'

export type Location =
  /** A local replica of a strong space. `part` is set if it belongs to a shard. */
  | { readonly type: 'here'; readonly requests: Requests; readonly part?: ShardAuth }
  | { readonly type: 'available'; readonly copy: AvailableReplica }
  /** A sharded space: only its shards have replicas. */
  | { readonly type: 'wide' }
  /**
   * No local replica is serving. `servers` lists the leader first, then other serving replicas, then those that the
   * catalogue assigns.
   */
  | { readonly type: 'elsewhere'; readonly servers: readonly Address[] }
  /** No such space. `names` lists the known ones. */
  | { readonly type: 'unknown'; readonly names: readonly string[] }

export type SizeReadings = {
  /** The size that the leader last broadcast, seconds ago. Undefined until a new leader has scanned the space. */
  readonly reportedBytes: number | undefined
  /** The bytes that the local replica has applied since it opened. Undefined without one. */
  readonly appliedBytes: number | undefined
  /** The bytes in use in this server's database, by all spaces. */
  readonly databaseBytes: () => number
}

export interface Spaces extends ShardSplits, SpaceMoves, ServerTokens, SpacePermissionCalls, SpaceZones, ShardedSpaces {
  /**
   * Locates a space, preferring the local replica. While the home group has no leader, peers' announcements also count
   * for spaces missing from the local catalogue.
   */
  locate(name: string, isHomeLeaderless?: boolean): Location
  /** The other servers with a serving replica. */
  othersWith(name: string): readonly Address[]
  /** Whether the address is that of a peer whose link is down. */
  isDown(address: string): boolean
  /** The space's record in this server's catalogue, which may be stale. */
  recordOf(name: string): SpaceRecord | undefined
  /** Each space's failure margin (how many more servers it can lose), as this server sees it. */
  margins(): readonly SpaceMargin[]
  /** The members that the catalogue lists as replicas of the space. */
  membersWith(name: string): readonly MemberId[]
  /** The members with a caught-up replica of the space. */
  caughtUpMembers(name: string): readonly MemberId[]
  /** How many caught-up replicas the space is short of its achievable replication factor. */
  missingReplicas(name: string): number
  /** The number of members that will host replicas and blobs, including unstarted ones. */
  expected(): number
  /** The fewest servers that the scaling policy may leave. A default replication factor above it would prevent that. */
  minServers(): number
  /** Announces this server's per-space ports to its peers. */
  announcePorts(ports: readonly SpacePort[]): void
  /** Returns the address of a member's port for the space, if the member has announced one. */
  portOf(member: bigint, name: string): Address | undefined
  /**
   * Issues a token that asserts a certificate-authenticated user to another server. Undefined if the space is unknown.
   */
  vouchFor(user: string, name: string): string | undefined
  /** What this server knows of the space's size. */
  sizeReadings(name: string): SizeReadings
  /** Whether the local replica of the space is sending a Raft snapshot. */
  isSendingSnapshot(name: string): boolean
  /** Metrics of each space with a local replica. */
  metrics(): readonly Metric[]
  /** Brings the local catalogue up to date. Errors: those of a linearizable read. */
  refresh(deadlineMs: number, done: Done<void>): void
  /** Creates a space. Errors: space-exists, too-many-spaces, invalid-request, unimplemented, and those of any write. */
  create(
    request: {
      readonly name: string
      readonly copies: number
      readonly kind?: SpaceRecord['kind']
      /**
       * Creates a strong space that rejects clients until a backup has been restored into it. This raises the cluster
       * feature level only in a new cluster.
       */
      readonly isReserved?: boolean
    },
    session: ClientSession | undefined,
    deadlineMs: number,
    done: Done<SpaceView>,
  ): void
  /**
   * Creates the object metadata space if missing. Errors: `unimplemented` if a server is too old, and those of any
   * write.
   */
  createObjectMetadataSpace(deadlineMs: number, done: Done<void>): void
  /**
   * Whether the object metadata space exists. It is never deleted, so only `false` takes a linearizable read of the
   * catalogue. Errors: those of that read.
   */
  hasObjectMetadataSpace(deadlineMs: number, done: Done<boolean>): void
  /** The members that can host replicas, with their addresses if known. */
  servers(): readonly AddressedServer[]
  /**
   * Plans replica moves for blob placement groups, by the same rules as for spaces. `ageMs` gives a replica's age,
   * `room` the servers' capacity. Placement groups have no Raft log, so a returning server may reclaim its replicas.
   */
  planReplicas(
    spaces: readonly SpaceRecord[],
    ageMs: (replica: MemberId) => number,
    capacity?: Capacity,
  ): readonly Plan[]
  readonly numberedUsers: NumberedUsers
  /** Deletes a space. Errors: space-unknown, invalid-request, and those of any write. */
  delete(name: string, session: ClientSession | undefined, deadlineMs: number, done: Done<SpaceView>): void
  /** Lists the spaces, `default` first, without the object metadata space. */
  list(request: ListSpacesRequest, credentials: Credentials, deadlineMs: number, done: Done<readonly SpaceView[]>): void
  /** The drained servers, from the local catalogue. */
  drained(): readonly DrainedView[]
}

/**
 * Maximum blob placement groups moved concurrently. A server that returns during re-replication keeps those not yet
 * moved.
 */
const MAX_MOVES = 64

const serverOf = ({ server }: SpaceReplica): MemberId => server
const initialReplica = (id: MemberId, server: MemberId): SpaceReplica => ({
  id,
  server,
  state: 'stays',
  reason: 'created',
})

/**
 * The generation id that a space's auth tokens carry. Available and sharded spaces use that of `default`, whose users
 * they share.
 */
const authGenerationOf = (cluster: ClusterId, space: SpaceRecord | undefined, home: SpacesContext['home']): ClusterId =>
  space === undefined || space.kind === 'available' || space.part !== undefined
    ? cluster
    : generationIdOf(cluster, space.number, home.clusterIdentity())

const minServersOf = (home: SpacesContext['home']): number => home.scaling().slots?.min ?? Infinity

const missingReplicasOf = (space: SpaceRecord | undefined, expected: number): number =>
  Math.max(0, Math.min(space?.wanted ?? 0, expected) - caughtUpServersOf(space).length)

const caughtUpServersOf = (space: SpaceRecord | undefined): readonly MemberId[] =>
  (space?.copies ?? []).filter(({ state }) => state !== 'joining').map(serverOf)

/** A caller that knows no shards would take a server for empty, or back up only some spaces, and report success. */
const NO_SHARDS_ASKED = failure(
  'invalid-request',
  'cannot list the spaces without their shards: set `parts` in the request, or upgrade this client or command',
)

export function createSpaces(
  context: SpacesContext,
  copies: Pick<ReplicaReconciler, 'get' | 'isDamaged'>,
  rebalancer: Pick<ReplicaRebalancer, 'sites' | 'expected'>,
  users: Pick<Users, 'callerOf' | 'refusalOfLogin'>,
): Spaces {
  const { member, home, served } = context
  const { world, self, settings, directory, identity } = member
  const limit = (deadlineMs: number): number =>
    Math.min(deadlineMs, world.clock.monotonicMs() + settings.requestTimeoutMs)
  const checkSession = createSessionCheck(() => home.status().appliedIndex, home, identity.current.cluster)

  const change: ChangeCatalogue = (request, session, deadlineMs, done) => {
    const bytes = encodeSpaceChange(request)
    const propose = (): void =>
      home.propose({ kind: 'space', bytes, session, deadlineMs: limit(deadlineMs) }, (result) => {
        if (!result.ok) return done(result)
        const record = decodeSpaceRecord(result.value.body)
        return done(record.ok ? ok(viewOf(context, record.value)) : record)
      })
    checkSession(session, limit(deadlineMs), (stale) => (stale === undefined ? propose() : done(err(stale))))
  }

  /** Places a new space's replicas after a linearizable read of members and spaces. */
  const create = (
    { name, copies: wanted, kind, isReserved }: Parameters<Spaces['create']>[0],
    session: ClientSession | undefined,
    deadlineMs: number,
    done: Done<SpaceView>,
  ): void => {
    const attempt = (callback: typeof done): void =>
      awaitFenced(context, name, deadlineMs, (barrier) => {
        if (!barrier.ok) return callback(barrier)
        const servers = placeNew(wanted, rebalancer.sites(), home.spaces())
        const copies = servers.map((server) => initialReplica(randomReplicaId(world), server))
        if (copies.length === 0) return callback(err(failure('config-change-refused', NO_SERVER)))
        if (isReserved === true) return change({ type: 'reserve', name, wanted, copies }, session, deadlineMs, callback)
        return change({ type: 'create', name, ...(kind && { kind }), wanted, copies }, session, deadlineMs, callback)
      })
    retryPlacement(attempt, done)
  }

  const spaceOf = (name: string): SpaceRecord | undefined => spaceNamed(home.spaces(), name)
  const readers = createShardMapAccess(home, users)
  const list: Spaces['list'] = ({ serializable, parts }, credentials, deadlineMs, done) => {
    if (!parts) return done(err(NO_SHARDS_ASKED))
    const listed = (): Result<readonly SpaceView[]> => {
      const all = allSpaces(context)
      const visible = all.filter(({ name }) => name !== OBJECT_METADATA_SPACE)
      return ok(readers.withoutSecrets(visible, credentials))
    }
    if (serializable) return done(listed())
    return home.linearizable(limit(deadlineMs), (confirmed) => done(confirmed.ok ? listed() : confirmed))
  }

  const catalogue = { home, limit, change }
  return {
    locate: (name, isHomeLeaderless = home.status().leader === undefined) =>
      locate(context, copies, name, isHomeLeaderless),
    othersWith: (name) =>
      served.holdersOf(name).flatMap((server) => (server === self ? [] : (directory.addressOf(server) ?? []))),
    isDown: (address) => directory.peers.some((id) => !isConnected(member, id) && directory.addressOf(id) === address),
    recordOf: spaceOf,
    margins: () => spaceMargins(context),
    membersWith: (name) => (spaceOf(name)?.copies ?? []).map(serverOf),
    caughtUpMembers: (name) => caughtUpServersOf(spaceOf(name)),
    missingReplicas: (name) => missingReplicasOf(spaceOf(name), rebalancer.expected()),
    expected: rebalancer.expected,
    minServers: () => minServersOf(home),
    announcePorts: served.announcePorts,
    ...localReadings(context),
    metrics: () => localMetrics(context, copies),
    vouchFor: (user, name) => vouchFor(context, user, name),
    portOf: (id, name) => served.portOf(memberId(id), name),
    refresh: (deadlineMs, done) => home.linearizable(limit(deadlineMs), done),
    create(request, session, deadlineMs, done) {
      const refusal = checkNewSpace(request.name, request.copies)
      if (refusal !== undefined) return done(refusal)
      return create(request, session, deadlineMs, done)
    },
    createObjectMetadataSpace(deadlineMs, done) {
      if (spaceOf(OBJECT_METADATA_SPACE) !== undefined) return done(ok())
      const replicas =
        Math.min(rebalancer.expected(), minServersOf(home)) >= METADATA_REPLICAS ? METADATA_REPLICAS : DEFAULT_REPLICAS
      return create({ name: OBJECT_METADATA_SPACE, copies: replicas }, undefined, deadlineMs, (created) =>
        // Treat `space-exists` as success: another server may have created the object metadata space concurrently.
        done(created.ok || created.error.code === 'space-exists' ? ok() : created),
      )
    },
    hasObjectMetadataSpace: (deadlineMs, done) => hasObjectMetadataSpace(context, copies, limit(deadlineMs), done),
    planReplicas: createReplicaPlanner(member, rebalancer),
    servers: () => rebalancer.sites().map((site) => Object.assign({ address: directory.addressOf(site.server) }, site)),
    ...createServerTokens(member),
    delete(name, session, deadlineMs, done) {
      if (name === 'default')
        return done(err(failure('invalid-request', 'the space default cannot be deleted: every cluster has it')))
      if (!isSpaceName(name)) return done(err(unknownSpace(name, ['default', ...home.spaces().map(spaceNameOf)])))
      const remove = (): void => {
        // Propose the deletion even if the space is gone: this may be a retry, which the client's session deduplicates.
        const number = home.spaces().find((space) => spaceNameOf(space) === name)?.number ?? groupId(0)
        change({ type: 'delete', name, number }, session, deadlineMs, afterFence(context, name, deadlineMs, done))
      }
      return home.linearizable(limit(deadlineMs), (barrier) => (barrier.ok ? remove() : done(barrier)))
    },
    list,
    drained: () => Array.from(home.drained(), (id) => ({ memberId: id, name: directory.nameOf(id) })),
    numberedUsers: createNumberedUsers({ home, limit }),
    ...createSpacePermissions(catalogue),
    ...createSpaceZones({ ...catalogue, served }),
    ...createShardSplits({ ...catalogue, newReplicaId: () => randomReplicaId(world) }),
    ...createShardedSpaces({
      ...catalogue,
      served,
      clock: world.clock,
      readers,
      awaitFenced: (...call) => awaitFenced(context, ...call),
      sites: rebalancer.sites,
      newReplicaId: () => randomReplicaId(world),
      viewOf: (space) => viewOf(context, space),
      checkNewSpace,
    }),
    ...createSpaceMoves({
      member,
      home,
      sites: rebalancer.sites,
      change,
      // Include the object metadata space: a drain is not complete until the blobs have moved too.
      list: (deadlineMs, done) =>
        home.linearizable(limit(deadlineMs), (confirmed) => done(confirmed.ok ? ok(allSpaces(context)) : confirmed)),
    }),
  }
}

function locate(
  { member, home, served, available }: SpacesContext,
  copies: Pick<ReplicaReconciler, 'get' | 'isDamaged'>,
  name: string,
  isHomeLeaderless: boolean,
): Location {
  const spaces = home.spaces()
  const space = spaceNamed(spaces, name)
  const requests = space === undefined ? undefined : copies.get(space.number)
  if (requests !== undefined) {
    const shardAuth = shardAuthOf(home, space)
    return { type: 'here', requests, ...(shardAuth && { part: shardAuth }) }
  }
  if (space === undefined && shardsOfSpace(spaces, name).length > 0) return { type: 'wide' }
  const replica = space === undefined ? undefined : available.get(space.number)
  if (replica !== undefined) return { type: 'available', copy: replica }
  const serving = served.holdersOf(name)
  if (space === undefined && (!isHomeLeaderless || serving.length === 0)) {
    const names = ['default', ...spaces.map(spaceNameOf), ...(isHomeLeaderless ? served.names : [])]
    return { type: 'unknown', names: Array.from(new Set(names)) }
  }
  const listed = space?.copies.map(({ server }) => server) ?? []
  const servers = [...serving, ...listed.filter((server) => isConnected(member, server)), ...listed].filter(
    (server) => server !== member.self,
  )
  return {
    type: 'elsewhere',
    servers: Array.from(new Set(servers)).flatMap((server) => member.directory.addressOf(server) ?? []),
  }
}

function hasObjectMetadataSpace(
  context: SpacesContext,
  copies: Pick<ReplicaReconciler, 'get' | 'isDamaged'>,
  deadlineMs: number,
  done: Done<boolean>,
): void {
  const { home } = context
  const isKnown = (isHomeLeaderless: boolean): boolean =>
    locate(context, copies, OBJECT_METADATA_SPACE, isHomeLeaderless).type !== 'unknown'
  if (isKnown(home.status().leader === undefined)) return done(ok(true))
  return home.linearizable(deadlineMs, (barrier) => {
    if (isKnown(!barrier.ok)) return done(ok(true))
    return done(barrier.ok ? ok(false) : barrier)
  })
}

export function unknownSpace(name: string, names: readonly string[]): ReturnType<typeof failure> {
  const known = Array.from(new Set(names.map((candidate) => shardedSpaceNameOf(candidate) ?? candidate)))
    .filter((candidate) => isSpaceName(candidate))
    .map((candidate) => JSON.stringify(candidate))
    .join(', ')
  return failure('space-unknown', `there is no space ${JSON.stringify(name)}; this cluster has ${known}`)
}

function checkNewSpace(name: string, copies: number): Result<never> | undefined {
  if (!isSpaceName(name)) {
    const rule = 'names have lower-case letters and digits, also "-" between them, and at most 63 characters'
    return err(failure('invalid-request', `${JSON.stringify(name)} ${PHRASE.badSpaceName}: ${rule}`))
  }
  return validateReplicationFactor(copies)
}

const createReplicaPlanner =
  ({ world, settings }: SpacesContext['member'], { sites }: Pick<ReplicaRebalancer, 'sites'>): Spaces['planReplicas'] =>
  (spaces, ageMs, capacity) =>
    planMoves(
      {
        sites: sites().map((site) =>
          Object.assign(site, { isFull: site.isFull || (capacity?.of(site.server) ?? 1) <= 0 }),
        ),
        ...(capacity && { capacity }),
        spaces,
        replaceAfterMs: settings.replaceAfterMs,
        ageMs,
        isLed: () => true,
        drawId: () => randomReplicaId(world),
        maxMoves: MAX_MOVES,
        mayReturn: true,
      },
      spaces.length,
    )

function vouchFor({ member, home }: SpacesContext, user: string, name: string): string | undefined {
  const { identity, clocks, options } = member
  const space = spaceNamed(home.spaces(), name)
  if (space === undefined && name !== 'default') return undefined
  const generation = authGenerationOf(identity.current.cluster, space, home)
  return issueToken(clocks.agreed, options.clusterKey, generation, { name: user, passwordRevision: undefined })
}

const localReadings = (context: SpacesContext): Pick<Spaces, 'sizeReadings' | 'isSendingSnapshot'> => ({
  sizeReadings: (name) => sizeReadingsOf(context, spaceNamed(context.home.spaces(), name)),
  isSendingSnapshot(name) {
    const space = spaceNamed(context.home.spaces(), name)
    return space !== undefined && (context.member.groups.get(space.number)?.stats().snapshotsSent.open ?? 0) > 0
  },
})

const sizeReadingsOf = ({ member, served }: SpacesContext, space: SpaceRecord | undefined): SizeReadings => ({
  reportedBytes: space && served.statsOf(space)?.sizeBytes,
  appliedBytes: space && member.groups.get(space.number)?.store.addedBytes,
  databaseBytes: () => member.storage.sizes().inUseBytes,
})

function localMetrics(context: SpacesContext, copies: Pick<ReplicaReconciler, 'get' | 'isDamaged'>): readonly Metric[] {
  const { member, home, available, served } = context
  const { self } = member
  const local = spacesOn(home.spaces(), self)
  const strong = [{ name: 'default', number: HOME_GROUP }, ...local].flatMap(({ name, number }) => {
    const isServed = number === HOME_GROUP || copies.get(number) !== undefined
    const replica = isServed ? member.groups.get(number) : undefined
    return replica === undefined ? [] : [{ name, replica }]
  })
  const availableSpaces = local.flatMap(({ name, number }) => {
    const writes = available.countersOf(number)?.writes
    return writes === undefined ? [] : [{ name, writes, distances: available.replicaLags(number) }]
  })
  const damaged = local.filter(({ number }) => copies.isDamaged(number))
  const blocked = blockedMetrics({ damaged, stranded: strandedOn(home, self) })
  const objects = local.find(({ name }) => name === OBJECT_METADATA_SPACE)
  const objectBytes = (objects && served.statsOf(objects)?.sizeBytes) ?? 0
  const sizes = [
    { name: 'default', sizeBytes: homeStats(context).sizeBytes },
    ...local.map((space) => ({ name: space.name, sizeBytes: served.statsOf(space)?.sizeBytes ?? 0 })),
  ]
  return [
    ...spaceMetrics(strong),
    ...intentMetrics(strong, member.world.clock.monotonicMs()),
    ...quotaMetrics(member.options, sizes),
    ...availableMetrics(availableSpaces),
    ...blocked,
    ...objectMetadataMetrics(objectBytes),
  ]
}
