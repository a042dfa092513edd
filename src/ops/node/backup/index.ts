/**
 * Restores spaces, converts etcd's files and accesses backup targets. Start with `restore-space.ts`.
 *
 * Guarantees: (1) an interrupted restore resumes; (2) a restore keeps what clients have written. Never: is imported
 * statically by a command, because it loads the server.
 */
export { openDirectory } from './directory-target.ts'
export { withBackup } from './etcd-source.ts'
export type { EtcdFileSummary } from './etcd-source.ts'
export { isInUse } from './restore-marker.ts'
export { withMetadataSettings } from './restore-settings.ts'
export { restoreSpace } from './restore-space.ts'
export { s3Sender } from './s3-sender.ts'
export { claimScratchPrefix } from './scratch-directory.ts'
export { catalogueIn, describeBackup } from './space-backup.ts'
export type { Catalogue, SpaceBackup } from './space-backup.ts'
