/**
 * Watches over `skein follow finish` while it has stopped the etcd's writes. If the cluster is not open after half a
 * minute, or `finish` has ended, the etcd gets its writes back. The guard is a process of its own, because `finish` may
 * be killed at any moment.
 */
import type { FollowPhase } from '../../protocol/wire/index.ts'
import type { Sides } from './steps.ts'
import { giveBack, MOST_STOPPED_MS } from './steps.ts'

/** Returns what the cluster is at the end: `open`, or the etcd takes writes. `gone` resolves when `finish` has ended. */
export async function guard(sides: Sides, gone: Promise<void>): Promise<FollowPhase> {
  await Promise.race([gone, sides.pause(MOST_STOPPED_MS)])
  const { phase, disarmed } = await giveBack(sides)
  if (phase === 'open') return phase
  await gone
  // If `finish` stood still for long, it may have raised its alarm only now.
  return disarmed === 0n ? phase : (await giveBack(sides, disarmed)).phase
}
