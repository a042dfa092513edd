/** Tracks each server's free space and each placement group's size for the rebalancer, polling on demand. */
import type { GroupId, MemberId } from '../../platform/base/index.ts'
import { groupId } from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'
import type { ShardMap } from './shard-map.ts'
import type { Survey, SurveyContext } from './survey.ts'
import { askAll } from './survey.ts'
import type { Room } from '../../cluster/placement/index.ts'

/** How long poll results are cached. */
const FRESH_MS = 2_000
/** The poll timeout. A server that misses it keeps its previous value. */
const PATIENCE_MS = 1_000

export type Rooms = {
  /** Polls all servers, unless the cached results are fresh. */
  readonly ask: (done: (room: Room) => void) => void
  /** Calls back with the free space of the fullest server. */
  readonly askLeast: (done: (bytes: number) => void) => void
}

export type RoomsContext = SurveyContext & {
  readonly world: Pick<World, 'clock'>
  readonly map: Pick<ShardMap, 'all' | 'get'>
}

const ENDLESS = Number.POSITIVE_INFINITY

/** A replica that was joining a server when its free space was polled. */
type Coming = { readonly shard: number; readonly server: MemberId }

export function createRooms(context: RoomsContext): Rooms {
  const { world, map } = context
  /** The last reported free space of each server, kept through short outages. */
  const rooms = new Map<MemberId, number>()
  const sizes = new Map<GroupId, number>()
  let askedMs = Number.NEGATIVE_INFINITY
  let coming: readonly Coming[] = []

  const sizeOf = (shard: GroupId): number => sizes.get(shard) ?? 0
  const isJoining = ({ shard, server }: Coming): boolean =>
    map.get(shard)?.copies.some((copy) => copy.server === server && copy.state === 'joining') === true

  const room = (): Room => {
    const left = new Map(rooms)
    // Subtract replicas that finished joining since the poll. The planner accounts for those still joining.
    for (const one of coming)
      if (!isJoining(one)) left.set(one.server, (left.get(one.server) ?? ENDLESS) - sizeOf(groupId(one.shard)))
    return { sizeOf, of: (server) => left.get(server) ?? ENDLESS }
  }

  const hear = (answers: Survey): void => {
    const heard = new Map<GroupId, number>()
    for (const [server, { roomAndOne, shards }] of answers) {
      rooms.set(server, roomAndOne === 0 ? ENDLESS : roomAndOne - 1)
      for (const { shard, bytes } of shards) heard.set(groupId(shard), Math.max(bytes, heard.get(groupId(shard)) ?? 0))
    }
    for (const [shard, bytes] of heard) sizes.set(shard, bytes)
  }

  const ask: Rooms['ask'] = (done) => {
    const nowMs = world.clock.monotonicMs()
    if (nowMs < askedMs + FRESH_MS) return done(room())
    const joining = map
      .all()
      .flatMap(({ number, copies }) =>
        copies.flatMap(({ server, state }) => (state === 'joining' ? [{ shard: number, server }] : [])),
      )
    return askAll(context, nowMs + PATIENCE_MS, (answers) => {
      hear(answers)
      askedMs = nowMs
      coming = joining
      done(room())
    })
  }

  return {
    ask,
    askLeast: (done) => ask(({ of }) => done(Math.min(...context.places().map(({ server }) => of(server))))),
  }
}
