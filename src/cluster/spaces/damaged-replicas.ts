/**
 * Local replicas of strong spaces that cannot be opened, because the WAL or the engine has lost part of them. Their
 * server runs, so the leader would count them for ever. The server therefore marks them as leaving, and the rebalancer
 * builds others. Their files are deleted as after any move: once their group has removed them, which needs a quorum.
 */
import { ok, type GroupId } from '../../platform/base/index.ts'
import { UNTIL_WOKEN, type StepDone, type Task } from '../../platform/tasks/index.ts'
import { encodeSpaceChange } from '../../protocol/wire/index.ts'
import { spaceNumbered } from '../../replication/replica/index.ts'
import { markLeaving } from '../placement/index.ts'
import type { SpacesContext } from './context.ts'
import type { AssignedReplica } from './group-options.ts'

export interface DamagedReplicas {
  has(space: GroupId): boolean
  add(replica: AssignedReplica, why: string): void
  delete(space: GroupId): void
}

export function createDamagedReplicas({ member, home, served }: SpacesContext): DamagedReplicas {
  const { world, tasks } = member
  const { electionTimeoutMs } = member.settings
  const damaged = new Map<GroupId, AssignedReplica['copy']>()
  let task: Task | undefined

  const step = (ended: StepDone): void => {
    for (const [number, id] of damaged) {
      const space = spaceNumbered(home.spaces(), number)
      const own = space?.copies.find((replica) => replica.id === id && replica.state !== 'leaving')
      // Without a leader nothing can be rebuilt, and the operator may still bring the files back.
      if (space === undefined || own === undefined || served.leaderOf(space) === undefined) continue
      const { version, wanted } = space
      const copies = markLeaving(space.copies, own, 'away')
      const bytes = encodeSpaceChange({ type: 'place', number, version, wanted, copies })
      const deadlineMs = world.clock.monotonicMs() + 2 * electionTimeoutMs
      return home.propose({ kind: 'space', bytes, session: undefined, deadlineMs }, (result) => ended(result, 0))
    }
    return damaged.size === 0 ? ended(ok(), UNTIL_WOKEN) : ended()
  }

  return {
    has: (space) => damaged.has(space),
    add({ space, copy }, why) {
      damaged.set(space.number, copy)
      const message = `this server's replica of space ${space.name} is lost, and is rebuilt once the space has a leader: ${why}`
      world.diagnostics.log('error', 'copy-lost', { space: space.name, message })
      member.onEvent({ type: 'warning', message })
      const backoff = { firstMs: electionTimeoutMs, longestMs: electionTimeoutMs }
      task ??= tasks.begin({ name: 'give-up-damaged-replicas', everyMs: electionTimeoutMs, backoff, step })
      task.wake()
    },
    delete: (space) => void damaged.delete(space),
  }
}
