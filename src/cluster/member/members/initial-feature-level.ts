/**
 * Raises a new cluster to the newest feature level, whatever the order in which its servers start and restart. An
 * upgraded cluster instead waits for the operator, because raising the level rules out a downgrade.
 */
import { LEVELS, NEWEST_FEATURE } from '../../../platform/base/index.ts'
import { type StepDone, type Task } from '../../../platform/tasks/index.ts'
import type { MemberState } from '../member.ts'

const RETRY_MS = 1_000

/**
 * Starts the task that raises a new cluster's level once every member has started. Wake it on becoming leader. Every
 * founder runs it, because the leader may be a server that joined.
 */
export function startInitialRaise({ world, levels, settings, tasks, metadata }: RaiseContext): Task {
  const step = (ended: StepDone): void => {
    const home = metadata()
    if (home === undefined) return ended()
    if (!levels.isClusterNew()) return raising.end()
    const isDue = home.status().role === 'leader' || levels.common >= LEVELS[NEWEST_FEATURE]
    if (!isDue) return ended()
    return levels.need(NEWEST_FEATURE, world.clock.monotonicMs() + settings.requestTimeoutMs, ended)
  }
  const backoff = { firstMs: RETRY_MS, longestMs: RETRY_MS }
  const raising = tasks.begin({ name: 'raise-level', everyMs: RETRY_MS, backoff, step })
  return raising
}

type RaiseContext = Pick<MemberState, 'world' | 'levels' | 'settings' | 'tasks' | 'metadata'>
