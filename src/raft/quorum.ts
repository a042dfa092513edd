/** Computes majorities. In a joint configuration, a decision needs the majorities of both sets of voters. */
import type { MemberId } from '../platform/base/index.ts'
import type { Config } from './types.ts'

export type Outcome = 'won' | 'lost' | 'pending'

/** Counts the votes of one set of voters. `vote` returns undefined for a voter that has not answered. */
function tallyVoters(voters: readonly MemberId[], vote: (id: MemberId) => boolean | undefined): Outcome {
  if (voters.length === 0) return 'won'
  let yes = 0
  let no = 0
  for (const id of voters) {
    const response = vote(id)
    if (response === true) yes++
    else if (response === false) no++
  }
  const majority = Math.floor(voters.length / 2) + 1
  if (yes >= majority) return 'won'
  return voters.length - no < majority ? 'lost' : 'pending'
}

export function tally(config: Config, vote: (id: MemberId) => boolean | undefined): Outcome {
  const incoming = tallyVoters(config.voters, vote)
  const outgoing = tallyVoters(config.votersOutgoing, vote)
  if (incoming === 'lost' || outgoing === 'lost') return 'lost'
  return incoming === 'won' && outgoing === 'won' ? 'won' : 'pending'
}

export function hasQuorum(config: Config, has: (id: MemberId) => boolean): boolean {
  return tally(config, has) === 'won'
}

/**
 * The largest value, such as a match index, that a majority of `voters` has reached. Infinity if there are no voters.
 */
function reachedByMajority(voters: readonly MemberId[], value: (id: MemberId) => number): number {
  if (voters.length === 0) return Number.POSITIVE_INFINITY
  // Insertion sort, descending: `Array.sort` takes many times as long for so few voters, and this runs for each
  // acknowledgement.
  const values: number[] = []
  for (const id of voters) {
    const reached = value(id)
    let at = values.length
    for (; at > 0 && (values[at - 1] as number) < reached; at--) values[at] = values[at - 1] as number
    values[at] = reached
  }
  return values[Math.floor(voters.length / 2)] as number
}

/** The highest value reached by a majority of both voter sets. Used for the commit index and the leader lease. */
export function reachedByQuorum(config: Config, value: (id: MemberId) => number): number {
  return Math.min(reachedByMajority(config.voters, value), reachedByMajority(config.votersOutgoing, value))
}
