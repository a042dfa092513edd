/**
 * Detects local replicas that lag because the disk is full, so that reads and watches can be routed to other servers
 * instead of returning stale data.
 */
import { ok, type GroupId } from '../../platform/base/index.ts'
import { HOME_GROUP } from '../member/index.ts'
import { UNTIL_WOKEN, type StepDone } from '../../platform/tasks/index.ts'
import type { SpacesContext } from './context.ts'

/** Replication lag at which a replica counts as far behind. */
export const FAR_BEHIND_MS = 10_000
const POLL_MS = 1_000
/** Longer than the backoff between two snapshots that do not fit. */
const AFTER_REFUSAL_MS = 600_000

export interface LaggingReplicas {
  /** Whether the local replica of the space is far behind. */
  has(name: string): boolean
  /** Subscribes to the names of spaces whose local replica falls far behind. */
  listen(listener: (name: string) => void): void
  close(): void
}

export function createLaggingReplicas({ member, home, available }: SpacesContext): LaggingReplicas {
  const { world, storage, groups, self, tasks } = member
  /** When each replica started lagging. */
  const sinceMs = new Map<GroupId, number>()
  const lagging = new Set<string>()
  const listeners: ((name: string) => void)[] = []
  let pollsUntilMs = Number.NEGATIVE_INFINITY

  const lagMsOf = (group: GroupId, nowMs: number): number => {
    const replica = groups.get(group)
    if (replica === undefined)
      return available.replicaLags(group).find(({ memberId }) => memberId === self)?.behindMs ?? 0
    if (replica.lacksRoomForSnapshot()) return FAR_BEHIND_MS
    // A follower lags while entries from the leader are not yet durable.
    const { lastIndex, durableIndex, role } = replica.status()
    if (role === 'leader' || !storage.isFull() || lastIndex <= durableIndex) sinceMs.delete(group)
    else if (!sinceMs.has(group)) sinceMs.set(group, nowMs)
    return nowMs - (sinceMs.get(group) ?? nowMs)
  }

  const findLagging = (ended: StepDone): void => {
    const nowMs = world.clock.monotonicMs()
    if (!storage.isFull() && nowMs >= pollsUntilMs) {
      sinceMs.clear()
      lagging.clear()
      return ended(ok(), UNTIL_WOKEN)
    }
    for (const { name, number } of [{ name: 'default', number: HOME_GROUP }, ...home.spaces()]) {
      const isLagging = lagMsOf(number, nowMs) >= FAR_BEHIND_MS
      if (isLagging === lagging.has(name)) continue
      if (!isLagging) lagging.delete(name)
      else {
        lagging.add(name)
        world.diagnostics.log('warn', 'copy-far-behind', { space: name })
        for (const listener of listeners) listener(name)
      }
    }
    return ended()
  }
  const { wake } = tasks.begin({ name: 'find-late-copies', everyMs: POLL_MS, step: findLagging })
  const stopListening = storage.listen({
    onLogFull: wake,
    onStagingRefused() {
      pollsUntilMs = world.clock.monotonicMs() + AFTER_REFUSAL_MS
      wake()
    },
    onEnginePressure() {},
    onEngineDurable() {},
  })

  return {
    has: (name) => lagging.has(name),
    listen: (listener) => void listeners.push(listener),
    close: stopListening,
  }
}
