/**
 * Knows how much room each server has for files, and how large each shard is, for the server that moves copies of
 * shards. It asks the others only if something is to move.
 */
import type { GroupId, MemberId } from '../../platform/base/index.ts'
import { groupId } from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'
import type { ShardMap } from './shard-map.ts'
import type { Survey, SurveyContext } from './survey.ts'
import { askAll } from './survey.ts'
import type { Room } from '../../cluster/placement/index.ts'

/** Answers serve for so long. */
const FRESH_MS = 2_000
/** If a server takes longer than this to answer, its last answer goes on to count. */
const PATIENCE_MS = 1_000

export type Rooms = {
  /** Asks all servers, unless that was done a moment ago. */
  readonly ask: (done: (room: Room) => void) => void
  /** Calls back with the room of the fullest server. */
  readonly askLeast: (done: (bytes: number) => void) => void
}

export type RoomsContext = SurveyContext & {
  readonly world: Pick<World, 'clock'>
  readonly map: Pick<ShardMap, 'all' | 'get'>
}

const ENDLESS = Number.POSITIVE_INFINITY

/** A copy that was on its way to a server when this was asked for its room. */
type Coming = { readonly shard: number; readonly server: MemberId }

export function createRooms(context: RoomsContext): Rooms {
  const { world, map } = context
  /** What servers have said last. One that does not answer for a moment has probably not changed much. */
  const rooms = new Map<MemberId, number>()
  const sizes = new Map<GroupId, number>()
  let askedMs = Number.NEGATIVE_INFINITY
  let coming: readonly Coming[] = []

  const sizeOf = (shard: GroupId): number => sizes.get(shard) ?? 0
  const isJoining = ({ shard, server }: Coming): boolean =>
    map.get(shard)?.copies.some((copy) => copy.server === server && copy.state === 'joining') === true

  const room = (): Room => {
    const left = new Map(rooms)
    // What has come completely since then has taken room that the server still counted. The plan counts what is
    // still coming.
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
