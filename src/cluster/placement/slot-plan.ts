/** Plans the next step towards a number of servers: raise it, drain the highest slots, or remove an empty server. */
import type { MemberId } from '../../platform/base/index.ts'
import type { ScalingNote, Slots, SpaceRecord } from '../../protocol/wire/index.ts'
import type { PlacementServer } from './server-selection.ts'
import { DISKS_TOO_SMALL } from './sizing.ts'

export type SlotServer = PlacementServer & {
  readonly slot: number
  readonly name: string
  readonly isVoter: boolean
  /** True once the server has no replica and no blob. */
  readonly isEmpty: boolean
  /** True if another member has taken its place. Its successor may be in the same slot. */
  readonly leaves?: boolean
}

export type SlotContext = {
  readonly slots: Slots
  readonly servers: readonly SlotServer[]
  readonly spaces: readonly SpaceRecord[]
  /** The size to aim for now, and the size at which a shrink that is under way must stop. */
  readonly next: number
  readonly least: number
  /** The slots that the data needs. Not even a lower maximum shrinks the cluster further. */
  readonly forDisks: number
}

export type SlotPlan = {
  readonly step?:
    | ({ readonly type: 'resize' } & Pick<Slots, 'servers' | 'draining'>)
    | { readonly type: 'remove'; readonly id: MemberId }
    | undefined
  /** What keeps the cluster from shrinking further. */
  readonly obstacle?: ScalingNote | undefined
}

export function planSlots(context: SlotContext): SlotPlan {
  const { slots, servers, next, least } = context
  const clamp = (size: number): number => Math.min(slots.max, Math.max(slots.min, size))
  if (clamp(next) > slots.servers) return { step: { type: 'resize', servers: clamp(next), draining: [] } }

  const marked = new Set(slots.draining)
  const markedSlots = servers.filter(({ server }) => marked.has(server)).map(({ slot }) => slot)
  // A shrink continues under a new leader, which has not yet seen the load stay low, and stops if the load is back.
  const goal = clamp(marked.size === 0 ? next : Math.max(least, Math.min(...markedSlots) - 1))
  const { size, obstacle } = smallestReachableSize(context, goal, marked)
  const surplus = servers.filter(({ slot }) => slot > size)
  const highest = Math.max(size, ...surplus.map(({ slot }) => slot))
  const draining = surplus.map(({ server }) => server)
  if (highest < slots.servers || draining.length !== marked.size || draining.some((id) => !marked.has(id)))
    return { step: { type: 'resize', servers: highest, draining }, obstacle }
  // Only the highest is removed: a lower slot would stay within the number, and its server would join again.
  // So would one that shares its slot with a predecessor, which therefore goes first.
  const inHighest = surplus.filter(({ slot }) => slot === highest)
  const last = inHighest.find(({ leaves }) => leaves === true) ?? inHighest[0]
  if (last?.isEmpty === true) return { step: { type: 'remove', id: last.server }, obstacle }
  return { obstacle: (last && obstacleWhileAway(last, context.spaces)) ?? obstacle }
}

/** Why a member cannot leave while it is away, if only its return or an operator can change that. */
function obstacleWhileAway(
  { server, name, awayMs }: SlotServer,
  spaces: readonly SpaceRecord[],
): ScalingNote | undefined {
  if (awayMs === 0) return undefined
  const id = server.toString(16)
  const hosted = spaces.filter(({ copies }) => copies.some((replica) => replica.server === server))
  const available = hosted.find(({ kind }) => kind === 'available')
  if (available !== undefined) {
    const remedy = `if its disk is gone: skein member remove ${id} --disk-lost`
    return {
      kind: 'blocked',
      text: `${name} (${id}) is away, and only it may have some writes of ${available.name} (${remedy})`,
    }
  }
  const isVoter = ({ state }: SpaceRecord['copies'][number]): boolean => state !== 'joining'
  const withoutQuorum = hosted.find(
    ({ copies }) =>
      copies.filter(isVoter).length <= 2 && copies.some((replica) => replica.server === server && isVoter(replica)),
  )
  return (
    withoutQuorum && {
      kind: 'blocked',
      text: `${name} (${id}) is away, and ${withoutQuorum.name} has no quorum without it`,
    }
  )
}

/** The smallest size down to `goal` at which every replica finds a successor. A drained one would leave without. */
function smallestReachableSize(
  { slots, servers, spaces, forDisks }: SlotContext,
  goal: number,
  marked: ReadonlySet<MemberId>,
): { readonly size: number; readonly obstacle?: ScalingNote } {
  const byId = new Map(servers.map((member) => [member.server, member]))
  const isOpen = ({ server, awayMs, isFull, isDrained }: SlotServer): boolean =>
    awayMs === 0 && !isFull && (!isDrained || marked.has(server))
  const open = servers.filter(isOpen).sort((a, b) => a.slot - b.slot)
  let size = Math.min(goal, slots.servers)
  let obstacle: ScalingNote | undefined
  const keepSlot = (slot: number, kind: string, text: string): void => {
    if (slot <= size) return
    size = slot
    obstacle = { kind, text }
  }
  for (const member of servers) {
    const { server, slot, name, isVoter, isDrained, leaves } = member
    if (isVoter) keepSlot(slot, 'voter', `${name} stays while it votes`)
    else if (leaves === true && !marked.has(server)) {
      const { kind = 'drained', text = `${name} stays until the member that it replaces has left` } = {
        ...obstacleWhileAway(member, spaces),
      }
      keepSlot(slot, kind, text)
    } else if (isDrained && !marked.has(server))
      keepSlot(slot, 'drained', `${name} stays, because an operator drains it`)
  }
  keepSlot(Math.min(forDisks, slots.servers), DISKS_TOO_SMALL.kind, DISKS_TOO_SMALL.text)
  for (const { name, wanted, copies } of spaces) {
    const highest = Math.max(0, ...copies.map(({ server }) => byId.get(server)?.slot ?? 0))
    const lowestSufficientSlot = open[wanted - 1]?.slot ?? Infinity
    keepSlot(Math.min(highest, lowestSufficientSlot), 'replication', `${name} needs ${wanted} servers for its replicas`)
  }
  return { size, ...(obstacle && { obstacle }) }
}
