/**
 * The watchdog of `skein follow finish`: re-enables the etcd's writes if the cluster has not opened within 30 s or
 * `finish` exits. It is a separate process because `finish` may be killed at any time.
 */
import type { FollowPhase } from '../../protocol/wire/index.ts'
import type { Sides } from './phases.ts'
import { MAX_WRITE_BLOCK_MS, unblockWrites } from './phases.ts'

/** Returns the final phase. Unless it is `open`, the etcd accepts writes again. `gone` resolves when `finish` exits. */
export async function runWatchdog(sides: Sides, gone: Promise<void>): Promise<FollowPhase> {
  await Promise.race([gone, sides.pause(MAX_WRITE_BLOCK_MS)])
  const { phase, disarmed } = await unblockWrites(sides)
  if (phase === 'open') return phase
  await gone
  // A stalled `finish` may have raised its alarm after the first disarm, so disarm it again.
  return disarmed === 0n ? phase : (await unblockWrites(sides, disarmed)).phase
}
