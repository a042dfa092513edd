/**
 * Elections: pre-votes (dissertation 9.6), votes, the start of a leadership, and the leader's check that a quorum still
 * answers (CheckQuorum, 6.2).
 */
import { invariant, term as makeTerm } from '../platform/base/index.ts'
import { appendData } from './commit.ts'
import { isVoter, membersOf } from './config.ts'
import { resetElectionDeadline, message, sendOnceDurable, snapshotPending, type Core, type MessageOf } from './core.ts'
import { createLeaderReads } from './read-index-queue.ts'
import { hasGrantedLease } from './leader-lease.ts'
import { hasQuorum, tally } from './quorum.ts'
import { rejectForwarded } from './read-index.ts'
import { broadcastHeartbeat, updatePeers } from './replication.ts'
import { becomeFollower } from './roles.ts'

const NO_OP = new Uint8Array(0)
/**
 * The first follower's election delay after losing the leader, as a fraction of the stagger between followers'
 * elections.
 */
const FIRST_STEP = 0.1

/**
 * Whether this server may start an election. A voter may do so even if an uncommitted configuration removes it, because
 * it may be the only one whose log is long enough to win. Its own vote does not count then (dissertation 4.2.2).
 */
export function mayCampaign({ id, log, commit }: Core): boolean {
  return isVoter(log.config, id) || (log.configIndex > commit && isVoter(log.configAt(commit), id))
}

export function campaign(core: Core, kind: 'preVote' | 'vote' | 'transfer'): void {
  invariant(core.role !== 'leader', 'leader-campaigns-not')
  resetElectionDeadline(core)
  // A server whose snapshot is not durable yet must not start an election on its contents.
  if (!mayCampaign(core) || snapshotPending(core)) return
  core.votes.clear()
  core.isSubstituteCandidate = false
  if (core.leader !== undefined) rejectForwarded(core)
  core.leader = undefined
  core.changed = true
  const preVote = kind === 'preVote'
  if (preVote) {
    core.role = 'preCandidate'
    core.votes.set(core.id, true)
  } else {
    core.role = 'candidate'
    core.term = makeTerm(core.term + 1)
    core.vote = core.id
  }
  const inTerm = preVote ? makeTerm(core.term + 1) : core.term
  const { lastIndex, lastTerm } = core.log
  // A request for a real vote is sent only after the new term and the log that it describes are durable. Otherwise a
  // candidate could crash, start an election in the same term with a shorter log, and count votes that were given to
  // the longer one.
  const request = preVote ? core.messages : core.messagesAfterPersist
  for (const peer of membersOf(core.log.config)) {
    if (peer === core.id || !isVoter(core.log.config, peer)) continue
    request.push(
      message(core, peer, { type: 'vote', preVote, transfer: kind === 'transfer', lastIndex, lastTerm }, inTerm),
    )
  }
  if (preVote) countVotes(core)
}

/** Counts the candidate's vote for itself, once it is durable. */
export function voteForSelf(core: Core): void {
  core.votes.set(core.id, true)
  countVotes(core)
}

function countVotes(core: Core): void {
  const outcome = tally(core.log.config, (id) => core.votes.get(id))
  if (outcome === 'pending') return
  if (outcome === 'lost') becomeFollower(core, core.term, undefined)
  else if (core.role === 'preCandidate') campaign(core, 'vote')
  else becomeLeader(core)
}

function becomeLeader(core: Core): void {
  invariant(core.role === 'candidate', 'leaders-were-candidates', core.role)
  core.role = 'leader'
  core.leader = core.id
  core.changed = true
  core.isLeaseVoid = false
  core.votes.clear()
  core.reads = createLeaderReads(core.options.electionTimeoutMs)
  core.quorumDeadline = core.now + core.options.electionTimeoutMs
  updatePeers(core, false)
  // A leader can commit earlier terms' entries only together with one of its own term, which this no-op provides (Raft
  // 5.4.2, section 8).
  appendData(core, [NO_OP])
  broadcastHeartbeat(core)
}

/**
 * Leader stickiness: ignore vote requests after recently hearing a leader or granting it a lease, except in a transfer.
 */
export function ignoresVote(core: Core, received: MessageOf<'vote'>): boolean {
  if (received.transfer) return false
  if (hasGrantedLease(core)) return true
  if (!core.options.checkQuorum) return false
  return core.role === 'leader' || core.now - core.leaderContactMs < core.options.electionTimeoutMs
}

export function onVote(core: Core, received: MessageOf<'vote'>): void {
  const { log } = core
  const canVote = received.preVote
    ? received.term > core.term
    : core.vote === received.from || (core.vote === undefined && core.leader === undefined)
  const upToDate =
    received.lastTerm > log.lastTerm || (received.lastTerm === log.lastTerm && received.lastIndex >= log.lastIndex)
  const granted = canVote && upToDate
  if (received.preVote) {
    // A granted pre-vote names the candidate's next term and commits this server to nothing. A refusal names this
    // server's term, which must be durable.
    const reply = message(
      core,
      received.from,
      { type: 'voteReply', preVote: true, granted },
      granted ? received.term : core.term,
    )
    const request = granted || core.durableTerm >= core.term ? core.messages : core.messagesAfterPersist
    request.push(reply)
    if (granted) yieldToBetterCandidate(core, received)
    else if (canVote) campaignAsSubstitute(core)
    return
  }
  if (granted) {
    core.vote = received.from
    resetElectionDeadline(core)
  }
  sendOnceDurable(core, received.from, { type: 'voteReply', preVote: false, granted })
}

/**
 * Campaigns after rejecting a pre-vote from a shorter log, since this server has lost the leader too. Lazy replication
 * produces such candidates, and the group would otherwise wait for a second election timeout.
 */
function campaignAsSubstitute(core: Core): void {
  if (core.role !== 'follower' || core.leader === undefined || !core.options.checkQuorum) return
  campaign(core, 'preVote')
  core.isSubstituteCandidate = true
}

/**
 * Several servers may campaign at once, for example after rejecting a lagging candidate's pre-vote. To avoid a split
 * vote, all but the one with the longest log, then the lowest id, become followers again.
 */
function yieldToBetterCandidate(core: Core, { from, lastIndex, lastTerm }: MessageOf<'vote'>): void {
  if (core.role !== 'preCandidate' || !(core.isSubstituteCandidate || core.options.breakPreVoteTies === true)) return
  const isEqual = lastIndex === core.log.lastIndex && lastTerm === core.log.lastTerm
  if (!isEqual || from < core.id) becomeFollower(core, core.term, undefined)
}

export function onVoteReply(core: Core, received: MessageOf<'voteReply'>): void {
  if (core.role !== (received.preVote ? 'preCandidate' : 'candidate')) return
  // A pre-vote granted for any term but the next one answers an earlier campaign, and is ignored.
  if (received.preVote && received.granted && received.term !== core.term + 1) return
  if (!core.votes.has(received.from)) core.votes.set(received.from, received.granted)
  countVotes(core)
}

/** Campaigns immediately for a leader transfer (dissertation 3.10). */
export function onTimeoutNow(core: Core): void {
  if (core.role !== 'leader') campaign(core, 'transfer')
}

/** Handles the `campaign` input: starts an election, unless this server has granted an unexpired leader lease. */
export function onCampaign(core: Core): void {
  if (core.role !== 'leader' && !hasGrantedLease(core)) campaign(core, core.options.preVote ? 'preVote' : 'vote')
}

/**
 * On losing the connection to the leader, schedules an early, staggered election. If the leader is alive, pre-vote
 * fails.
 */
export function onLeaderLost(core: Core, stepMs: number): void {
  const { leader, log } = core
  if (leader === undefined) return
  core.leaderContactMs = Number.NEGATIVE_INFINITY
  const rank = log.config.voters.filter((voter) => voter !== leader).indexOf(core.id)
  if (rank < 0) return
  // Even the first follower to campaign waits briefly, so that the others have noticed the leader's loss too.
  const fromMs = Math.max(core.now, core.leaseGrantedUntil)
  core.electionDeadline = Math.min(core.electionDeadline, fromMs + stepMs * (rank + FIRST_STEP))
}

/**
 * Makes a leader step down if no quorum has answered it for an election timeout. Its clients can then find another
 * leader.
 */
export function checkQuorum(core: Core): void {
  core.quorumDeadline = core.now + core.options.electionTimeoutMs
  const { progress } = core
  if (!hasQuorum(core.log.config, (id) => id === core.id || progress.get(id)?.recentActive === true)) {
    becomeFollower(core, core.term, undefined)
    return
  }
  for (const peer of progress.values()) peer.recentActive = false
}

/**
 * A group with a single voter needs no election timeout after a restart, because there is nobody to wait for. But if
 * the removal of the other voters is not known to be committed, one of them may still lead (dissertation 4.2.2) and
 * have a lease.
 */
export function campaignIfSoleVoter(core: Core): void {
  const { voters, votersOutgoing } = core.log.config
  if (core.log.configIndex > core.commit) return
  if (voters.length === 1 && votersOutgoing.length === 0 && voters[0] === core.id) core.electionDeadline = core.now
}
