/**
 * Finds parts of wide spaces that are written so much that a cut helps. Each write costs the server that leads the part
 * more than the others, so the cut only helps if another server does less than this one would do afterwards.
 */
import type { GroupId, MemberId } from '../../../platform/base/index.ts'
import type { Replica } from '../../../replication/replica/index.ts'
import { chooseLoadCut } from '../../../replication/replica/index.ts'
import type { SpaceRecord } from '../../../protocol/wire/index.ts'
import type { SpaceKeeping } from '../keeping.ts'
import { isConnected } from '../views.ts'

/** A part with more writes is cut. */
const WRITES_PER_SECOND = 1_000
/**
 * A part must have had so many writes for this long. The figures are averages of a minute, so this is also when an
 * earlier cut shows in them.
 */
const BUSY_MS = 90_000
const SAMPLED_WRITES = 300

export interface BusyParts {
  /**
   * Returns the key at which the part should be cut now, or undefined. Call it regularly for each part that this
   * server leads.
   */
  cutOf(part: SpaceRecord, replica: Pick<Replica, 'store'>): Uint8Array | undefined
  /** Call it when this server does not lead the part any more, and while the part is being cut. */
  forget(part: GroupId): void
}

type FigureSource = Pick<SpaceKeeping['served'], 'figuresOf' | 'leaderOf'>

export function createBusyParts({ member, home, served }: SpaceKeeping): BusyParts {
  const { world, self, options } = member
  const mostWrites = 60 * (options.tuning?.cutWritesPerSecond ?? WRITES_PER_SECOND)
  const nowMs = (): number => world.clock.monotonicMs()
  const busySinceMs = new Map<GroupId, number>()

  const others = (): readonly MemberId[] =>
    member.directory.peers.filter((id) => isConnected(member, id) && !home.drained().has(id) && !served.isFull(id))

  return {
    cutOf(part, { store }) {
      const writes = served.figuresOf(part)?.writesPerMinute ?? 0
      const sinceMs = busySinceMs.get(part.number) ?? nowMs()
      if (writes <= mostWrites) busySinceMs.delete(part.number)
      else busySinceMs.set(part.number, sinceMs)
      if (writes <= mostWrites || nowMs() - sinceMs < BUSY_MS) return undefined
      // What follows costs a few hundred reads, so it is not done again and again for a part that cannot be cut.
      busySinceMs.set(part.number, nowMs())
      if (!canHelp(served, home.spaces(), { self, others: others(), writes })) return undefined
      const after = Math.max(store.compactedRevision, store.revision - writes, 1)
      return chooseLoadCut(store.sampleWrites(after, SAMPLED_WRITES, () => world.random.fraction()))
    },
    forget: (part) => void busySinceMs.delete(part),
  }
}

/** Whether another server that takes over half of the writes still has fewer than this one has now. */
function canHelp(
  served: FigureSource,
  spaces: readonly SpaceRecord[],
  { self, others, writes }: { readonly self: MemberId; readonly others: readonly MemberId[]; readonly writes: number },
): boolean {
  const led = new Map<MemberId, number>()
  for (const space of spaces) {
    const leader = served.leaderOf(space)
    const more = served.figuresOf(space)?.writesPerMinute ?? 0
    if (leader !== undefined) led.set(leader, (led.get(leader) ?? 0) + more)
  }
  return others.some((id) => (led.get(id) ?? 0) + writes / 2 < (led.get(self) ?? 0))
}
