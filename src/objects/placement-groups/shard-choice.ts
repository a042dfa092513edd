/** Chooses the shards of new blobs: if possible those whose servers can all be reached and have room. */
import type { MemberId } from '../../platform/base/index.ts'
import { SHARDS } from '../../storage/blobs/index.ts'
import type { ServerPlace } from '../../cluster/placement/index.ts'
import type { World } from '../../platform/world/index.ts'
import type { Shard } from './records.ts'
import { isSafe } from './records.ts'
import type { ShardMap } from './shard-map.ts'

/** How many shards are looked at for one whose copies can all be reached. */
const TRIES = 16
/**
 * Files leave a part of each disk to the database, and no server says when it has come to that. So it is asked again
 * after this time.
 */
const FULL_MS = 60_000

export type ShardChoiceContext = {
  readonly world: Pick<World, 'clock' | 'random'>
  readonly self: MemberId
  readonly map: Pick<ShardMap, 'get'>
  readonly places: () => readonly ServerPlace[]
}

export interface ShardChoice {
  /** Returns a shard that can take a blob now, or nothing if there is none. */
  choose(): number | undefined
  /** Whether a shard that was chosen earlier is still as good as the one that would be chosen now. */
  isGood(shard: number): boolean
  /** A server had no room for a blob. */
  onFull(server: MemberId): void
}

/** Returns the servers that can take parts now. */
export function reachedNow({ self, places }: Pick<ShardChoiceContext, 'self' | 'places'>): ReadonlySet<MemberId> {
  const isReached = ({ server, address, awayMs, isFull }: ServerPlace): boolean =>
    awayMs === 0 && !isFull && (address !== undefined || server === self)
  return new Set(places().flatMap((place) => (isReached(place) ? [place.server] : [])))
}

/**
 * Returns how many copies of the shard are not on these servers, or infinity if a blob would not be safe on the others.
 */
function missingOn(shard: Shard | undefined, servers: ReadonlySet<MemberId>): number {
  if (shard === undefined) return Number.POSITIVE_INFINITY
  const able = shard.copies.flatMap(({ id, server }) => (servers.has(server) ? [id] : []))
  return isSafe(shard, able, () => able) ? shard.copies.length - able.length : Number.POSITIVE_INFINITY
}

/** `missing` is infinity if no blob would be safe in any shard. */
type Choice = { readonly shard: number; readonly missing: number; readonly servers: ReadonlySet<MemberId> }

export function createShardChoice(context: ShardChoiceContext): ShardChoice {
  const { world, map } = context
  /** Until when a server that had no room for a blob counts as full. */
  const fullUntilMs = new Map<MemberId, number>()

  const chooseFrom = (servers: ReadonlySet<MemberId>): Choice => {
    let best: Choice = { shard: 0, missing: Number.POSITIVE_INFINITY, servers }
    for (let i = 0; i < TRIES && best.missing > 0; i++) {
      const shard = Math.floor(world.random.fraction() * SHARDS)
      const missing = missingOn(map.get(shard), servers)
      if (missing < best.missing) best = { shard, missing, servers }
    }
    return best
  }
  const find = (): Choice => {
    const reached = reachedNow(context)
    const nowMs = world.clock.monotonicMs()
    const roomy = chooseFrom(new Set(Array.from(reached).filter((server) => (fullUntilMs.get(server) ?? 0) <= nowMs)))
    // If too few servers have room, one of them says so to the client.
    return Number.isFinite(roomy.missing) ? roomy : chooseFrom(reached)
  }

  return {
    choose() {
      const { shard, missing } = find()
      return Number.isFinite(missing) ? shard : undefined
    },
    isGood(shard) {
      const { missing, servers } = find()
      return missingOn(map.get(shard), servers) <= missing
    },
    onFull: (server) => void fullUntilMs.set(server, world.clock.monotonicMs() + FULL_MS),
  }
}
