/**
 * Election invariants: a server votes once per term, and only for a candidate whose log is at least as up to date; a
 * leader has the votes of a quorum.
 */
import type { HardState, RaftMessage } from '../../raft/index.ts'
import type { RaftModel, ObservedReady, ServerModel, ReportViolation } from './raft-model.ts'
import { inTerm, isQuorum } from './raft-model.ts'

export function checkElections(facts: RaftModel, { server, ready, now }: ObservedReady, report: ReportViolation): void {
  for (const message of ready.messages) checkVote(facts, server, message, report)
  for (const message of ready.messagesAfterPersist) checkVote(facts, server, message, report)
  for (const message of ready.messages) noteVote(facts, message)
  const { change } = ready
  if (change?.role !== 'leader' || now.role !== 'leader') return
  const { term } = change
  const other = facts.leaders.get(term)
  if (other === server.id) return
  if (other !== undefined) report('one-leader', `${server.name} and ${other.toString(16)} both lead in term ${term}`)
  facts.leaders.set(term, server.id)
  const isVote = (id: bigint): boolean => id === server.id || facts.votesSent.has(`${inTerm(term, id)}/${server.id}`)
  if (!isQuorum(now.config, isVote))
    report('raft votes', `${server.name} leads in term ${term} without the votes of a quorum`)
}

/** Records a vote request's last log index and term, and checks a granted vote. */
function checkVote(facts: RaftModel, server: ServerModel, message: RaftMessage, report: ReportViolation): void {
  if (message.type === 'vote' && !message.preVote) {
    facts.claims.set(inTerm(message.term, server.id), { index: message.lastIndex, term: message.lastTerm })
  }
  if (message.type !== 'voteReply' || message.preVote || !message.granted) return
  const { term, to } = message
  const before = facts.votes.get(inTerm(term, server.id))
  if (before !== undefined && before !== to)
    report('raft votes', `${server.name} votes in term ${term} for ${to.toString(16)}, after ${before.toString(16)}`)
  facts.votes.set(inTerm(term, server.id), to)
  const claim = facts.claims.get(inTerm(term, to))
  if (claim === undefined) return
  // `server` holds the voter's log as of before this Ready. The log can only have grown since, so this check has no
  // false positives.
  const last = server.log.get(server.last)?.term ?? 0
  if (claim.term < last || (claim.term === last && claim.index < server.last))
    report(
      'raft votes',
      `${server.name}, whose log ends at ${server.last} of term ${last}, votes in term ${term} for one that ends at ${claim.index} of ${claim.term}`,
    )
}

/** Records a granted vote as it is sent. */
export function noteVote(facts: RaftModel, message: RaftMessage): void {
  if (message.type !== 'voteReply' || message.preVote || !message.granted) return
  facts.votesSent.add(`${inTerm(message.term, message.from)}/${message.to}`)
}

/**
 * Forgets votes that a crash lost before they were persisted: they were never sent, so the server may vote again. The
 * persisted vote and votes of earlier terms still count.
 */
export function forgetLostVotes(facts: RaftModel, { id, writing }: ServerModel, onDisk: HardState): void {
  for (const { messagesAfterPersist: promises } of writing) {
    for (const message of promises) {
      if (message.type !== 'voteReply' || message.preVote || !message.granted || message.term < onDisk.term) continue
      if (message.term > onDisk.term || message.to !== onDisk.vote) facts.votes.delete(inTerm(message.term, id))
    }
  }
}

/**
 * Checks Leader Completeness: a leader's log has every entry committed in earlier terms. One that learns of its
 * election late may lack a later leader's commits. Call after adding the Ready's entries to the modelled log.
 */
export function checkLeaderCompleteness(
  facts: RaftModel,
  { server, ready, now }: ObservedReady,
  report: ReportViolation,
): void {
  if (ready.change?.role !== 'leader' || now.role !== 'leader') return
  for (let index = server.base + 1; index <= facts.highestCommitted; index++) {
    const committed = facts.committed.get(index)
    if (committed === undefined || committed.inTerm >= now.term) continue
    if (server.log.get(index)?.term === committed.term) continue
    report(
      'raft leader-complete',
      `${server.name} leads in term ${now.term} without entry ${index} of ${committed.term}`,
    )
    return
  }
}
