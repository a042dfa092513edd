/**
 * backup: saves whole clusters with their files to a place that stores bytes under names, and brings them back.
 * Begin with `save.ts`, and with `target.ts`, which is all that a place must do.
 *
 * Promises: (1) a moment that is listed is whole, also if commands are interrupted or run at the same time; (2) only
 * what is new is sent, and an interrupted backup goes on where it stopped; (3) a damaged byte is found before it
 * becomes that of a file; (4) whoever reads a backup learns no secret by which servers or programs are let in.
 * Never: touches a disk or a network by itself, so that it runs in the simulator.
 * Source: restic's design, for content that is named by its digest, and for locks.
 */
export type { BackupContext } from './context.ts'
export { isDamage } from './context.ts'
export { listMoments, readMoment, readMoments } from './moment.ts'
export type { Moment, SavedFiles } from './moment.ts'
export { checkTarget } from './check.ts'
export { forget } from './forget.ts'
export { requireTarget } from './owner.ts'
export { takesAccessKeys } from './own-keys.ts'
export type { RestoreReport, RestoreWish } from './restore.ts'
export { restoreFiles, storedName } from './restore.ts'
export type { Backed, SaveReport } from './save.ts'
export { saveCluster } from './save.ts'
export type { SpaceSource } from './spaces.ts'
export { readSpace } from './spaces.ts'
export type { Processes, Stored, Target } from './target.ts'
export type { Limit, Place } from './limits.ts'
export { withLimits } from './limits.ts'
export type { S3Answer } from './s3-errors.ts'
export type { S3Bucket } from './s3-place.ts'
export { openBucket } from './s3-place.ts'
