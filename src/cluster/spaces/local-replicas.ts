/**
 * The serving local replicas of strong spaces and shards: holds their APIs, announces them to peers, and reacts to
 * leader and configuration changes.
 */
import { spaceId, term, type ClusterId, type GroupId, type MemberId } from '../../platform/base/index.ts'
import { spaceNameOf, spaceNumbered, type Replica } from '../../replication/replica/index.ts'
import type { ServedReplica, SpaceRecord } from '../../protocol/wire/index.ts'
import type { Task } from '../../platform/tasks/index.ts'
import {
  createReplicaAddresses,
  createLeaderless,
  createSpaceApi,
  generationIdOf,
  type ReplicaAddresses,
  type GroupEnvironment,
  type HostedReplicas,
  type Leaderless,
  type Requests,
  type SpaceApi,
  type ServedSpace,
} from '../member/index.ts'
import { reconfigure } from './reconfigure.ts'
import { campaignEarly, type AssignedReplica } from './group-options.ts'
import type { SpacesContext } from './context.ts'
import type { SpaceStatsTracker } from './space-stats.ts'
import { movedTo } from './views.ts'
import { createEarlyRequests } from './sharding/early-requests.ts'
import { withLockWaits } from './sharding/locked-requests.ts'
import { startResolver, type CallShard } from './sharding/resolver.ts'
import { driveSplits } from './sharding/split-driver.ts'
import { requestsOfShard } from './sharding/shard-requests.ts'

export interface LocalReplicas {
  has(space: GroupId): boolean
  /** The API of the local replica, if it is a voter. */
  get(space: GroupId): Requests | undefined
  /** The serving local replicas, as announced to peers. */
  served(): readonly ServedReplica[]
  /** Returns the callbacks by which a space's Raft group reports configuration and leader changes. */
  environmentOf(space: SpaceRecord): GroupEnvironment
  serve(copy: AssignedReplica, replica: Replica): void
  /**
   * Wakes each local replica's tasks for Raft reconfiguration and shard splits. Call it after each catalogue change.
   */
  wakeTasks(): void
  /** Stops serving the space's local replica. */
  end(space: GroupId): void
  close(): void
}

export type LocalReplicasContext = {
  readonly context: SpacesContext
  readonly hostedReplicas: HostedReplicas
  readonly statsTracker: Pick<SpaceStatsTracker, 'of'>
  /** Called when a replica stops serving, so that its streams can be closed. */
  readonly onEnd: (requests: Requests) => void
}

/** A serving local replica. It receives client calls only while it is a Raft voter. */
type LocalReplica = {
  readonly api: SpaceApi & Pick<ServedSpace, 'isJoining'>
  readonly reconfigureTask: Task
  /** The task that carries out this shard's splits. Undefined if the space is not sharded. */
  readonly splitTask: Task | undefined
  /** The task that completes this shard's transactions across shards. */
  readonly resolverTask: Task | undefined
  isVoter: boolean
}

/**
 * State of a Raft group that must exist before its local replica serves, because the replica may report a leader
 * earlier.
 */
type KnownGroup = { readonly leaderless: Leaderless; readonly addresses: ReplicaAddresses }

const NONE: ReadonlySet<MemberId> = new Set()

export function createLocalReplicas({
  context,
  hostedReplicas,
  statsTracker,
  onEnd,
}: LocalReplicasContext): LocalReplicas {
  const { member, home, available, served } = context
  const { world, groups, settings, identity } = member
  const locals = new Map<GroupId, LocalReplica>()
  const knownGroups = new Map<GroupId, KnownGroup>()
  const knownGroup = (group: GroupId): KnownGroup => {
    const known = knownGroups.get(group) ?? {
      leaderless: createLeaderless(world, settings.electionTimeoutMs),
      addresses: createReplicaAddresses({
        group,
        spaces: () => home.spaces(),
        removed: () => groups.get(group)?.status().membership.removed ?? NONE,
        peers: () => member.directory.peers,
      }),
    }
    knownGroups.set(group, known)
    return known
  }

  const updateVoterStatus = (space: GroupId): void => {
    const local = locals.get(space)
    if (local === undefined || local.isVoter === !local.api.isJoining()) return
    local.isVoter = !local.isVoter
    served.changed()
    if (!local.isVoter) onEnd(local.api.requests)
  }

  const servedOf = ({ number, name }: SpaceRecord): ServedReplica | undefined => {
    const stats = statsTracker.of(number)
    if (available.get(number) !== undefined)
      return { space: number, name, term: term(0), leader: undefined, figures: stats }
    const local = locals.get(number)
    if (local?.isVoter !== true) return undefined
    const status = local.api.requests.status()
    return { space: number, name, term: term(status.term), leader: status.leader, figures: stats }
  }

  const end = (space: GroupId): void => {
    const local = locals.get(space)
    locals.delete(space)
    knownGroups.get(space)?.leaderless.close()
    knownGroups.delete(space)
    if (local === undefined) return
    local.reconfigureTask.end()
    local.splitTask?.end()
    local.resolverTask?.end()
    local.api.close()
    served.changed()
    onEnd(local.api.requests)
  }

  return {
    has: (space) => locals.has(space),
    get(space) {
      const local = locals.get(space)
      return local?.isVoter === true ? local.api.requests : undefined
    },
    served: () =>
      hostedReplicas.list.flatMap(({ space }) => {
        const record = spaceNumbered(home.spaces(), space)
        return (record && servedOf(record)) ?? []
      }),
    environmentOf({ number, name, part }) {
      const { addresses, leaderless } = knownGroup(number)
      return {
        addresses,
        observer: member.options.witnessOf?.(number, member.self),
        onMembers() {
          updateVoterStatus(number)
          locals.get(number)?.reconfigureTask.wake()
        },
        onChange({ role, leader, term: newTerm }) {
          leaderless.changed(leader, newTerm)
          locals.get(number)?.api.onLeader()
          served.changed()
          locals.get(number)?.reconfigureTask.wake()
          locals.get(number)?.splitTask?.wake()
          locals.get(number)?.resolverTask?.wake()
          // Wake the parent shard's split task, which may be waiting for this child shard to elect a leader.
          if (part?.cutFrom !== undefined) locals.get(part.cutFrom.parent)?.splitTask?.wake()
          const server = leader === undefined ? undefined : addresses.serverOf(leader)
          const known = server === undefined ? undefined : member.directory.nameOf(server)
          world.diagnostics.log('info', 'raft-change', { space: name, role, leader: known, term: newTerm })
        },
      }
    },
    serve({ space, copy }, replica) {
      const { number, name, founders } = space
      groups.serve(replica)
      const { leaderless, addresses } = knownGroup(number)
      const clusterId: ClusterId = generationIdOf(identity.current.cluster, number, home.clusterIdentity())
      const isJoining = (): boolean => !replica.status().config.voters.includes(copy)
      const sizeBytes = (): number | undefined => served.statsOf({ number, name })?.sizeBytes
      const hasFullPartitionKey = (): boolean => served.hasFullPartitionKey(number)
      const shardFields = space.part === undefined ? {} : { hasFullPartitionKey: hasFullPartitionKey }
      const local = { name, clusterId, space: spaceId(number), replica, leaderless, sizeBytes, ...shardFields }
      const spaceApi = createSpaceApi(
        member,
        { ...local, serverOf: addresses.serverOf, replicaAt: addresses.replicaAt, isJoining },
        home,
      )
      const api = {
        ...(space.part === undefined ? spaceApi : apiOfShard(context, space, replica, spaceApi)),
        isJoining,
      }
      const splitTask = space.part === undefined ? undefined : startSplitTask(context, name, replica)
      const resolverTask = space.part === undefined ? undefined : startResolverTask(context, space, replica)
      const reconfigureTask = reconfigure({
        world,
        tasks: member.tasks,
        self: copy,
        electionTimeoutMs: settings.electionTimeoutMs,
        home,
        replica,
        nameOf: member.directory.nameOf,
        space: () => spaceNumbered(home.spaces(), number),
      })
      locals.set(number, { api, reconfigureTask, splitTask, resolverTask, isVoter: false })
      updateVoterStatus(number)
      if (founders[0] === copy && replica.status().term <= 1)
        campaignEarly(member, replica, () => groups.get(number) === replica)
      // Wake the parent shard's split task, which may be waiting for the child shard's replica on this server.
      if (space.part?.cutFrom !== undefined) locals.get(space.part.cutFrom.parent)?.splitTask?.wake()
    },
    wakeTasks() {
      for (const { reconfigureTask, splitTask } of locals.values()) {
        reconfigureTask.wake()
        splitTask?.wake()
      }
    },
    end,
    close() {
      for (const space of Array.from(locals.keys())) end(space)
    },
  }
}

/** Wraps a shard's API, so that requests wait for it to open and for its locks, and are redirected after a split. */
function apiOfShard(context: SpacesContext, space: SpaceRecord, replica: Replica, api: SpaceApi): SpaceApi {
  const { world, settings } = context.member
  const early = createEarlyRequests(world, replica)
  const { requestTimeoutMs } = settings
  const lockWaits = withLockWaits({ clock: world.clock, replica, requests: api.requests, requestTimeoutMs })
  return {
    ...api,
    requests: requestsOfShard(lockWaits.requests, {
      replica,
      movedTo: (handoff) => movedTo(context, spaceNameOf(space), handoff),
      early,
    }),
    close() {
      // Release the waiting requests before closing the API that handles them.
      early.close()
      lockWaits.close()
      api.close()
    },
  }
}

function startResolverTask(context: SpacesContext, space: SpaceRecord, replica: Replica): Task {
  const { world, tasks, settings } = context.member
  const callShard: CallShard = (request, done) => context.callShard(request, done)
  const { electionTimeoutMs } = settings
  return startResolver({ clock: world.clock, tasks, electionTimeoutMs, space: spaceNameOf(space), replica, callShard })
}

/** Starts a shard's split task. */
function startSplitTask(context: SpacesContext, name: string, replica: Replica): Task {
  const { member, home } = context
  return driveSplits({
    world: member.world,
    tasks: member.tasks,
    home,
    replica,
    replicaOf: member.groups.get,
    retainMs: member.options.tuning?.givenKeptMs,
    onSplitDone: (child) => recordSplit(context, name, child),
    electionTimeoutMs: member.settings.electionTimeoutMs,
  })
}

/** Records a completed split and its reason in the event history. */
function recordSplit({ member, home }: SpacesContext, from: string, child: GroupId): void {
  const record = spaceNumbered(home.spaces(), child)
  const reason = record?.copies[0]?.reason
  const why = reason === 'size' || reason === 'end' || reason === 'load' ? reason : 'asked'
  if (record !== undefined) member.eventHistory.record({ type: 'cut', part: record.name, from, why })
}
