/**
 * Durability invariants: a vote or append acknowledgement is sent only after it is persisted, and a restarted server
 * recovers its persisted state, plus possibly writes that were in flight.
 */
import type { RaftMessage, RaftStart } from '../../raft/index.ts'
import type { OnDisk, ServerModel, ReportViolation } from './raft-model.ts'

/**
 * Checks that a vote or append acknowledgement is persisted before it is sent. `durable` is the sender's last durable
 * log index.
 */
export function checkPersistedBeforeSend(
  server: ServerModel,
  message: RaftMessage,
  durable: number,
  report: ReportViolation,
): void {
  const { disk, name } = server
  if (message.type === 'voteReply' && message.granted && !message.preVote) {
    // If the server has persisted a later term, it cannot vote in the message's term again.
    if (disk.term > message.term || (disk.term === message.term && disk.vote === message.to)) return
    report('raft durability', `${name} sends a vote in term ${message.term} that is not on its disk`)
  } else if (message.type === 'appendReply' && !message.rejected) {
    if (message.index > durable)
      report('raft durability', `${name} acknowledges ${message.index}, and only ${durable} is durable there`)
    if (disk.term < message.term)
      report('raft durability', `${name} acknowledges in term ${message.term}, and its disk says ${disk.term}`)
  }
}

/** Checks the Raft state that a server recovers on restart. */
export function checkRecovered(server: ServerModel, start: RaftStart, report: ReportViolation): void {
  const { hardState, lastIndex, snapshot, termRuns } = start
  const lastTerm = termRuns.at(-1)?.term ?? snapshot.term
  const steps = [server.disk, ...server.writing.flatMap((writing) => writing.steps)]
  const isHad = (step: OnDisk): boolean => {
    if (step.last !== lastIndex) return false
    // The engine's applied position may have raised the term above the one in the WAL.
    if (step.snapshot === true) return step.term <= hardState.term
    return step.lastTerm === lastTerm && step.term === hardState.term && step.vote === hardState.vote
  }
  if (steps.some(isHad)) return
  const show = ({ last, lastTerm: of, term, vote }: Omit<OnDisk, 'snapshot'>): string =>
    `${last} of ${of}, term ${term}, vote ${vote?.toString(16) ?? 'none'}`
  const found = show({ last: lastIndex, lastTerm, term: hardState.term, vote: hardState.vote })
  report('raft durability', `${server.name} starts with ${found}; its disk had ${steps.map(show).join(' or ')}`)
}
