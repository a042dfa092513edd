/** The replicas and failure margin of each space as this server sees them, including spaces with no local replica. */
import type { MemberId } from '../../platform/base/index.ts'
import { hasPartialView, isConnected } from '../member/index.ts'
import type { PlacementServer, ReplicaSet, ServerStates } from '../placement/index.ts'
import { failureMargin, type SpaceRecord } from '../../protocol/wire/index.ts'
import type { SpacesContext } from './context.ts'

/** `margin`: how many more servers the space can lose. */
export type SpaceMargin = { readonly space: string; readonly margin: number }

export type ReplicaView = ServerStates & {
  readonly spaces: readonly ReplicaSet[]
  /** Whether this server is the only member. */
  readonly isAlone: boolean
  readonly isStopping: (server: MemberId) => boolean
  /** Whether the server is being replaced, or has been removed. */
  readonly isReplaced: (server: MemberId) => boolean
}

function replicaSets({ member, home, served }: SpacesContext): readonly ReplicaSet[] {
  const { voters, votersOutgoing } = home.status().config
  const knowsLeaders = !hasPartialView(member)
  const setOf = (space: SpaceRecord): ReplicaSet => {
    const serversIn = (...states: readonly string[]): readonly MemberId[] =>
      space.copies.filter(({ state }) => states.includes(state)).map(({ server }) => server)
    const kind = space.kind === 'available' ? 'available' : 'strong'
    const isLeaderless = kind === 'strong' && knowsLeaders && served.leaderOf(space) === undefined
    return {
      name: space.name,
      kind,
      wanted: space.wanted,
      complete: serversIn('stays', 'leaving'),
      leaving: serversIn('leaving'),
      joining: serversIn('joining'),
      blocker: isLeaderless ? 'no-quorum' : undefined,
    }
  }
  const leaving = votersOutgoing.filter((voter) => !voters.includes(voter))
  // Membership changes, not the rebalancer, decide the number of voters.
  return [
    { name: 'default', kind: 'strong', wanted: 1, complete: voters, leaving, joining: [] },
    ...home.spaces().map(setOf),
  ]
}

export function spaceMargins(context: SpacesContext): readonly SpaceMargin[] {
  const isUsable = (server: MemberId): boolean => isConnected(context.member, server) && !context.served.isFull(server)
  return replicaSets(context).map(({ name, kind, complete }) => ({
    space: name,
    margin: failureMargin(kind === 'strong' ? 'quorum' : 'one', complete.length, complete.filter(isUsable).length),
  }))
}

export function replicaView(context: SpacesContext, sites: readonly PlacementServer[]): ReplicaView {
  const { member, home, served } = context
  const { members } = home.status().membership
  const withSuccessor = new Set(members.map(({ replaces }) => replaces))
  const staying = new Set(members.filter(({ id, leaves }) => !leaves && !withSuccessor.has(id)).map(({ id }) => id))
  return {
    spaces: replicaSets(context),
    eligible: sites.filter(({ isDrained }) => !isDrained).map(({ server }) => server),
    isAlone: member.directory.known.length === 0,
    isUp: (server) => isConnected(member, server),
    isFull: (server) => served.isFull(server),
    isStopping: (server) => member.gracefulShutdown.isStopping(server),
    isReplaced: (server) => !staying.has(server),
  }
}
