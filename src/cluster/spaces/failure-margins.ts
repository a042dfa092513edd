/** The replicas and failure margin of each space as this server sees them, including spaces with no local replica. */
import type { MemberId } from '../../platform/base/index.ts'
import { hasPartialView, isConnected } from '../member/index.ts'
import type { PlacementServer, ReplicaSet, ServerStates } from '../placement/index.ts'
import { failureMargin, type SpaceRecord, type SpaceReplica } from '../../protocol/wire/index.ts'
import type { SpacesContext } from './context.ts'
import { newcomersOf } from './vote-request.ts'

/** `margin`: how many more servers the space can lose. */
export type SpaceMargin = { readonly space: string; readonly margin: number }

export type ReplicaView = ServerStates & {
  readonly spaces: readonly ReplicaSet[]
  /** Whether this server is the only member. */
  readonly isAlone: boolean
  readonly isNewcomer: (server: MemberId) => boolean
  /** Whether this is a data server or standby, and the home group is about to get the voters for a failure margin. */
  readonly awaitsVoters: boolean
  /** The names of the eligible servers that are down. */
  readonly downNames: () => readonly string[]
  readonly isStopping: (server: MemberId) => boolean
  /** Whether the server is being replaced, or has been removed. */
  readonly isReplaced: (server: MemberId) => boolean
}

/** Each newcomer vouches for its own learners when it requests its vote, so those of the others pass for caught up. */
function replicaSets(context: SpacesContext, hasCaughtUp?: (replica: MemberId) => boolean): readonly ReplicaSet[] {
  const { member, home, served } = context
  const newcomers = Array.from(newcomersOf(context)).filter((server) => isConnected(member, server))
  const awaitsVote = ({ id, server, state }: SpaceReplica): boolean =>
    state === 'joining' && newcomers.includes(server) && (server !== member.self || hasCaughtUp?.(id) === true)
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
      awaitingVote: kind === 'strong' ? space.copies.filter(awaitsVote).map(({ server }) => server) : [],
      blocker: isLeaderless ? 'no-quorum' : undefined,
    }
  }
  const leaving = votersOutgoing.filter((voter) => !voters.includes(voter))
  // Membership changes, not the rebalancer, decide the number of voters.
  return [
    { name: 'default', kind: 'strong', wanted: 1, complete: voters, leaving, joining: [], awaitingVote: newcomers },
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

export function replicaView(
  context: SpacesContext,
  sites: readonly PlacementServer[],
  hasCaughtUp: (replica: MemberId) => boolean,
): ReplicaView {
  const { member, home, served } = context
  const { members } = home.status().membership
  const withSuccessor = new Set(members.map(({ replaces }) => replaces))
  const staying = new Set(members.filter(({ id, leaves }) => !leaves && !withSuccessor.has(id)).map(({ id }) => id))
  const eligible = sites
    .filter(({ isDrained, admits }) => !isDrained && admits !== 'nothing')
    .map(({ server }) => server)
  const newcomers = newcomersOf(context)
  return {
    spaces: replicaSets(context, hasCaughtUp),
    eligible,
    isNewcomer: (server) => newcomers.has(server),
    awaitsVoters:
      lacksThirdVoter(context) || sites.some(({ server, admits }) => server === member.self && admits === 'nothing'),
    downNames: () => eligible.filter((id) => !isConnected(member, id)).map((id) => member.directory.nameOf(id)),
    isAlone: member.directory.known.length === 0,
    isUp: (server) => isConnected(member, server),
    isFull: (server) => served.isFull(server),
    isStopping: (server) => member.gracefulShutdown.isStopping(server),
    isReplaced: (server) => !staying.has(server),
  }
}

/** After one of three voters is removed, the leader needs a moment to give a data server its vote. */
function lacksThirdVoter({ member, home }: SpacesContext): boolean {
  const { config, membership } = home.status()
  const wanted = membership.wantedVoters ?? member.settings.voters
  const isCandidate = member.directory.own?.kind !== undefined && !home.drained().has(member.self)
  return isCandidate && config.voters.length === 2 && wanted > 2
}

/** A member whose successor is only announced keeps its vote and replicas, unless its disk was declared lost. */
export function isSelfReplaced({ member: { self, directory }, home }: SpacesContext): boolean {
  if (directory.own?.leaves === true || directory.own?.role === 'leaving') return true
  return home.drained().has(self) && home.status().membership.members.some(({ replaces }) => replaces === self)
}
