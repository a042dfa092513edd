/**
 * Restores spaces, objects or a whole cluster into running servers. Start with `plan.ts`, the pure planner, and then
 * `space.ts`, which carries out its plans. Each `preview…` function returns the plan of its `restore…` function.
 *
 * Guarantees: (1) a restore that its plan refuses has written nothing; (2) an interrupted restore resumes; (3) a restore
 * keeps what clients have written. Never: does I/O except through `World`, a client and `SavedSpaces`, so that it runs
 * in the simulator.
 */
export { isComplete, previewObjects, restoreBucket } from './objects.ts'
export type { ObjectsPlan, ObjectsSource, RestoredObjects } from './objects.ts'
export { awaitedSpaces, previewMissing, restoreMissing, type Filling } from './fill-missing.ts'
export { abandonRestore, readAwaitedParts } from './missing-parts.ts'
export { withQueuesPaused } from './paused-backup.ts'
export { backlogOf, type QueueBacklog } from './queue-census.ts'
export {
  countBacklog,
  pauseAllQueues,
  resumeRestoredQueues,
  strongSpaceNames,
  type SpaceBacklog,
} from './queue-pause.ts'
export { backlogField, printBacklog, type QueueReporting } from './queue-report.ts'
export { clockRevision, MIN_SKIPPED_REVISIONS, revisionsToSkip } from './revision-skip.ts'
export { spacesInSnapshot } from './saved-spaces.ts'
export type { EtcdFileSummary, SavedSpaces, UseFile, WithScratchFile } from './saved-spaces.ts'
export { describeBackup } from './space-backup.ts'
export type { OnProgress } from './space-backup.ts'
export { previewAllSpaces, previewOneSpace, restoreAllSpaces, restoreOneSpace } from './spaces.ts'
export type { PlannedSpace, Restore, RestorePlan } from './spaces.ts'
export { inspectCluster, previewWholeCluster, restoreWholeCluster } from './whole-cluster.ts'
