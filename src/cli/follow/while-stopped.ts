/**
 * Stops the etcd's writes by an alarm while everything is compared. A guard gives them back if the cluster does not
 * open, also if this process ends on its way.
 */
import { failure, SkeinError } from '../../platform/base/index.ts'
import type { FollowState } from '../../protocol/wire/index.ts'
import { follow } from './follower.ts'
import type { Sides } from './steps.ts'
import { drawAlarm, giveBack, stopWrites } from './steps.ts'

/** The guard, in a process of its own (guard.ts). */
export type Guard = {
  /** Says why nobody watches any more. Undefined while the guard is there, and has time left. */
  whyOver(): string | undefined
  /** Tells the guard that `finish` has ended, and waits until it has done its part. */
  end(): Promise<void>
}

/**
 * Calls `act` while the etcd takes no writes, with what is known of the cluster then. It has to open the cluster. If it
 * throws, the etcd has its writes again.
 */
export async function whileStopped<T>(
  sides: Sides,
  startGuard: () => Promise<Guard>,
  known: FollowState,
  act: (sides: Sides, known: FollowState) => Promise<T>,
): Promise<T> {
  const guard = await startGuard()
  const alarm = drawAlarm(sides)
  const watched = { ...sides, whyOver: () => guard.whyOver() }
  try {
    // The guard has taken some time to start.
    await follow(watched, ({ revision, etcd }) => revision >= etcd)
    return await act(watched, await stopWrites(watched, known, alarm))
  } catch (error) {
    // The guard does the same, but it may have been killed.
    const { phase } = await giveBack(sides, alarm)
    if (phase === 'open') throw error
    const cause = error instanceof SkeinError ? error : failure('internal', String(error))
    const { code, message, retryable, hint } = cause
    const after = 'The etcd takes writes again, and the cluster follows it as before.'
    throw new SkeinError({ code, message, retryable, hint: `${hint} ${after}` })
  } finally {
    await guard.end()
  }
}
