/**
 * Blocks the etcd's writes with an alarm during the cutover. A watchdog re-enables them if the cluster does not open,
 * even if this process dies.
 */
import { failure, SkeinError } from '../../platform/base/index.ts'
import type { FollowState } from '../../protocol/wire/index.ts'
import { follow } from './follower.ts'
import type { Sides } from './phases.ts'
import { blockWrites, drawAlarm, unblockWrites } from './phases.ts'

/** A handle to the watchdog process (`watchdog.ts`). */
export type Watchdog = {
  /** Why the watchdog no longer protects the cutover. Undefined while it is alive and within its deadline. */
  whyOver(): string | undefined
  /** Signals the watchdog that `finish` is done, and waits for it to exit. */
  end(): Promise<void>
}

/** Calls `act`, which must open the cluster, while the etcd's writes are blocked. If it throws, they are re-enabled. */
export async function withWritesBlocked<T>(
  sides: Sides,
  startGuard: () => Promise<Watchdog>,
  known: FollowState,
  act: (sides: Sides, known: FollowState) => Promise<T>,
): Promise<T> {
  const guard = await startGuard()
  const alarm = drawAlarm(sides)
  const watched = { ...sides, whyOver: () => guard.whyOver() }
  try {
    // Catch up on the changes made while the watchdog started.
    await follow(watched, ({ revision, etcd }) => revision >= etcd)
    return await act(watched, await blockWrites(watched, known, alarm))
  } catch (error) {
    // The watchdog would re-enable writes too, but it may have been killed.
    const { phase } = await unblockWrites(sides, alarm)
    if (phase === 'open') throw error
    const cause = error instanceof SkeinError ? error : failure('internal', String(error))
    const { code, message, retryable, hint } = cause
    const after = 'The etcd takes writes again, and the cluster follows it as before.'
    throw new SkeinError({ code, message, retryable, hint: `${hint} ${after}` })
  } finally {
    await guard.end()
  }
}
