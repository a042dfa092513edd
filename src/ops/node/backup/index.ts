/**
 * Saves and restores spaces, converts etcd's files and accesses backup targets. Start with `restore-spaces.ts`.
 *
 * Guarantees: (1) an interrupted restore resumes; (2) a restore keeps what clients have written. Never: is imported
 * statically by a command, because it loads the server.
 */
export { createCipher } from './cipher.ts'
export type { FileCipher } from './cipher.ts'
export type { StorageOptions } from './directory-target.ts'
export { openDirectory } from './directory-target.ts'
export type { EtcdFileSummary } from './etcd-source.ts'
export { keysOfDirectory } from './encrypted-files.ts'
export type { FileKey } from './encrypted-files.ts'
export { parseKeyFile } from './key-file.ts'
export { restoreDataDirectory, restoreLocalCluster } from './new-cluster.ts'
export { catalogueReader, restoreAllObjects, restoreSavedSpace, tryRestoreSpace } from './restore-spaces.ts'
export type { RestoredObjects, SpacesRestore } from './restore-spaces.ts'
export { s3Sender } from './s3-sender.ts'
export { rejectExisting, saveDirectory, saveFile, verifyFile } from './save-file.ts'
export type { VerifiedFile } from './save-file.ts'
export { spacesInFiles, spacesInSnapshot } from './saved-spaces.ts'
export type { SavedSpaces } from './saved-spaces.ts'
export { describeBackup } from './space-backup.ts'
export type { OnProgress } from './space-backup.ts'
export { inspectCluster, restoreWholeCluster } from './whole-cluster.ts'
