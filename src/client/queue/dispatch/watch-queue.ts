/** Watches a queue until a job may be free, for client-side dispatch. */
import { SkeinError } from '../../../platform/base/index.ts'
import type { ViewEvent } from '../../watches/view-types.ts'
import { SETTINGS } from '../key-layout.ts'
import { pause, type Session } from '../session.ts'
import type { FreeList } from './free-list.ts'

const MAX_JITTER_MS = 32
/** The longest that a client watches an unchanged queue before reading it again. */
const MAX_WAIT_MS = 3_600_000

/**
 * Resolves when a job may have become free, a delayed job is due, or the signal aborts. Rejects if
 * the watch fails.
 */
export async function awaitQueueChange(session: Session, list: FreeList, signal: AbortSignal): Promise<void> {
  const { world, records } = session
  const { revision, nextDueMs } = list
  const controller = new AbortController()
  const wake = (): void => controller.abort()
  const unsubscribe = world.signals.on(signal, wake)
  const leftMs = nextDueMs === undefined ? MAX_WAIT_MS : nextDueMs - world.clock.wallMs()
  const timer = world.clock.setTimer(Math.min(MAX_WAIT_MS, Math.max(0, leftMs)), wake)
  const leaveSkips = world.clock.skips?.expect(leftMs)
  const watch = records.all.watch({ startRevision: revision + 1, signal: controller.signal })
  try {
    for await (const { events } of watch) if (mayFreeJob(events)) break
    await sleepWithJitter(session, list)
  } catch (error) {
    // After a compaction or a change of cluster, return so that the caller re-reads the queue.
    const isNew = error instanceof SkeinError && ['compacted', 'wrong-cluster'].includes(error.code)
    if (!isNew && !controller.signal.aborted) throw error
  } finally {
    unsubscribe()
    timer.cancel()
    leaveSkips?.()
    watch.close()
  }
}

/**
 * Jitter against the thundering herd: every waiting client sees a new job at once. The jitter grows while this client
 * finds nothing, and shrinks when it gets a job.
 */
async function sleepWithJitter({ world, closed }: Session, list: FreeList): Promise<void> {
  if (list.jitterMs > 0) await pause(world, list.jitterMs * world.random.fraction(), closed)
  list.jitterMs = Math.min(MAX_JITTER_MS, list.jitterMs * 2 + 1)
}

/** Whether these events may free a job: a push, requeue, expired claim or settings change, but no completion. */
function mayFreeJob(events: readonly ViewEvent<Uint8Array>[]): boolean {
  const completed = new Set<string>()
  for (const { type, entry } of events)
    if (type === 'delete' && entry.key.startsWith('jobs/')) completed.add(entry.key.slice('jobs/'.length))
  return events.some(({ type, entry: { key } }) => {
    if (type === 'put') return key.startsWith('jobs/') || key.startsWith('due/') || key === SETTINGS
    return key.startsWith('claims/') && !completed.has(key.slice('claims/'.length))
  })
}
