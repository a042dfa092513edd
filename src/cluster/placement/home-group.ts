/** Chooses the servers that vote in the home group, so that it regains its size after a removal or a lasting failure. */
import type { MemberId } from '../../platform/base/index.ts'
import type { PlacementServer } from './server-selection.ts'
import { compareIds, failureDomainOverlap } from './server-selection.ts'

export type HomeGroupContext = {
  /** The voters that the operator is not already replacing. */
  readonly voters: readonly PlacementServer[]
  /** The number of voters, and of joining members that will add a vote. */
  readonly voting: number
  /** The started data servers, and the standbys: non-voting home servers that may get a vote. */
  readonly candidates: readonly (PlacementServer & { readonly isStandby: boolean })[]
  readonly wantedVoters: number
  readonly replaceAfterMs: number
}

export type HomeGroupStep =
  /** Gives a data server a replica of the home group, which makes it a standby. */
  | { readonly type: 'enlist'; readonly id: MemberId }
  /** Gives a standby a vote: an additional one, or that of `replaces`. */
  | { readonly type: 'seat'; readonly id: MemberId; readonly replaces: MemberId | undefined; readonly voters: number }

/**
 * The next change of the home group, if it lacks a voter or has one that has been away for too long. A vote only ever
 * moves, so the number of voters never falls by itself.
 */
export function planHomeGroup(context: HomeGroupContext): HomeGroupStep | undefined {
  const { voters, voting, candidates, wantedVoters, replaceAfterMs } = context
  const lost = voters.find(({ awayMs }) => awayMs > 0 && awayMs >= replaceAfterMs)
  if (lost === undefined && voting >= wantedVoters) return undefined
  const staying = voters.filter((voter) => voter !== lost)
  const [best] = candidates
    .filter(({ awayMs, isDrained, isFull }) => awayMs === 0 && !isDrained && !isFull)
    .sort(
      (a, b) =>
        failureDomainOverlap(a, staying) - failureDomainOverlap(b, staying) ||
        Number(b.isStandby) - Number(a.isStandby) ||
        compareIds(a.server, b.server),
    )
  if (best === undefined) return undefined
  if (!best.isStandby) return { type: 'enlist', id: best.server }
  return { type: 'seat', id: best.server, replaces: lost?.server, voters: wantedVoters }
}
