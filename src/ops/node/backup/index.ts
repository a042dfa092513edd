/**
 * The I/O of backup and restore: files, data directories and etcd's files. Start with `save-file.ts`.
 *
 * Guarantees: (1) a backup file appears only once it is complete and verified. Never: is imported statically by a
 * command, because it loads the server.
 */
export { blameOriginal, withDirectoryCopies, type DirectoryCopy } from './directory-copies.ts'
export { openTemporarySorter } from './disk-sorter.ts'
export { keysOfDirectory } from './encrypted-files.ts'
export type { FileKey } from './encrypted-files.ts'
export { checkDataDirectory, checkLocalCluster, restoreDataDirectory, restoreLocalCluster } from './new-cluster.ts'
export { rejectExisting, saveFile, verifyFile } from './save-file.ts'
export type { VerifiedFile } from './save-file.ts'
export { claimScratchPrefix } from './scratch-directory.ts'
export { spacesInFiles, withScratchFile } from './saved-spaces.ts'
