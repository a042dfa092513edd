/**
 * Backup formats of available and sharded spaces. Start with `available-space.ts`.
 *
 * Guarantees: (1) a resumed restore keeps newer writes. Never: loads the server, since every command imports it.
 */
export { isAvailableBackup, loadValues, saveAvailableSpace, settingsInAvailable } from './available-space.ts'
export { putMissing } from './missing-keys.ts'
export { missingValuesOf } from './missing-values.ts'
export {
  isShardedBackup,
  createShardedRestore,
  saveShardedSpace,
  settingsInSharded,
  shardedSpacesIn,
} from './sharded-space.ts'
