/**
 * Log invariants: logs that share an entry's index and term are identical up to it (Log Matching); a leader never
 * truncates its log (Leader Append-Only); no server truncates a committed entry, or one that it appends again.
 */
import type { RaftModel, ObservedReady, ReportViolation } from './raft-model.ts'

export function checkLogs(
  facts: RaftModel,
  { server, ready, entries, now }: ObservedReady,
  report: ReportViolation,
): void {
  if (entries.length === 0) return
  const first = (entries[0] as ObservedReady['entries'][number]).entry
  if (first.index <= server.last && ready.snapshot === undefined) {
    const isLeader = server.role === 'leader' && now.role === 'leader' && server.term === now.term
    if (isLeader)
      report('raft append-only', `${server.name} leads, and truncates its log at ${first.index} of ${server.last}`)
    if (first.index <= server.commit)
      report(
        'raft append-only',
        `${server.name} truncates its log at ${first.index}, and ${server.commit} is committed`,
      )
    if (server.log.get(first.index)?.term === first.term)
      report(
        'raft append-only',
        `${server.name} truncates its log of ${server.last} at ${first.index} for the same entry`,
      )
  }
  let before = server.log.get(first.index - 1)?.term
  for (const { entry, known } of entries) {
    let others = facts.entries.get(entry.index)
    if (others === undefined) facts.entries.set(entry.index, (others = []))
    const at = others.findIndex(({ term }) => term === entry.term)
    const other = others[at]
    if (other !== undefined) {
      const isSame = other.digest === known.digest
      const isAfterSame = other.before === undefined || before === undefined || other.before === before
      if (!isSame || !isAfterSame)
        report(
          'raft log-matching',
          `${server.name} differs from another replica in entry ${entry.index}/${entry.term} or its predecessor`,
        )
    }
    if (other === undefined) others.push({ term: known.term, digest: known.digest, before })
    else if (other.before === undefined) others[at] = { term: known.term, digest: known.digest, before }
    before = entry.term
  }
}
