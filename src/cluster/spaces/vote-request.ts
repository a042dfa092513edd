/**
 * A newcomer's side of getting its votes last (`replica/members/newcomers.ts`). Its replicas of strong spaces stay learners
 * until it votes in the home group, and it requests that vote once nothing is left to copy.
 */
import { ok, type MemberId } from '../../platform/base/index.ts'
import { UNTIL_WOKEN, type StepDone } from '../../platform/tasks/index.ts'
import { encodeMemberChange } from '../../protocol/wire/index.ts'
import { newcomersIn, spacesOn } from '../../replication/replica/index.ts'
import type { SpacesContext } from './context.ts'

const CHECKS_PER_ELECTION_TIMEOUT = 4

export const newcomersOf = ({ home }: Pick<SpacesContext, 'home'>): ReadonlySet<MemberId> =>
  newcomersIn(home.status().membership)

export type VoteRequest = {
  /** Call after each membership change. */
  readonly wake: () => void
  /** Whether a local learner has applied all that its group had committed at some time. */
  readonly hasCaughtUp: (replica: MemberId) => boolean
  /** Sets the check that nothing is left to copy. It includes blobs, which this module does not know. */
  readonly setCondition: (hasCopied: () => boolean) => void
}

export function startVoteRequest({ member, home }: SpacesContext): VoteRequest {
  const { world, self, settings, tasks, groups, directory } = member
  const learners = new Map<MemberId, 'reading' | 'caught-up'>()
  let hasCopied = (): boolean => true
  const deadlineMs = (): number => world.clock.monotonicMs() + settings.requestTimeoutMs

  const checkLearners = (): void => {
    for (const { number, copies } of spacesOn(home.spaces(), self)) {
      const id = copies.find(({ server, state }) => server === self && state === 'joining')?.id
      const replica = groups.get(number)
      if (id === undefined || learners.has(id) || replica?.status().config.learners.includes(id) !== true) continue
      learners.set(id, 'reading')
      replica.linearizable(deadlineMs(), (read) => void (read.ok ? learners.set(id, 'caught-up') : learners.delete(id)))
    }
  }

  const step = (ended: StepDone): void => {
    if (!newcomersIn(home.status().membership).has(self)) {
      learners.clear()
      return ended(ok(), UNTIL_WOKEN)
    }
    // The rebalancer places no replica here before this server has published itself.
    if (directory.own?.instance === undefined) return ended()
    checkLearners()
    return home.linearizable(deadlineMs(), (barrier) => {
      if (!barrier.ok || !hasCopied()) return ended()
      const bytes = encodeMemberChange({ type: 'promote', id: self })
      // The leader refuses while other newcomers copy, which is no failure of this task.
      return home.propose({ kind: 'member', bytes, session: undefined, deadlineMs: deadlineMs() }, () => ended())
    })
  }

  const everyMs = settings.electionTimeoutMs / CHECKS_PER_ELECTION_TIMEOUT
  const task = member.identity.current.joined ? tasks.begin({ name: 'request-vote', everyMs, step }) : undefined
  return {
    wake: () => task?.wake(),
    hasCaughtUp: (replica) => learners.get(replica) === 'caught-up',
    setCondition: (condition) => void (hasCopied = condition),
  }
}
