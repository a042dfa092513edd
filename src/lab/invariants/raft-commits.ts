/**
 * Commit invariants: all servers apply the same entry at an index (State Machine Safety); commit and applied indexes
 * never decrease; a leader commits only entries of its own term that are durable on a quorum, in both halves of a joint
 * configuration (Raft 5.4.2, dissertation 4.3).
 */
import type { Config } from '../../raft/index.ts'
import { isQuorum, type RaftModel, type ObservedReady, type ReportViolation } from './raft-model.ts'

export function checkCommits({ server, ready, now }: ObservedReady, report: ReportViolation): void {
  const { name } = server
  if (now.commit < server.commit)
    report('raft commit-back', `${name} had committed up to ${server.commit}, and now up to ${now.commit}`)
  if (ready.snapshot !== undefined && ready.snapshot.index < server.commit)
    report(
      'raft commit-back',
      `${name} takes a snapshot at ${ready.snapshot.index}, and had committed ${server.commit}`,
    )
  if (ready.committed === undefined) return
  const { from, to } = ready.committed
  if (from !== server.handed + 1) report('raft commit-back', `${name} applies ${from} after ${server.handed}`)
  if (to > server.durableLast)
    report('raft durability', `${name} applies ${to}, and only ${server.durableLast} is durable there`)
}

/** Checks State Machine Safety. Call after adding the Ready's entries to the modelled log. */
export function checkStateMachineSafety(
  facts: RaftModel,
  { server, ready, now }: ObservedReady,
  report: ReportViolation,
): void {
  if (ready.committed === undefined) return
  const { from, to } = ready.committed
  for (let index = from as number; index <= to; index++) {
    const mine = server.log.get(index)
    if (mine === undefined) continue
    const theirs = facts.committed.get(index)
    if (theirs === undefined) {
      facts.committed.set(index, { term: mine.term, digest: mine.digest, inTerm: now.term })
      continue
    }
    if (now.term < theirs.inTerm) theirs.inTerm = now.term
    const isKnown = mine.digest !== undefined && theirs.digest !== undefined
    if (theirs.term !== mine.term || (isKnown && theirs.digest !== mine.digest))
      report('raft state-machine', `${server.name} applies another entry at ${index} than another replica`)
  }
  facts.highestCommitted = Math.max(facts.highestCommitted, to)
}

/**
 * Checks Raft's commit rule. The quorum may be that of the configuration before or after this Ready, as either may have
 * been in force. A leader leaves a joint configuration as soon as it commits, so later entries may need only the new
 * half; the joint entry itself needs both.
 */
export function checkCommitRule(
  facts: RaftModel,
  { server, now }: ObservedReady,
  before: Config,
  report: ReportViolation,
): void {
  const isLeading = server.role === 'leader' && now.role === 'leader' && server.term === now.term
  if (!isLeading || now.commit <= server.commit) return
  const mine = server.log.get(now.commit)
  if (mine === undefined) return
  if (mine.term !== now.term)
    report(
      'raft commit-rule',
      `${server.name} commits ${now.commit} of term ${mine.term} by counting in term ${now.term}`,
    )
  const isDurable = (config: Config, index: number): boolean =>
    isQuorum(config, (id) => {
      const other = facts.servers.get(id)
      if (other === undefined || index > other.durableLast) return false
      return index <= other.base || other.log.get(index)?.term === server.log.get(index)?.term
    })
  const hasChanged = server.configIndex !== now.configIndex
  const isCounted = isDurable(now.config, now.commit) || (hasChanged && isDurable(before, now.commit))
  const joint = hasChanged && before.votersOutgoing.length > 0 ? server.configIndex : 0
  if (!isCounted)
    report(
      'raft commit-rule',
      `${server.name} commits ${now.commit} in term ${now.term} before it is durable on a quorum`,
    )
  else if (joint > server.commit && joint <= now.commit && !isDurable(before, joint))
    report(
      'raft commit-rule',
      `${server.name} commits the joint configuration at ${joint} with only one of its two quorums`,
    )
}
