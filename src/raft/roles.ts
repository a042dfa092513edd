/** Transitions to the follower role: stepping down, dropping leader state, and hearing from a leader. */
import { invariant, type MemberId, type Term } from '../platform/base/index.ts'
import { resetElectionDeadline, type Core } from './core.ts'
import { reachedByQuorum } from './quorum.ts'
import { rejectReads, rejectForwarded } from './read-index.ts'

/**
 * Becomes a follower in `term`, which must not be older than the present one. A newer term clears the vote. A leader
 * that steps down never leads again in the same term.
 */
export function becomeFollower(core: Core, term: Term, leader: MemberId | undefined): void {
  const wasLeader = core.role === 'leader'
  const drained = wasLeader ? (core.reads?.drain() ?? []) : []
  if (wasLeader) leaveLeadership(core)
  if (core.role !== 'follower' || core.leader !== leader || term > core.term) core.changed = true
  // The election timeout starts again only after a leader's message, a granted vote or the loss of another role (Raft
  // 5.2). Otherwise a candidate that cannot win could keep others from starting an election.
  if (core.role !== 'follower' || leader !== undefined) resetElectionDeadline(core)
  if (core.leader !== leader) rejectForwarded(core)
  if (term > core.term) {
    core.term = term
    core.vote = undefined
  }
  core.role = 'follower'
  core.leader = leader
  core.votes.clear()
  rejectReads(core, drained)
}

function leaveLeadership(core: Core): void {
  const lastSeenMs = (id: MemberId): number =>
    id === core.id ? core.now : (core.progress.get(id)?.heardMs ?? -Infinity)
  core.ledUntilMs = Math.min(core.now, reachedByQuorum(core.log.config, lastSeenMs))
  core.reads = undefined
  core.readsDeadline = Number.POSITIVE_INFINITY
  core.heldUntilMs = Number.POSITIVE_INFINITY
  core.progress.clear()
  core.transfer = undefined
  core.uncommitted = []
  core.uncommittedBytes = 0
  core.entriesWanted = []
}

/** Records contact from the current term's leader (append, heartbeat or snapshot), and resets the election timer. */
export function onLeaderContact(core: Core, from: MemberId): void {
  invariant(core.role !== 'leader', 'one-leader-per-term', () => `term ${core.term}: ${core.id} and ${from}`)
  core.leaderContactMs = core.now
  if (core.role !== 'follower' || core.leader !== from) becomeFollower(core, core.term, from)
  else resetElectionDeadline(core)
}
