/** Chooses the servers that vote in the home group, so that it keeps its size and spans the failure domains. */
import type { MemberId } from '../../platform/base/index.ts'
import { failureMargin } from '../../protocol/wire/index.ts'
import { compareIds, failureDomainOverlap, type PlacementServer } from './server-selection.ts'

export type HomeGroupContext = {
  /** The voters that the operator is not already replacing. */
  readonly voters: readonly PlacementServer[]
  /** The number of voters, and of joining members that will add a vote. */
  readonly voting: number
  /** The started data servers, and the standbys: non-voting home servers that may get a vote. */
  readonly candidates: readonly (PlacementServer & { readonly isStandby: boolean })[]
  readonly leader: MemberId
  readonly wantedVoters: number
  readonly replaceAfterMs: number
  /** Under a scaling policy. Votes then move to the lowest slots, which are removed last. */
  readonly slotOf?: ((server: MemberId) => number) | undefined
}

export type HomeGroupStep =
  /** Hands the leadership to a voter, so that the leader's vote can move. */
  | { readonly type: 'transfer'; readonly id: MemberId }
  /** Gives a data server a replica of the home group, which makes it a standby. */
  | { readonly type: 'enlist'; readonly id: MemberId }
  /** Gives a standby a vote: an additional one, or that of `replaces`. */
  | { readonly type: 'seat'; readonly id: MemberId; readonly replaces: MemberId | undefined; readonly voters: number }

/** The voter that is spared best: one that is away, or else one that shares its failure domains. Never the leader. */
export function spareVoter(voters: readonly PlacementServer[], leader: MemberId): MemberId | undefined {
  const overlapOf = (voter: PlacementServer): number =>
    failureDomainOverlap(
      voter,
      voters.filter((other) => other !== voter),
    )
  return voters
    .filter(({ server }) => server !== leader)
    .sort(
      (a, b) =>
        b.awayMs - a.awayMs ||
        Number(b.isDrained) - Number(a.isDrained) ||
        overlapOf(b) - overlapOf(a) ||
        compareIds(a.server, b.server),
    )[0]?.server
}

/**
 * The next change of the home group: if it lacks a voter, has one that has been away for too long, or could be spread
 * over more failure domains. A vote only ever moves, so the number of voters never falls by itself.
 */
export function planHomeGroup(context: HomeGroupContext): HomeGroupStep | undefined {
  const { voters, voting, wantedVoters, replaceAfterMs } = context
  const lost = voters.find(({ awayMs }) => awayMs > 0 && awayMs >= replaceAfterMs)
  // Beside an absent voter, a fourth vote adds no failure margin, and the quorum would depend on the new server.
  const spareServers = context.candidates.filter(isAvailable).length
  const absent = voters.filter(({ awayMs }) => awayMs > 0).length
  const atBest = Math.min(wantedVoters, voting + spareServers)
  const mayAdd = voting < wantedVoters && (absent === 0 || failureMargin('quorum', atBest, atBest - absent) > 0)
  const move = lost !== undefined || mayAdd ? bestMove(context, lost) : spreadingMove(context)
  if (move === undefined) return undefined
  const { from, to } = move
  if (!to.isStandby) return { type: 'enlist', id: to.server }
  if (from?.server === context.leader) {
    const { slotOf = () => 0 } = context
    const [lowest] = voters.filter((voter) => voter !== from).sort((a, b) => slotOf(a.server) - slotOf(b.server))
    return lowest && { type: 'transfer', id: lowest.server }
  }
  return { type: 'seat', id: to.server, replaces: from?.server, voters: wantedVoters }
}

const isAvailable = ({ awayMs, isDrained, isFull, admits }: PlacementServer): boolean =>
  awayMs === 0 && !isDrained && !isFull && admits === undefined

type VoteMove = {
  readonly from: PlacementServer | undefined
  readonly to: HomeGroupContext['candidates'][number]
  /** By how much the voters' overlap of failure domains falls. */
  readonly gain: number
  /** By how many slots the vote moves down. */
  readonly drop: number
}

function bestMove(
  { voters, candidates, slotOf = () => 0 }: HomeGroupContext,
  from: PlacementServer | undefined,
): VoteMove | undefined {
  const staying = voters.filter((voter) => voter !== from)
  const before = from === undefined ? 0 : failureDomainOverlap(from, staying)
  return candidates
    .filter(isAvailable)
    .map((to) => ({
      from,
      to,
      gain: before - failureDomainOverlap(to, staying),
      drop: (from === undefined ? 0 : slotOf(from.server)) - slotOf(to.server),
    }))
    .sort(byPreference)[0]
}

/**
 * Each such move lowers the overlap or else a slot, so they end. The leader keeps its vote, which spares an election,
 * unless its slot would keep the cluster from shrinking.
 */
function spreadingMove(context: HomeGroupContext): VoteMove | undefined {
  const { voters, voting, leader, candidates } = context
  if (voters.length !== voting || voters.some(({ awayMs }) => awayMs > 0)) return undefined
  return voters
    .flatMap((from) => {
      // A server without a label overlaps with none, but may be anywhere.
      const isLabelled = ({ zone, machine }: PlacementServer): boolean =>
        (zone !== '' || from.zone === '') && (machine !== '' || from.machine === '')
      return bestMove({ ...context, candidates: candidates.filter(isLabelled) }, from) ?? []
    })
    .filter(({ from, gain, drop }) => (gain > 0 && from?.server !== leader) || (gain >= 0 && drop > 0))
    .sort(byPreference)[0]
}

const byPreference = (a: VoteMove, b: VoteMove): number =>
  b.gain - a.gain ||
  b.drop - a.drop ||
  Number(b.to.isStandby) - Number(a.to.isStandby) ||
  compareIds(a.to.server, b.to.server)
