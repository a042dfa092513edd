/** Plans the next step towards a number of servers: raise it, drain the highest slots, or remove an empty server. */
import type { MemberId } from '../../platform/base/index.ts'
import type { ScalingNote, Slots, SpaceRecord } from '../../protocol/wire/index.ts'
import type { PlacementServer } from './server-selection.ts'

export type SlotServer = PlacementServer & {
  readonly slot: number
  readonly name: string
  readonly isVoter: boolean
  /** True once the server has no replica and no blob. */
  readonly isEmpty: boolean
}

export type SlotContext = {
  readonly slots: Slots
  readonly servers: readonly SlotServer[]
  readonly spaces: readonly SpaceRecord[]
  /** The size to aim for now, and the size at which a shrink that is under way must stop. */
  readonly next: number
  readonly least: number
  /** The servers that the data needs. Not even a lower maximum shrinks the cluster further. */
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
  const { size, obstacle } = reachable(context, goal, marked)
  const surplus = servers.filter(({ slot }) => slot > size)
  const highest = Math.max(size, ...surplus.map(({ slot }) => slot))
  const draining = surplus.map(({ server }) => server)
  if (highest < slots.servers || draining.length !== marked.size || draining.some((id) => !marked.has(id)))
    return { step: { type: 'resize', servers: highest, draining }, obstacle }
  // Only the highest is removed: a lower slot would stay within the number, and its server would join again.
  const last = surplus.find(({ slot, isEmpty }) => slot === highest && isEmpty)
  return { step: last && { type: 'remove', id: last.server }, obstacle }
}

/** The smallest size down to `goal` at which every replica finds a successor. A drained one would leave without. */
function reachable(
  { slots, servers, spaces, forDisks }: SlotContext,
  goal: number,
  marked: ReadonlySet<MemberId>,
): { readonly size: number; readonly obstacle?: ScalingNote } {
  const byId = new Map(servers.map((one) => [one.server, one]))
  const isOpen = ({ server, awayMs, isFull, isDrained }: SlotServer): boolean =>
    awayMs === 0 && !isFull && (!isDrained || marked.has(server))
  const open = servers.filter(isOpen).sort((a, b) => a.slot - b.slot)
  let size = Math.min(goal, slots.servers)
  let obstacle: ScalingNote | undefined
  const keep = (slot: number, kind: string, text: string): void => {
    if (slot <= size) return
    size = slot
    obstacle = { kind, text }
  }
  for (const { server, slot, name, isVoter, isDrained } of servers) {
    if (isVoter) keep(slot, 'voter', `${name} stays while it votes`)
    else if (isDrained && !marked.has(server)) keep(slot, 'drained', `${name} stays, because an operator drains it`)
  }
  keep(Math.min(forDisks, slots.servers), 'disks', 'the data would not fit on fewer disks')
  for (const { name, wanted, copies } of spaces) {
    const highest = Math.max(0, ...copies.map(({ server }) => byId.get(server)?.slot ?? 0))
    const enough = open[wanted - 1]?.slot ?? Infinity
    keep(Math.min(highest, enough), 'replication', `${name} needs ${wanted} servers for its replicas`)
  }
  return { size, ...(obstacle && { obstacle }) }
}
