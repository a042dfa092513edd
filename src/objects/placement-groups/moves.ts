/**
 * Moves copies of shards by the rules for spaces, on the server that leads the space for files. It plans many changes
 * at the same time, because a server may have copies of all 256 shards. Whatever has changed meanwhile is planned anew
 * from the state that there is then.
 */
import type { MemberId } from '../../platform/base/index.ts'
import { groupId, ok, whenAll, DEFAULT_COPIES } from '../../platform/base/index.ts'
import type { SpaceRecord } from '../../protocol/wire/index.ts'
import type { EndStep, Task, Tasks } from '../../platform/tasks/index.ts'
import type { World } from '../../platform/world/index.ts'
import type { Rooms } from './rooms.ts'
import type { ShardMap } from './shard-map.ts'
import { type Shard, unchecked } from './records.ts'
import type { Plan, Room } from '../../cluster/placement/index.ts'

const LOOK_MS = 2_000
/** While copies move, the next ones can begin as soon as these are done. */
const MOVING_MS = 200
/** So often the servers are asked for their room although nothing has to move. A full disk gives copies away. */
const ROOM_MS = 30_000
/** The watch shows a change so soon that the next look takes it into account. */
const MOMENT_MS = 50

export type MovesContext = {
  readonly world: Pick<World, 'clock'>
  readonly tasks: Tasks
  readonly map: Pick<ShardMap, 'all' | 'get' | 'change'>
  readonly leads: () => boolean
  readonly rooms: Pick<Rooms, 'ask'>
  /** Returns the next changes of such copies. `ageMs` says for how long a copy has been listed. */
  readonly plan: (spaces: readonly SpaceRecord[], ageMs: (copy: MemberId) => number, room?: Room) => readonly Plan[]
}

export function moveShards({ world, tasks, map, leads, rooms, plan }: MovesContext): Task {
  const { clock } = world
  const listedMs = new Map<MemberId, number>()
  let noted: readonly Shard[] = []
  let askedMs = Number.NEGATIVE_INFINITY

  const planned = (room?: Room): readonly Plan[] => {
    const now = clock.monotonicMs()
    const spaces = map.all().map(({ number, revision, copies }) => ({
      number: groupId(number),
      name: '',
      wanted: DEFAULT_COPIES,
      version: revision,
      copies,
      founders: [],
    }))
    return plan(spaces, (copy) => now - (listedMs.get(copy) ?? now), room)
  }

  const noteListed = (shards: readonly Shard[], now: number): void => {
    // Every server comes here every two seconds, and the records seldom change.
    if (shards.length === noted.length && shards.every((shard, at) => shard === noted[at])) return
    noted = shards
    const listed = new Set<MemberId>()
    for (const { copies } of shards) for (const { id } of copies) listed.add(id)
    for (const id of listed) if (!listedMs.has(id)) listedMs.set(id, now)
    for (const id of listedMs.keys()) if (!listed.has(id)) listedMs.delete(id)
  }

  const step = (ended: EndStep): void => {
    const shards = map.all()
    const now = clock.monotonicMs()
    noteListed(shards, now)
    if (!leads()) return ended()
    const isMoving = shards.some(({ copies }) => copies.some(({ state }) => state === 'joining'))
    if (!isMoving && planned().length === 0 && now < askedMs + ROOM_MS) return ended()
    askedMs = now
    return rooms.ask((room) => carryOut(planned(room), isMoving, ended))
  }

  const carryOut = (plans: readonly Plan[], isMoving: boolean, ended: EndStep): void => {
    if (plans.length === 0) return ended(ok(), isMoving ? MOVING_MS : LOOK_MS)
    const done = whenAll(plans.length, (result) => ended(result, MOMENT_MS))
    for (const { space, copies } of plans) {
      const shard = map.get(space.number)
      // What servers have found before says nothing about other copies.
      if (shard === undefined) done()
      else map.change(shard, copies.map(unchecked), done)
    }
    return undefined
  }

  const moving = tasks.begin({ name: 'move-files', everyMs: LOOK_MS, step })
  moving.wake()
  return moving
}
