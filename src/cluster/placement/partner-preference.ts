/**
 * Keeps the number of a server's partners low, as copyset placement does. Each partner costs a link, and the fewer pairs
 * of servers share a space, the fewer double failures stop one.
 */
import type { MemberId } from '../../platform/base/index.ts'

/** A server with this many partners prefers them to any other server. Fewer would slow down its repair. */
const MAX_PARTNERS = 12
/** A stranger counts as this much fuller, plus one replica: too little for rebalancing to undo the choice. */
const STRANGER_FRACTION = 0.1

export type Servers = readonly { readonly server: MemberId }[]

/** The replica count of a candidate, raised if the space's other servers have enough partners without it. */
export type PartnerCost = (candidate: MemberId, replicas: number) => number

/** `listsOn` gives the replica lists that include a server. */
export function partnerCost(others: Servers, listsOn: (server: MemberId) => readonly Servers[]): PartnerCost {
  const saturated = others
    .map(({ server }) => new Set(listsOn(server).flatMap((list) => list.map((replica) => replica.server))))
    // Each set includes the server itself.
    .filter(({ size }) => size > MAX_PARTNERS)
  return (candidate, replicas) => {
    let cost = replicas
    for (const partners of saturated) if (!partners.has(candidate)) cost += 1 + replicas * STRANGER_FRACTION
    return cost
  }
}
