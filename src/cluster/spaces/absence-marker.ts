/**
 * On the home leader of a cluster with sparse links, marks absent servers and full disks in the catalogue, in at most one
 * entry for each election timeout. Marks freeze without a home majority, so they are hints: failover ignores them.
 */
import { ok, type MemberId } from '../../platform/base/index.ts'
import { UNTIL_WOKEN, type StepDone, type Task } from '../../platform/tasks/index.ts'
import { encodeSpaceChange, type MarkChange, type ServerMark } from '../../protocol/wire/index.ts'
import type { SpacesContext } from './context.ts'
import { createPeerDowntime } from './peer-downtime.ts'

/** Election timeouts that a data server gets to find another home server before it is marked. */
const GRACE_TIMEOUTS = 3

/** Starts the task. Wake it after each membership change. */
export function markAbsences({ member, home, served, reports }: SpacesContext): Task {
  const { world, settings, directory, tasks, eventHistory } = member
  const { electionTimeoutMs } = settings
  const nowMs = (): number => world.clock.monotonicMs()
  const downtime = createPeerDowntime(
    nowMs,
    (id) => reports.reachOf(id) === 'home',
    electionTimeoutMs,
    directory.perMember,
  )
  let writtenMs = Number.NEGATIVE_INFINITY

  const markOf = (server: MemberId): ServerMark | undefined => {
    if (!directory.isSparse() || directory.roleOf(server) === undefined) return undefined
    const reach = reports.reachOf(server)
    if (reach === 'home') return served.isFull(server) ? 'full' : undefined
    if (downtime.awayMs(server) < GRACE_TIMEOUTS * electionTimeoutMs) return home.marks().get(server)
    return reach === 'partners' ? 'isolated' : 'away'
  }
  const record = ({ server, mark }: MarkChange, before: ServerMark | undefined): void => {
    if (directory.roleOf(server) !== 'data' || (mark === 'away') === (before === 'away')) return
    const name = directory.nameOf(server)
    const sinceMs = nowMs() - downtime.awayMs(server)
    eventHistory.record(mark === 'away' ? { type: 'away', server: name, sinceMs } : { type: 'back', server: name })
  }

  const step = (ended: StepDone): void => {
    const before = home.marks()
    if (!directory.isSparse() && before.size === 0) return ended(ok(), UNTIL_WOKEN)
    if (member.homeReplica() === undefined) return ended(ok(), UNTIL_WOKEN)
    const { role, membership } = home.status()
    const ids = membership.members.map(({ id }) => id)
    downtime.poll(ids)
    if (role !== 'leader' || nowMs() - writtenMs < electionTimeoutMs) return ended()
    const marks = Array.from(new Set([...ids, ...before.keys()]), (server) => ({
      server,
      mark: markOf(server),
    })).filter(({ server, mark }) => mark !== before.get(server))
    if (marks.length === 0) return ended()
    writtenMs = nowMs()
    const bytes = encodeSpaceChange({ type: 'mark', marks })
    return home.propose(
      { kind: 'space', bytes, session: undefined, deadlineMs: nowMs() + 2 * electionTimeoutMs },
      (result) => {
        if (result.ok) for (const change of marks) record(change, before.get(change.server))
        ended(result)
      },
    )
  }
  const backoff = { firstMs: electionTimeoutMs, longestMs: electionTimeoutMs }
  return tasks.begin({ name: 'mark-absences', everyMs: electionTimeoutMs, backoff, step })
}
