/**
 * Live migration from etcd: replicates its keys, and blocks its writes for the cutover. Start with `follower.ts`.
 *
 * Guarantees: (1) an interrupted follower resumes. Never: does I/O except through `Sides`.
 */
export { withWritesBlocked } from './block-writes.ts'
export type { Watchdog } from './block-writes.ts'
export { startFollowing, follow, leaseTimes } from './follower.ts'
export type { Progress } from './follower.ts'
export { MAX_WRITE_BLOCK_MS, retry, transition, unblockWrites } from './phases.ts'
export type { MigrationClusters } from './phases.ts'
export { runWatchdog } from './watchdog.ts'
