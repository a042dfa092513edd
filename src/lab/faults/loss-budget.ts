/**
 * The data-loss budget: only a minority of voters may lose disk contents, in every configuration in use and both halves
 * of a joint one. Committed entries then survive, provided that the damaged members do not vote.
 *
 * A member counts as lost until it is removed or replaced. A damaged learner counts as a voter, since it may be
 * promoted.
 */
import type { MemberId } from '../../platform/base/index.ts'
import type { Config } from '../../raft/index.ts'

export interface LossBudget {
  /**
   * Reserves permission for this member to lose its data. Returns false if too many voters would then have lost data.
   */
  take(member: MemberId): boolean
  /** Returns the member's reservation to the data-loss budget, if it lost no data after all. */
  giveBack(member: MemberId): void
}

/** `configs` returns the Raft configurations in use. `isAway`: the member is too distant to take part in a quorum. */
export function createLossBudget(
  configs: () => Iterable<Config>,
  isAway: (member: MemberId) => boolean = () => false,
  isFounded: () => boolean = () => true,
): LossBudget {
  const lost = new Set<MemberId>()
  return {
    take(member) {
      if (!isFounded() || lost.has(member) || isAway(member)) return false
      const isLost = (id: MemberId): boolean => id === member || lost.has(id) || isAway(id)
      for (const { voters, votersOutgoing, learners } of configs()) {
        // A damaged learner may be promoted before the leader knows of its loss.
        const joining = learners.filter(isLost)
        for (const half of [voters, votersOutgoing]) {
          const voting = half.length === 0 ? [] : [...half, ...joining]
          if (voting.includes(member) && voting.filter(isLost).length > (half.length - 1) / 2) return false
        }
      }
      lost.add(member)
      return true
    },
    giveBack: (member) => void lost.delete(member),
  }
}

/** A budget that allows any data loss, for runs that deliberately exceed the cluster's fault tolerance. */
export const NO_BUDGET: LossBudget = { take: () => true, giveBack() {} }
