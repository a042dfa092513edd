/**
 * The Raft groups with a replica on this server. They share one WAL, engine and set of peer connections; this file
 * dispatches frames, connection events and disk events to each.
 */
import { invariant, type GroupId, type MemberId, type Result, type SpaceId } from '../../../platform/base/index.ts'
import type { Lane } from '../../../replication/transport/index.ts'
import type { RecoveredGroup } from '../../../storage/wal/index.ts'
import type {
  GroupLevels,
  JobOutcomes,
  Replica,
  ReplicaEnvironment,
  ReplicaOptions,
  WriteAvailabilityEvent,
} from '../../../replication/replica/index.ts'
import { openReplica, restoredInterval } from '../../../replication/replica/index.ts'
import type { PeerFrame } from '../../../protocol/wire/index.ts'
import type { World } from '../../../platform/world/index.ts'
import { throughServers, type ReplicaAddresses } from './replica-addresses.ts'
import type { Storage } from '../storage/storage.ts'
import { namesOtherSender, type ServerTransport } from './transport.ts'

export type GroupEnvironment = Omit<
  ReplicaEnvironment,
  | 'log'
  | 'engine'
  | 'transport'
  | 'recovered'
  | 'levels'
  | 'clocks'
  | 'floorRefusal'
  | 'distanceTo'
  | 'tasks'
  | 'onWrites'
  | 'onJobOutcomes'
  | 'ownerLease'
> & {
  /** Maps the group's replicas to servers. If omitted, replica ids equal member ids. */
  readonly addresses?: ReplicaAddresses
}

/** A serving local replica, with its group's mapping from servers to replica ids. */
export type ServingReplica = {
  readonly replica: Replica
  readonly self: MemberId
  readonly replicaAt: (server: MemberId) => MemberId | undefined
}

export interface Groups {
  /** All serving replicas, the home group's first. */
  all(): readonly ServingReplica[]
  /** This server's replica of a Raft group, or undefined if it has none or the replica is not serving yet. */
  get(group: GroupId): Replica | undefined
  /** Whether any replica cannot catch up, because a Raft snapshot does not fit on the disk. */
  lackRoomForSnapshot(): boolean
  /** Whether the WAL has records of this group. */
  has(group: GroupId): boolean
  /** The group's state as recovered from the WAL. */
  recovered(group: GroupId): RecoveredGroup | undefined
  /**
   * Recovers or creates a replica. It gets peer messages only after `serve`, so the caller can first persist that it
   * exists, before it votes or acknowledges.
   */
  open(options: ReplicaOptions, environment: GroupEnvironment, done: (result: Result<Replica>) => void): void
  serve(replica: Replica): void
  /** Closes the replica and fails its pending requests. Its data stays on disk. */
  close(group: GroupId): void
  /** Deletes a closed group's data from disk. Must be repeated after a crash. */
  erase(group: GroupId, space: SpaceId, done: () => void): void
  closeAll(): void
  onFrame(from: MemberId, frame: PeerFrame): void
  onPeerUp(peer: MemberId, lane: Lane): void
  onPeerDown(peer: MemberId, lane: Lane): void
  onBulkDrain(peer: MemberId): void
}

/** The part of `ReplicaEnvironment` that is the same for all replicas on this server. */
type SharedEnvironment = Pick<ReplicaEnvironment, 'clocks' | 'floorRefusal' | 'tasks' | 'onOutdated' | 'ownerLease'> & {
  /** Network distance to another server: 0 for the same machine, 1 for the same zone, otherwise 2. */
  readonly distanceTo: (server: MemberId) => number | undefined
  /** Reports changes in the write availability of a group that this server leads. */
  readonly onWrites: (group: GroupId, event: WriteAvailabilityEvent) => void
  /** Reports finished queue jobs of a group that this server leads. */
  readonly onJobOutcomes: (group: GroupId, outcomes: readonly JobOutcomes[]) => void
}

/** A replica that is open on this server, but may not be serving yet. */
type LocalReplica = {
  readonly replica: Replica
  readonly self: MemberId
  readonly addresses: ReplicaAddresses | undefined
  readonly stopListening: () => void
}

export function createGroups(
  world: World,
  storage: Storage,
  transport: Pick<ServerTransport, 'of'>,
  levelsOf: (group: GroupId) => GroupLevels,
  { onWrites, onJobOutcomes, distanceTo, ...common }: SharedEnvironment,
): Groups {
  const { log, engine } = storage
  const serving = new Map<GroupId, LocalReplica>()
  const opened = new Map<GroupId, LocalReplica>()
  /** Groups recovered from the WAL at startup, minus those erased since. */
  const recovered = new Map(log.recovered.map((group) => [group.group, group]))
  let isClosed = false

  const close = (group: GroupId): void => {
    const local = opened.get(group)
    opened.delete(group)
    serving.delete(group)
    local?.stopListening()
    local?.replica.close()
  }

  /** Calls `tell` for each serving local replica whose group also has a replica on `server`, with that replica's id. */
  const notifyReplicas = (server: MemberId, notify: (replica: Replica, peer: MemberId) => void): void => {
    for (const { replica, addresses } of serving.values()) {
      const peer = addresses === undefined ? server : addresses.replicaAt(server)
      if (peer !== undefined) notify(replica, peer)
    }
  }

  return {
    all: () =>
      Array.from(serving.values(), ({ replica, self, addresses }) => ({
        replica,
        self,
        replicaAt: addresses === undefined ? (server) => server : addresses.replicaAt,
      })),
    get: (group) => serving.get(group)?.replica,
    lackRoomForSnapshot: () => Array.from(serving.values()).some(({ replica }) => replica.lacksRoomForSnapshot()),
    has: (group) => opened.has(group) || recovered.has(group),
    recovered: (group) => recovered.get(group),
    open(options, { addresses, ...environment }, done) {
      const { group, self } = options
      invariant(!opened.has(group), 'group-opened-once', () => `group ${group}`)
      const direct = transport.of(group)
      const shared = {
        // Only the home group's configuration holds the cluster feature level.
        levels: addresses === undefined ? levelsOf(group) : undefined,
        ...common,
        distanceTo(local: MemberId) {
          const server = addresses === undefined ? local : addresses.serverOf(local)
          return server === undefined ? undefined : distanceTo(server)
        },
        onWrites: (event: WriteAvailabilityEvent) => onWrites(group, event),
        onJobOutcomes: (outcomes: readonly JobOutcomes[]) => onJobOutcomes(group, outcomes),
        log,
        engine,
        recovered: recovered.get(group),
        transport: addresses === undefined ? direct : throughServers(direct, addresses),
      }
      openReplica(world, options, { ...environment, ...shared }, (result) => {
        if (result.ok) {
          const replica = result.value
          opened.set(group, { replica, self, addresses, stopListening: storage.listen(replica) })
        }
        done(result)
      })
    },
    serve(replica) {
      const local = opened.get(replica.group)
      if (local !== undefined) serving.set(replica.group, local)
    },
    close,
    erase(group, space, done) {
      invariant(!opened.has(group), 'erased-group-is-closed', () => `group ${group}`)
      const { start, end } = restoredInterval(space)
      // Erase the group's WAL records last: after a crash, they show that its data may remain in the storage engine.
      engine.erase(group, start, end, () => {
        // The server may have closed the WAL meanwhile. The next start then finds the group and erases it again.
        if (isClosed) return
        log.removeGroup(group, () => {
          recovered.delete(group)
          done()
        })
      })
    },
    closeAll() {
      isClosed = true
      for (const group of Array.from(opened.keys())) close(group)
    },
    onFrame(from, frame) {
      if (frame.type === 'raft') {
        for (const { group, message } of frame.messages) {
          const local = serving.get(group)
          if (local === undefined) continue
          const { addresses, self, replica } = local
          if (addresses !== undefined && (message.to !== self || !addresses.accepts(from, message.from))) continue
          replica.onRaft(message)
        }
        return
      }
      if (frame.type === 'causal' || !('group' in frame)) return
      const local = serving.get(frame.group)
      if (local === undefined) return
      const sender = local.addresses === undefined ? from : local.addresses.replicaAt(from)
      if (sender !== undefined && !namesOtherSender(frame, sender)) local.replica.onFrame(sender, frame)
    },
    onPeerUp: (server, lane) => notifyReplicas(server, (replica, peer) => replica.onPeerUp(peer, lane)),
    onPeerDown: (server, lane) => notifyReplicas(server, (replica, peer) => replica.onPeerDown(peer, lane)),
    onBulkDrain: (server) => notifyReplicas(server, (replica, peer) => replica.onBulkDrain(peer)),
  }
}
