/** Chooses placement groups for new blobs, preferring those whose servers are all reachable and have free space. */
import { PLACEMENT_GROUPS } from '../../storage/blobs/index.ts'
import type { AddressedServer } from '../../cluster/placement/index.ts'
import type { World } from '../../platform/world/index.ts'
import { isDurable, type PlacementGroup } from './records.ts'
import type { PlacementMap } from './placement-map.ts'
import { deleteWhere, type MemberId } from '../../platform/base/index.ts'

/** How many random placement groups are sampled to find a fully reachable one. */
const TRIES = 16
/**
 * How long a server counts as full after rejecting a blob with `disk-full`. Servers do not announce their free disk
 * space to writers, so they are retried.
 */
const FULL_MS = 60_000

export type GroupChooserContext = {
  readonly world: Pick<World, 'clock' | 'random'>
  readonly self: MemberId
  readonly map: Pick<PlacementMap, 'get'>
  readonly places: () => readonly AddressedServer[]
}

export interface GroupChooser {
  /** Returns a placement group that can take a blob now, or undefined. */
  choose(): number | undefined
  /** Whether a previously chosen placement group is still as good as a fresh choice. */
  isGood(group: number): boolean
  /** Records that a server rejected a blob with `disk-full`. */
  onFull(server: MemberId): void
}

type Places = Pick<GroupChooserContext, 'self' | 'places'>

const reachablePlaces = ({ self, places }: Places): readonly AddressedServer[] =>
  places().filter(({ server, address, awayMs }) => awayMs === 0 && (address !== undefined || server === self))

/** Returns the servers that are reachable and not full. */
export const writableServers = (context: Places): ReadonlySet<MemberId> =>
  new Set(reachablePlaces(context).flatMap(({ server, isFull }) => (isFull ? [] : [server])))

export const newcomersAmong = ({ places }: Places): readonly MemberId[] =>
  places().flatMap(({ server, admits }) => (admits === 'repairs' ? [server] : []))

/**
 * Counts the placement group's replicas that are not on `servers`. Infinity if those on `servers` cannot make a blob
 * durable.
 */
function missingOn(
  group: PlacementGroup | undefined,
  servers: ReadonlySet<MemberId>,
  newcomers: readonly MemberId[],
): number {
  if (group === undefined) return Number.POSITIVE_INFINITY
  const writable = group.copies.flatMap(({ id, server }) => (servers.has(server) ? [id] : []))
  return isDurable(group, writable, () => writable, newcomers)
    ? group.copies.length - writable.length
    : Number.POSITIVE_INFINITY
}

/**
 * A sampled placement group. `missing` counts its unwritable replicas, and is infinity if the others cannot make a blob
 * durable.
 */
type Choice = { readonly group: number; readonly missing: number; readonly servers: ReadonlySet<MemberId> }

export function createGroupChooser(context: GroupChooserContext): GroupChooser {
  const { world, map } = context
  /** For each server that rejected a blob with `disk-full`, until when new blobs avoid it. */
  const fullUntilMs = new Map<MemberId, number>()

  const chooseFrom = (servers: ReadonlySet<MemberId>): Choice => {
    let best: Choice = { group: 0, missing: Number.POSITIVE_INFINITY, servers }
    const newcomers = newcomersAmong(context)
    for (let i = 0; i < TRIES && best.missing > 0; i++) {
      const group = Math.floor(world.random.fraction() * PLACEMENT_GROUPS)
      const missing = missingOn(map.get(group), servers, newcomers)
      if (missing < best.missing) best = { group, missing, servers }
    }
    return best
  }
  const find = (): Choice => {
    const nowMs = world.clock.monotonicMs()
    const withSpace = chooseFrom(
      new Set(Array.from(writableServers(context)).filter((server) => (fullUntilMs.get(server) ?? 0) <= nowMs)),
    )
    if (Number.isFinite(withSpace.missing)) return withSpace
    // If too few servers have free space, use full ones too, so that the client gets `disk-full`.
    return chooseFrom(new Set(reachablePlaces(context).map(({ server }) => server)))
  }

  return {
    choose() {
      const { group, missing } = find()
      return Number.isFinite(missing) ? group : undefined
    },
    isGood(group) {
      const { missing, servers } = find()
      return missingOn(map.get(group), servers, newcomersAmong(context)) <= missing
    },
    onFull(server) {
      const nowMs = world.clock.monotonicMs()
      deleteWhere(fullUntilMs, (other) => (fullUntilMs.get(other) ?? 0) <= nowMs)
      fullUntilMs.set(server, nowMs + FULL_MS)
    },
  }
}
