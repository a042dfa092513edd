/**
 * Invariant: a server that lost its disk has forgotten its votes and acknowledgements, so it must not vote, acknowledge
 * entries or lead until it is replaced by a new member.
 */
import type { ReplicaObserver } from '../../replication/replica/index.ts'
import type { ReportViolation } from './raft-model.ts'

/** The term that a server on an empty disk campaigns for. */
const FIRST_ELECTION_TERM = 2

/** Observes an incarnation that started on an empty disk with the id of a previously active member. */
export function observeLostDisk(name: string, report: ReportViolation): ReplicaObserver {
  const wrong = (what: string): void => report('refuses', `${name} has lost its disk, and ${what}`)
  return {
    started() {},
    ready({ messages, messagesAfterPersist }, { role, term }) {
      if (role === 'leader') wrong(`leads in term ${term}`)
      for (const message of [...messages, ...messagesAfterPersist]) {
        // Two servers that both lost their disks accept each other. Their pre-votes bind neither, and reach no quorum.
        if (message.type === 'voteReply' && message.preVote && message.term === FIRST_ELECTION_TERM) continue
        if (message.type === 'voteReply' && message.granted)
          wrong(`votes for ${message.to.toString(16)} in term ${message.term}`)
        if (message.type === 'appendReply' && !message.rejected)
          wrong(`acknowledges ${message.index} in term ${message.term}`)
      }
    },
    persisted() {},
    applied() {},
  }
}
