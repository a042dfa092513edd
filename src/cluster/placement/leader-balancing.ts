/**
 * Leader placement, as a pure function. A space with a preferred zone is led from there if possible. Otherwise leaders
 * are spread evenly, because a leader handles every write of its space.
 */
import type { GroupId, MemberId } from '../../platform/base/index.ts'

export type LedSpace = {
  readonly space: GroupId
  readonly leader: MemberId
  /** Other servers with an up-to-date replica, which could lead immediately. */
  readonly others: readonly MemberId[]
  /** Servers in the space's preferred leader zone. Undefined if there is no preference. */
  readonly inLeaderZone?: readonly MemberId[] | undefined
}

export type LeaderTransfer = {
  readonly space: GroupId
  readonly from: MemberId
  readonly to: MemberId
  readonly why: 'zone' | 'balance'
}

/**
 * Returns the next leader transfer, if any. Deterministic, so servers with the same view agree. It converges, because a
 * leader moves to its preferred zone once and never leaves it for balance.
 */
export function planLeaderTransfer(
  servers: readonly MemberId[],
  spaces: readonly LedSpace[],
): LeaderTransfer | undefined {
  const ledSpaces = new Map(servers.map((server): [MemberId, LedSpace[]] => [server, []]))
  for (const space of spaces) ledSpaces.get(space.leader)?.push(space)
  return planZoneTransfer(ledSpaces, spaces) ?? planBalance(ledSpaces)
}

/** The spaces that each reachable server leads. */
type SpacesByLeader = ReadonlyMap<MemberId, readonly LedSpace[]>

/** Moves one space's leadership to its preferred zone, to the server there that leads the fewest spaces. */
function planZoneTransfer(ledSpaces: SpacesByLeader, spaces: readonly LedSpace[]): LeaderTransfer | undefined {
  for (const { space, leader, others, inLeaderZone } of spaces) {
    if (inLeaderZone === undefined || inLeaderZone.includes(leader) || !ledSpaces.has(leader)) continue
    let best: MemberId | undefined
    for (const to of others)
      if (
        inLeaderZone.includes(to) &&
        countOf(ledSpaces, to) < (best === undefined ? UNREACHABLE : countOf(ledSpaces, best))
      )
        best = to
    if (best !== undefined) return { space, from: leader, to: best, why: 'zone' }
  }
  return undefined
}

/**
 * Plans a leader transfer if a server leads at least two more spaces than one that could take over. If the two share no
 * space, leadership moves through intermediate servers along the shortest path.
 */
function planBalance(ledSpaces: SpacesByLeader): LeaderTransfer | undefined {
  const fullestFirst = [...ledSpaces.keys()].sort(
    (a, b) => countOf(ledSpaces, b) - countOf(ledSpaces, a) || (a < b ? -1 : 1),
  )
  const fewest = Math.min(...fullestFirst.map((server) => countOf(ledSpaces, server)))
  // A server that offered no transfer to a fuller one offers none later, so each is searched once.
  const searched = new Set<MemberId>()
  for (const fullest of fullestFirst) {
    const maxTargetCount = countOf(ledSpaces, fullest) - 2
    if (maxTargetCount < fewest) break
    const reached = new Set([fullest])
    // Breadth-first search: a Set iterates in insertion order, even while it grows.
    for (const from of reached) {
      if (searched.has(from)) continue
      searched.add(from)
      let best: LeaderTransfer | undefined
      for (const space of ledSpaces.get(from) ?? []) {
        for (const to of candidatesOf(space)) {
          if (countOf(ledSpaces, to) < countOf(ledSpaces, best?.to ?? from) && countOf(ledSpaces, to) <= maxTargetCount)
            best = { space: space.space, from, to, why: 'balance' }
          if (ledSpaces.has(to)) reached.add(to)
        }
      }
      if (best !== undefined) return best
    }
  }
  return undefined
}

/** Candidates for a leader transfer. A leader in its preferred zone may only move within that zone. */
const candidatesOf = ({ leader, others, inLeaderZone }: LedSpace): readonly MemberId[] =>
  inLeaderZone?.includes(leader) === true ? others.filter((server) => inLeaderZone.includes(server)) : others

const UNREACHABLE = Number.POSITIVE_INFINITY
const countOf = (ledSpaces: SpacesByLeader, server: MemberId): number => ledSpaces.get(server)?.length ?? UNREACHABLE
