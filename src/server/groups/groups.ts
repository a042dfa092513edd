/**
 * The Raft groups of which this server has a copy. They share its log, engine and links; here each gets the frames,
 * link events and disk events that are its own.
 */
import type { GroupId, MemberId, Result, SpaceId } from '../../base/index.ts'
import { invariant } from '../../base/index.ts'
import type { Lane } from '../../links/index.ts'
import type { RecoveredGroup } from '../../log/index.ts'
import type {
  GroupLevels,
  JobEnds,
  Replica,
  ReplicaEnvironment,
  ReplicaOptions,
  WritesTold,
} from '../../replica/index.ts'
import { openReplica, restoredInterval } from '../../replica/index.ts'
import type { PeerFrame } from '../../wire/index.ts'
import type { World } from '../../world/index.ts'
import type { CopyAddresses } from './copy-addresses.ts'
import { throughServers } from './copy-addresses.ts'
import type { Storage } from '../storage/storage.ts'
import type { ServerTransport } from './transport.ts'
import { namesAnother } from './transport.ts'

export type GroupEnvironment = Omit<
  ReplicaEnvironment,
  | 'log'
  | 'engine'
  | 'transport'
  | 'recovered'
  | 'levels'
  | 'clocks'
  | 'mayNoteTime'
  | 'mayAskPromises'
  | 'distanceTo'
  | 'tasks'
  | 'onWrites'
  | 'onJobEnds'
> & {
  /** Tells which servers have the group's copies. If it is left out, each copy has the id of its server. */
  readonly addresses?: CopyAddresses
}

/** A copy that serves here, and the ids by which its group names the copies on other servers. */
export type ServingCopy = {
  readonly replica: Replica
  readonly self: MemberId
  readonly copyAt: (server: MemberId) => MemberId | undefined
}

export interface Groups {
  /** All copies that serve, the home group's first. */
  all(): readonly ServingCopy[]
  /** Returns the copy here, or undefined if there is none or it is still being opened. */
  get(group: GroupId): Replica | undefined
  /** Returns whether the log contains anything of this group. */
  has(group: GroupId): boolean
  /** Returns what the log contains of this group. */
  recovered(group: GroupId): RecoveredGroup | undefined
  /**
   * Recovers the copy of a group, or begins it. Other members' frames reach it only after `serve`, so that the caller
   * can note on disk that the group has begun before the copy promises anything to anybody.
   */
  open(options: ReplicaOptions, environment: GroupEnvironment, done: (result: Result<Replica>) => void): void
  serve(replica: Replica): void
  /** Closes the copy and refuses its open requests. Its data stays on disk. */
  close(group: GroupId): void
  /**
   * Removes everything of a closed group from this server's disk. If the server crashes meanwhile, this must be called
   * again.
   */
  erase(group: GroupId, space: SpaceId, done: () => void): void
  closeAll(): void
  onFrame(from: MemberId, frame: PeerFrame): void
  onPeerUp(peer: MemberId, lane: Lane): void
  onPeerDown(peer: MemberId, lane: Lane): void
  onBulkDrain(peer: MemberId): void
}

/** What the copies of all groups have in common. */
type OfAllGroups = Pick<ReplicaEnvironment, 'clocks' | 'mayNoteTime' | 'mayAskPromises' | 'tasks'> & {
  /** Returns how far another server is from this one, as `ReplicaEnvironment` counts it for copies. */
  readonly distanceTo: (server: MemberId) => number | undefined
  /** Hears since when and until when the writes of a group work that this server leads. */
  readonly onWrites: (group: GroupId, told: WritesTold) => void
  /** Hears which jobs of queues have ended in a group that this server leads. */
  readonly onJobEnds: (group: GroupId, ends: readonly JobEnds[]) => void
}

/** An opened copy. It may not serve yet. */
type Copy = {
  readonly replica: Replica
  readonly self: MemberId
  readonly addresses: CopyAddresses | undefined
  readonly stopListening: () => void
}

export function createGroups(
  world: World,
  storage: Storage,
  transport: Pick<ServerTransport, 'of'>,
  levelsOf: (group: GroupId) => GroupLevels,
  { onWrites, onJobEnds, distanceTo, ...common }: OfAllGroups,
): Groups {
  const { log, engine } = storage
  const serving = new Map<GroupId, Copy>()
  const opened = new Map<GroupId, Copy>()
  /** What the log contained when it was opened, without groups that were erased since. */
  const recovered = new Map(log.recovered.map((one) => [one.group, one]))
  let isClosed = false

  const close = (group: GroupId): void => {
    const copy = opened.get(group)
    opened.delete(group)
    serving.delete(group)
    copy?.stopListening()
    copy?.replica.close()
  }

  /** Calls `tell` for each copy here, with the id that its group uses for the server's copy. */
  const tellAll = (server: MemberId, tell: (replica: Replica, peer: MemberId) => void): void => {
    for (const { replica, addresses } of serving.values()) {
      const peer = addresses === undefined ? server : addresses.copyAt(server)
      if (peer !== undefined) tell(replica, peer)
    }
  }

  return {
    all: () =>
      Array.from(serving.values(), ({ replica, self, addresses }) => ({
        replica,
        self,
        copyAt: addresses === undefined ? (server) => server : addresses.copyAt,
      })),
    get: (group) => serving.get(group)?.replica,
    has: (group) => opened.has(group) || recovered.has(group),
    recovered: (group) => recovered.get(group),
    open(options, { addresses, ...environment }, done) {
      const { group, self } = options
      invariant(!opened.has(group), 'group-opened-once', () => `group ${group}`)
      const direct = transport.of(group)
      const shared = {
        // Only the home group's configuration contains the cluster's level.
        levels: addresses === undefined ? levelsOf(group) : undefined,
        ...common,
        distanceTo(copy: MemberId) {
          const server = addresses === undefined ? copy : addresses.serverOf(copy)
          return server === undefined ? undefined : distanceTo(server)
        },
        onWrites: (told: WritesTold) => onWrites(group, told),
        onJobEnds: (ends: readonly JobEnds[]) => onJobEnds(group, ends),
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
      const copy = opened.get(replica.group)
      if (copy !== undefined) serving.set(replica.group, copy)
    },
    close,
    erase(group, space, done) {
      invariant(!opened.has(group), 'erased-group-is-closed', () => `group ${group}`)
      const { start, end } = restoredInterval(space)
      // The log's part is removed last: as long as the log contains the group, the rest may still be there.
      engine.erase(group, start, end, () => {
        // The log may be closed by then. The next start finds the group in it, and erases the group again.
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
          const copy = serving.get(group)
          if (copy === undefined) continue
          const { addresses, self, replica } = copy
          if (addresses !== undefined && (message.to !== self || !addresses.accepts(from, message.from))) continue
          replica.onRaft(message)
        }
        return
      }
      if (frame.type === 'causal' || !('group' in frame)) return
      const copy = serving.get(frame.group)
      if (copy === undefined) return
      const sender = copy.addresses === undefined ? from : copy.addresses.copyAt(from)
      if (sender !== undefined && !namesAnother(frame, sender)) copy.replica.onFrame(sender, frame)
    },
    onPeerUp: (server, lane) => tellAll(server, (replica, peer) => replica.onPeerUp(peer, lane)),
    onPeerDown: (server, lane) => tellAll(server, (replica, peer) => replica.onPeerDown(peer, lane)),
    onBulkDrain: (server) => tellAll(server, (replica, peer) => replica.onBulkDrain(peer)),
  }
}
