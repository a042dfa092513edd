/**
 * Backup files on the local disk. Every command loads this module, so it stays small. Start with `backup-file.ts`.
 *
 * Guarantees: (1) a summary is returned only for a verified file. Never: loads the server before a file is read.
 */
export { requireFile, SUFFIX, summaryOf, withDisk } from './backup-file.ts'
export { allSpaceFilesIn, fileOfSpace, readManifest, spaceFilesIn } from './space-files.ts'
export type { SpaceFile } from './space-files.ts'
