/**
 * The raises that need no operator: any cluster to the floor, and a new cluster to the newest feature level, whatever the
 * order in which its servers start and restart.
 */
import { describeLevel, type Failure } from '../../../platform/base/index.ts'
import { type StepDone, type Task } from '../../../platform/tasks/index.ts'
import type { MemberState } from '../member.ts'

const RETRY_MS = 1_000

type RaiseContext = Pick<MemberState, 'world' | 'levels' | 'settings' | 'tasks' | 'metadata' | 'onEvent'>

/**
 * Wake the task on becoming leader, and on a leader when a peer connects. Every member runs it, because the leader may
 * be a server that joined, or one of the previous release.
 */
export function startAutomaticRaise({ world, levels, settings, tasks, metadata, onEvent }: RaiseContext): Task {
  let lastReport = ''
  const report = (level: number, reason: Failure): void => {
    const message = `the cluster accepts no writes until it has risen to ${describeLevel(level)}, which its leader refuses: ${reason.message}`
    if (message === lastReport) return
    lastReport = message
    world.diagnostics.log('warn', 'level-not-raised', { message })
    onEvent({ type: 'warning', message })
  }
  const step = (ended: StepDone): void => {
    if (levels.hasFloor() && !levels.isClusterNew()) return raising.end()
    if (metadata()?.status().leader === undefined) return ended()
    const level = levels.due()
    return levels.raise(level, world.clock.monotonicMs() + settings.requestTimeoutMs, (raised) => {
      if (!raised.ok && raised.error.code === 'unimplemented' && !levels.hasFloor()) report(level, raised.error)
      ended(raised)
    })
  }
  const backoff = { firstMs: RETRY_MS, longestMs: RETRY_MS }
  const raising = tasks.begin({ name: 'raise-level', everyMs: RETRY_MS, backoff, step })
  return raising
}
