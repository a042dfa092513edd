/**
 * Opens backup targets on Node.js, for commands and servers: directories, S3 buckets, and their encryption. Start with
 * `open-target.ts`.
 *
 * Guarantees: (1) those of `Target`; (2) an idle target does not keep its process alive. Never: handles signals, or
 * puts a secret in an error.
 */
export { ARCHIVE_TARGET_SETTINGS, openArchiveTarget } from './archive-target.ts'
export { createCipher, HEADER_BYTES, keyIdIn, type FileCipher } from './cipher.ts'
export type { StorageOptions } from './directory-target.ts'
export { parseKeyFile } from './key-file.ts'
export { processesAt } from './local-processes.ts'
export { openTarget, prepareTarget } from './open-target.ts'
export { s3SettingsOf } from './s3-settings.ts'
export type { SettingNames, TargetSettings } from './settings.ts'
