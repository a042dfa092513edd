/**
 * The watchdog of `skein follow finish`: re-enables etcd's writes if the cutover to Skein has not completed within 30
 * s, or `finish` exits. It is a separate process because `finish` may be killed at any time.
 */
import type { FollowPhase } from '../../protocol/wire/index.ts'
import { MAX_WRITE_BLOCK_MS, unblockWrites, type MigrationClusters } from './phases.ts'

/**
 * Returns the migration's final phase. Unless it is `open` (cutover done), etcd accepts writes again. `gone` resolves
 * when `skein follow finish` exits.
 */
export async function runWatchdog(clusters: MigrationClusters, parentExited: Promise<void>): Promise<FollowPhase> {
  await Promise.race([parentExited, clusters.pause(MAX_WRITE_BLOCK_MS)])
  const { phase, disarmed } = await unblockWrites(clusters)
  if (phase === 'open') return phase
  await parentExited
  // A stalled `skein follow finish` may have raised etcd's alarm after it was disarmed above, so disarm it once more.
  return disarmed === 0n ? phase : (await unblockWrites(clusters, disarmed)).phase
}
