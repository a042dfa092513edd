/**
 * Backs up whole clusters, including objects, to a directory or S3 bucket, and restores them. Start with `save.ts`, and
 * `target.ts` for the storage interface.
 *
 * Guarantees: (1) a listed snapshot is complete, even if commands are interrupted or concurrent; (2) backups are
 * incremental and resumable; (3) corruption is detected before it reaches a restored object; (4) a backup holds no
 * secret that authenticates servers or clients; (5) an encrypted backup is authenticated, and reveals sizes and times but
 * no content. Never: does disk or network I/O itself, so that it runs in the
 * simulator. Source: restic's design, for content addressing and locks.
 */
export type { BackupContext } from './context.ts'
export { isDamage, sleep } from './context.ts'
export { listSnapshots, readManifest, readManifests } from './manifest.ts'
export type { Manifest, SavedObjects } from './manifest.ts'
export type { ChosenSnapshot } from './choose-snapshot.ts'
export { chooseSnapshot } from './choose-snapshot.ts'
export { restoreSize, sizeCommands } from './cluster-size.ts'
export { checkTarget } from './check.ts'
export type { Cipher } from './encrypted-target.ts'
export { requireKey, withEncryption } from './encrypted-target.ts'
export type { ReadRecords } from './merge-changes.ts'
export type { SavedValues } from './merge-values.ts'
export { findMerge, mergeValues, planMerge } from './merge-values.ts'
export type { PruneReport } from './prune.ts'
export { prune } from './prune.ts'
export { hasMarkerAfter, PARTLY_RESTORED } from './restore-marker.ts'
export { describeStale, isUnavailable, TORN } from './save-spaces.ts'
export { tearIn } from './formats/index.ts'
export type { Instant } from './instant.ts'
export { describeNoInstant, openInstant } from './instant.ts'
export type { SourceOptions } from './sources.ts'
export { clusterSource, listSpaces, NO_QUORUM_HINT, ownerOf, sourcesOf, spaceNamesOf, stateOf } from './sources.ts'
export { rescueSource, rescueSpaces, strandsObjects } from './rescue.ts'
export { withSurvivors, type Survivors } from './survivors.ts'
export { findUnapplied, type Unapplied } from './unapplied.ts'
export { adoptTarget, requireTarget } from './target-owner.ts'
export { mayRestoreAccessKeys } from './access-keys.ts'
export type { ObjectCounts } from './restore-preview.ts'
export { bucketsToRestore, countObjects, findPublished, metadataBytesOf } from './restore-preview.ts'
export type { RestoreReport, RestoreOptions } from './restore.ts'
export { restoreObjects, storedName } from './restore.ts'
export type { BackupSource, SaveReport } from './save.ts'
export { saveCluster } from './save.ts'
export type { SpaceSource } from './spaces.ts'
export { verifiedChunks, readSpace } from './spaces.ts'
export type { Processes, Stored, Target } from './target.ts'
export type { Deadline, Backend } from './deadlines.ts'
export { withDeadlines } from './deadlines.ts'
export type { S3Response } from './s3-errors.ts'
export type { S3Bucket } from './s3-backend.ts'
export { openBucket } from './s3-backend.ts'
export { isInvalidKey } from './s3-errors.ts'
