/**
 * Blocks the source etcd's writes with an alarm during the cutover to Skein. A watchdog process re-enables them if the
 * cutover does not complete, even if this process dies.
 */
import { failure, SkeinError } from '../../platform/base/index.ts'
import type { FollowState } from '../../protocol/wire/index.ts'
import { follow } from './follower.ts'
import { blockWrites, randomAlarmId, unblockWrites, type MigrationClusters } from './phases.ts'

/** A handle to the watchdog process (`watchdog.ts`). */
export type Watchdog = {
  /** Why the cutover must be aborted: the watchdog has exited or its deadline has passed. Otherwise undefined. */
  abortReason(): string | undefined
  /** Tells the watchdog that the cutover attempt is over, and waits for it to exit. */
  end(): Promise<void>
}

/**
 * Runs `act`, which must complete the cutover to Skein, while etcd's writes are blocked. If it throws, they are
 * re-enabled.
 */
export async function withWritesBlocked<T>(
  clusters: MigrationClusters,
  startGuard: () => Promise<Watchdog>,
  state: FollowState,
  action: (clusters: MigrationClusters, state: FollowState) => Promise<T>,
): Promise<T> {
  const guard = await startGuard()
  const alarm = randomAlarmId(clusters)
  const watched = { ...clusters, abortReason: () => guard.abortReason() }
  try {
    // Before blocking etcd's writes, replicate the changes that it accepted while the watchdog was starting.
    await follow(watched, ({ revision, etcd }) => revision >= etcd)
    return await action(watched, await blockWrites(watched, state, alarm))
  } catch (error) {
    // Re-enable etcd's writes here after a failed cutover: the watchdog would do it too, but it may have been killed.
    const { phase } = await unblockWrites(clusters, alarm)
    if (phase === 'open') throw error
    const cause = error instanceof SkeinError ? error : failure('internal', String(error))
    const { code, message, retryable, hint } = cause
    const after = 'The etcd accepts writes again, and the cluster follows it as before.'
    throw new SkeinError({ code, message, retryable, hint: `${hint} ${after}` })
  } finally {
    await guard.end()
  }
}
