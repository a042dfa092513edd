/** Limits replica moves for each server, so that repair gets faster as the cluster grows, and swamps no server. */
import type { MemberId } from '../../platform/base/index.ts'
import type { SpaceRecord } from '../../protocol/wire/index.ts'
import type { ReplicaList } from './replica-lifecycle.ts'
import { siteOf, type PlacementServer } from './server-selection.ts'

/** How many replicas a server sends, and how many it receives, at a time. */
const MOVES_PER_SERVER = 2
/** An older move no longer counts against a limit, so that others can start. */
const MOVE_MS = 60_000
/** A learner on a newcomer stays joining until all have caught up, so these moves are paced instead. */
const NEWCOMER_MOVE_MS = 500
/** With more of the servers away, the cause is more likely the network than the servers. */
const BRAKE_FRACTION = 2 / 5

export interface MoveLimits {
  /** Whether the server that would send the space's snapshot may begin another. */
  canSend(space: SpaceRecord): boolean
  readonly canReceive: (server: MemberId) => boolean
  /** Counts the moves that a space's new replica list begins. */
  book(space: SpaceRecord, copies: ReplicaList): void
}

export type MoveLimitsContext = {
  readonly sites: readonly PlacementServer[]
  readonly spaces: readonly SpaceRecord[]
  readonly ageMs: (replica: MemberId) => number
  /** The space's leader, which sends snapshots. In an available space any replica does, and the first is counted. */
  readonly leaderOf: (space: SpaceRecord) => MemberId | undefined
}

/**
 * Whether the replica's move counts against the limits. One whose target cannot receive does not, or it would hold up
 * the move that replaces it.
 */
export function isOnItsWay(
  { id, server, state }: ReplicaList[number],
  { sites, ageMs, mayReturn }: Pick<MoveLimitsContext, 'sites' | 'ageMs'> & { readonly mayReturn?: boolean },
): boolean {
  if (state !== 'joining' || ageMs(id) >= MOVE_MS) return false
  const target = siteOf(sites, server)
  if (target?.admits === 'repairs' && mayReturn !== true && ageMs(id) >= NEWCOMER_MOVE_MS) return false
  return target?.awayMs === 0 && !target.isFull
}

/** Counts the moves in progress. */
export function createMoveLimits(context: MoveLimitsContext): MoveLimits {
  const { spaces, leaderOf } = context
  const [sending, receiving] = [new Map<MemberId | undefined, number>(), new Map<MemberId | undefined, number>()]
  const senderOf = (space: SpaceRecord): MemberId | undefined =>
    leaderOf(space) ?? (space.copies.find(({ state }) => state === 'stays') ?? space.copies[0])?.server
  const count = (space: SpaceRecord, to: MemberId): void => {
    const from = senderOf(space)
    sending.set(from, (sending.get(from) ?? 0) + 1)
    receiving.set(to, (receiving.get(to) ?? 0) + 1)
  }
  for (const space of spaces)
    for (const replica of space.copies) if (isOnItsWay(replica, context)) count(space, replica.server)
  return {
    canSend: (space) => (sending.get(senderOf(space)) ?? 0) < MOVES_PER_SERVER,
    canReceive: (server) => (receiving.get(server) ?? 0) < MOVES_PER_SERVER,
    book(space, copies) {
      for (const { id, server } of copies) if (space.copies.every((old) => old.id !== id)) count(space, server)
    },
  }
}

/** Whether so many servers are away that only repairs continue: nothing is rebalanced, and no server removed or added. */
export const isBraking = (sites: readonly PlacementServer[]): boolean =>
  sites.filter(({ awayMs }) => awayMs > 0).length > BRAKE_FRACTION * sites.length
