/** Tracks each server's free space and each placement group's size for the rebalancer, polling on demand. */
import { groupId, deleteWhere, type GroupId, type MemberId } from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'
import type { PlacementMap } from './placement-map.ts'
import { pollAll, type Survey, type SurveyContext } from './poll-servers.ts'
import type { Capacity } from '../../cluster/placement/index.ts'

/** How long the servers' reported free space is cached. */
const FRESH_MS = 2_000
/** The timeout for polling free space. A server that misses it keeps its previously reported value. */
const TIMEOUT_MS = 1_000

export type CapacityTracker = {
  /**
   * Calls back with each server's free space and each placement group's size, polling the servers unless the cache is
   * fresh.
   */
  readonly poll: (done: (room: Capacity) => void) => void
  /** Calls back with the free space of the fullest server. */
  readonly minFreeBytes: (done: (bytes: number) => void) => void
  /** How much a sweep of packs may write, and whether uploads are refused, on most servers as of the last poll. */
  readonly rewriteRoom: () => { readonly bytes: number; readonly isFull: boolean }
}

export type CapacityContext = SurveyContext & {
  readonly world: Pick<World, 'clock'>
  readonly map: Pick<PlacementMap, 'all' | 'get'>
}

const UNLIMITED = Number.POSITIVE_INFINITY

/** A replica that was joining a server when its free space was polled. */
type JoiningReplica = { readonly group: number; readonly server: MemberId }

export function createCapacityTracker(context: CapacityContext): CapacityTracker {
  const { world, map } = context
  /** The last reported free space of each server, kept through short outages. */
  const capacities = new Map<MemberId, number>()
  const sizes = new Map<GroupId, number>()
  let rewriteRoom = { bytes: UNLIMITED, isFull: false }
  let polledMs = Number.NEGATIVE_INFINITY
  let joiningReplicas: readonly JoiningReplica[] = []

  const sizeOf = (group: GroupId): number => sizes.get(group) ?? 0
  const isJoining = ({ group, server }: JoiningReplica): boolean =>
    map.get(group)?.copies.some((replica) => replica.server === server && replica.state === 'joining') === true

  const room = (): Capacity => {
    const left = new Map(capacities)
    // Subtract from the free space the replicas that finished joining since the poll. The placement planner accounts
    // for those still joining.
    for (const joiner of joiningReplicas)
      if (!isJoining(joiner))
        left.set(joiner.server, (left.get(joiner.server) ?? UNLIMITED) - sizeOf(groupId(joiner.group)))
    return { sizeOf, of: (server) => left.get(server) ?? UNLIMITED }
  }

  const record = (responses: Survey): void => {
    const members = new Set(context.places().map(({ server }) => server))
    deleteWhere(capacities, (server) => !members.has(server))
    rewriteRoom = rewriteRoomOf(responses)
    const reportedSizes = new Map<GroupId, number>()
    for (const [server, { roomAndOne, groups }] of responses) {
      capacities.set(server, roomAndOne === 0 ? UNLIMITED : roomAndOne - 1)
      for (const { group, bytes } of groups)
        reportedSizes.set(groupId(group), Math.max(bytes, reportedSizes.get(groupId(group)) ?? 0))
    }
    for (const [group, bytes] of reportedSizes) sizes.set(group, bytes)
  }

  const poll: CapacityTracker['poll'] = (done) => {
    const nowMs = world.clock.monotonicMs()
    if (nowMs < polledMs + FRESH_MS) return done(room())
    const joining = map
      .all()
      .flatMap(({ number, copies }) =>
        copies.flatMap(({ server, state }) => (state === 'joining' ? [{ group: number, server }] : [])),
      )
    return pollAll(context, nowMs + TIMEOUT_MS, (responses) => {
      record(responses)
      polledMs = nowMs
      joiningReplicas = joining
      done(room())
    })
  }

  return {
    poll,
    rewriteRoom: () => rewriteRoom,
    minFreeBytes: (done) => poll(({ of }) => done(Math.min(...context.places().map(({ server }) => of(server))))),
  }
}

/** The median counts, because a pack needs only most of its replicas. */
function rewriteRoomOf(responses: Survey): ReturnType<CapacityTracker['rewriteRoom']> {
  const rooms = Array.from(responses.values(), ({ roomAndOne, spareBytes = 0 }) => ({
    // Uploads compete for the room outside the reserve.
    bytes: roomAndOne === 0 ? Number.MAX_SAFE_INTEGER : (roomAndOne - 1) / 2 + spareBytes,
    isFull: roomAndOne === 1,
  })).toSorted((a, b) => a.bytes - b.bytes)
  return rooms[Math.floor((rooms.length - 1) / 2)] ?? { bytes: UNLIMITED, isFull: false }
}
