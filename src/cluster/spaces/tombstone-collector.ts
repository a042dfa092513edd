/**
 * On the home leader, finishes the deletions whose server crashed or lost the leader before it removed the tombstone. It
 * runs the same fence and proposes the same entry, so it needs no feature level. Its task ends when it finds no
 * tombstone, so an idle cluster has no timer for it.
 */
import type { GroupId } from '../../platform/base/index.ts'
import type { StepDone, Task } from '../../platform/tasks/index.ts'
import type { SpacesContext } from './context.ts'
import { awaitFenced } from './deletion-fence.ts'
import { spaceElectionTimeoutMs } from './group-options.ts'

/** Wake the collector after each change of the catalogue or of the home group's leader. */
export function createTombstoneCollector(context: SpacesContext): Pick<Task, 'wake'> {
  const { member } = context
  const { settings, tasks } = member
  // The longest that a deletion needs for its own fence. Ours must not cut that short: it may reach fewer servers.
  const graceMs = 2 * spaceElectionTimeoutMs(settings) + 2 * settings.requestTimeoutMs
  let task: Task | undefined
  /** The deleted spaces whose tombstones are older than `graceMs` at the next step. */
  let due = new Set<GroupId>()

  const tombstonesIfLeader = (): ReadonlyMap<GroupId, string> => {
    const home = member.homeReplica()
    return home?.status().role === 'leader' ? home.tombstoneNames() : new Map()
  }

  const step = (ended: StepDone): void => {
    const tombstones = tombstonesIfLeader()
    for (const [number, name] of tombstones)
      if (due.has(number)) return awaitFenced(context, name, Number.POSITIVE_INFINITY, (fenced) => ended(fenced, 0))
    due = new Set(tombstones.keys())
    if (due.size > 0) return ended()
    task?.end()
    task = undefined
  }

  return {
    wake() {
      if (task !== undefined) return
      due = new Set(tombstonesIfLeader().keys())
      if (due.size > 0) task = tasks.begin({ name: 'collect-tombstones', everyMs: graceMs, step })
    },
  }
}
