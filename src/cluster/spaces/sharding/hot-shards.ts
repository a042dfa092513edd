/**
 * Finds hot shards worth splitting, until the load balancer takes over at the feature level `loads`.
 * Writes cost the leader most, so a split helps only if another server would end up
 * with less load than this one has.
 */
import type { GroupId, MemberId } from '../../../platform/base/index.ts'
import { isConnected } from '../../member/index.ts'
import { chooseLoadSplitPoint, type Replica } from '../../../replication/replica/index.ts'
import type { SpaceRecord } from '../../../protocol/wire/index.ts'
import type { SpacesContext } from '../context.ts'

/** Write rate above which a shard is split. */
const WRITES_PER_SECOND = 1_000
/**
 * How long a shard's write rate must exceed the threshold before it is split. Rates are one-minute averages, so this
 * also lets an earlier split take effect.
 */
const BUSY_MS = 90_000
const SAMPLED_WRITES = 300

export interface HotShards {
  /** The split key, if the shard should split now. Call it regularly for each shard that this server leads. */
  splitKeyOf(shard: SpaceRecord, replica: Pick<Replica, 'store'>): Uint8Array | undefined
  /** Resets the shard's hot-shard timer. Call it after losing leadership and during a split. */
  forget(shard: GroupId): void
}

type StatsSource = Pick<SpacesContext['served'], 'statsOf' | 'leaderOf'>

export function createHotShards({ member, home, served }: SpacesContext): HotShards {
  const { world, self, options } = member
  const maxWrites = 60 * (options.tuning?.cutWritesPerSecond ?? WRITES_PER_SECOND)
  const nowMs = (): number => world.clock.monotonicMs()
  const busySinceMs = new Map<GroupId, number>()

  const others = (): readonly MemberId[] =>
    member.directory.known.filter((id) => isConnected(member, id) && !home.drained().has(id) && !served.isFull(id))

  return {
    splitKeyOf(shard, { store }) {
      const writes = served.statsOf(shard)?.writesPerMinute ?? 0
      const sinceMs = busySinceMs.get(shard.number) ?? nowMs()
      if (writes <= maxWrites) busySinceMs.delete(shard.number)
      else busySinceMs.set(shard.number, sinceMs)
      if (writes <= maxWrites || nowMs() - sinceMs < BUSY_MS) return undefined
      // Restart the hot-shard timer: choosing a split key costs hundreds of reads, and the shard may be unsplittable.
      busySinceMs.set(shard.number, nowMs())
      if (!canHelp(served, home.spaces(), { self, others: others(), writes })) return undefined
      const after = Math.max(store.compactedRevision, store.revision - writes, 1)
      return chooseLoadSplitPoint(store.sampleWrites(after, SAMPLED_WRITES, () => world.random.fraction()))
    },
    forget: (shard) => void busySinceMs.delete(shard),
  }
}

/**
 * Whether another server, given half of the shard's writes, would still handle fewer writes than this server does now.
 */
function canHelp(
  served: StatsSource,
  spaces: readonly SpaceRecord[],
  { self, others, writes }: { readonly self: MemberId; readonly others: readonly MemberId[]; readonly writes: number },
): boolean {
  const writesByLeader = new Map<MemberId, number>()
  for (const space of spaces) {
    const leader = served.leaderOf(space)
    const spaceWrites = served.statsOf(space)?.writesPerMinute ?? 0
    if (leader !== undefined) writesByLeader.set(leader, (writesByLeader.get(leader) ?? 0) + spaceWrites)
  }
  return others.some((id) => (writesByLeader.get(id) ?? 0) + writes / 2 < (writesByLeader.get(self) ?? 0))
}
