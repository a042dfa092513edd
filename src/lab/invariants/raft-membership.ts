/**
 * Membership change invariants (Raft dissertation, chapter 4): a leader appends a configuration only after committing
 * the previous one and an entry of its own term. The new one differs by at most one voter, enters joint consensus, or
 * leaves it for the new half.
 */
import { decodeConfigEntry, type Config } from '../../raft/index.ts'
import type { ObservedReady, ReportViolation } from './raft-model.ts'

export function checkMembership({ server, entries, now }: ObservedReady, report: ReportViolation): void {
  if (now.role !== 'leader') return
  let before = server.config
  let beforeIndex = server.configIndex
  for (const { entry } of entries) {
    if (entry.type !== 'config' || entry.term !== now.term) continue
    const decoded = decodeConfigEntry(entry.data)
    if (!decoded.ok)
      return report('raft membership', `${server.name} appends an invalid configuration at ${entry.index}`)
    const { config } = decoded.value
    const who = `${server.name} appends a configuration at ${entry.index} of term ${now.term}`
    if (beforeIndex > now.commit) report('raft membership', `${who}, and the one at ${beforeIndex} is not committed`)
    const committed = server.log.get(now.commit)
    if (committed !== undefined && committed.term !== now.term)
      report('raft membership', `${who}, and has committed nothing in that term`)
    if (!isStep(before, config)) report('raft membership', `${who} that does not follow from the one before`)
    before = config
    beforeIndex = entry.index
  }
}

function isStep(from: Config, to: Config): boolean {
  if (to.votersOutgoing.length > 0) return from.votersOutgoing.length === 0 && isSame(to.votersOutgoing, from.voters)
  if (from.votersOutgoing.length > 0) return isSame(to.voters, from.voters)
  const added = to.voters.filter((id) => !from.voters.includes(id))
  const removed = from.voters.filter((id) => !to.voters.includes(id))
  return added.length + removed.length <= 1
}

function isSame(one: readonly bigint[], other: readonly bigint[]): boolean {
  return one.length === other.length && one.every((id) => other.includes(id))
}
