/**
 * Backup formats of available and sharded spaces. Start with `available-space.ts`.
 *
 * Guarantees: (1) a resumed restore keeps newer writes. Never: loads the server, since every command imports it.
 */
export {
  isAvailableBackup,
  isValuesRecord,
  restorePermissions,
  restoreSavedPermissions,
  saveAvailableSpace,
  settingsInAvailable,
  usersInAvailable,
  wasProtected,
} from './available-space.ts'
export { RESTORE_MARKER_KEY as MARKER_KEY } from '../../../protocol/wire/index.ts'
export { followTenantDeletions, withTombstoneForMark } from './deleted-tenants.ts'
export { putMissing } from './missing-keys.ts'
export {
  encodeShardedSpace,
  gapIn,
  type ShardedSpaceInfo,
  isShardedBackup,
  isShardedKey,
  restoreShardedPairs,
  type SavedShards,
  shardsIn,
  saveShardedSpace,
  settingsInSharded,
  usersInSharded,
  shardedSpacesIn,
  shardedCapture,
  tearIn,
} from './sharded-space.ts'
export { encodeIndexes, restoreIndex } from './sharded-indexes.ts'
