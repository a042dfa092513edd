/**
 * Keeps backups readable by older versions. The first releases restore every store record, even newer kinds that they
 * do not maintain and that would be stale after an upgrade, but they drop replica metadata. So backups disguise newer
 * kinds as replica metadata (`later`), and this version restores their real keys.
 *
 * The queue index is omitted: a queue's first use rebuilds it. Of secondary indexes, a backup has only the definitions.
 */
import { concatBytes, EMPTY, type SpaceId } from '../../../platform/base/index.ts'
import {
  kindInterval,
  replicaPrefix,
  type Interval,
  recordKindOf,
  unbuiltIndexRecord,
} from '../../../storage/mvcc/index.ts'
import type { BackupPair } from '../../../protocol/wire/index.ts'
import { recordKey } from '../metadata-records.ts'

/** Length of the space prefix that precedes the kind byte in every record key. */
export const SPACE_BYTES = 3

export type BackupSection = Interval & { readonly isLater: boolean }

/** The engine key ranges that a backup contains, in the order in which they must be written. */
export function backupSections(space: SpaceId, isLiveOnly: boolean = false): readonly BackupSection[] {
  if (isLiveOnly) return [{ ...kindInterval(space, 'version', 'version'), isLater: false }]
  return [
    { ...kindInterval(space, 'meta', 'replica'), isLater: false },
    { ...kindInterval(space, 'time', 'index'), isLater: true },
    { ...kindInterval(space, 'revision', 'leases'), isLater: false },
  ]
}

export function laterKey(space: SpaceId, key: Uint8Array): Uint8Array {
  return recordKey(space, 'later', key.subarray(SPACE_BYTES))
}

export function laterPair(space: SpaceId, { key, value }: BackupPair): BackupPair {
  return { key: laterKey(space, key), value: recordKindOf(key) === 'index' ? unbuiltIndexRecord(value) : value }
}

/**
 * Recovers the real key of a record that a backup disguised for older versions (`laterKey`). Undefined for other
 * records.
 */
export function laterRecord(space: SpaceId, { key, value }: BackupPair): BackupPair | undefined {
  const start = recordKey(space, 'later', EMPTY)
  if (key.length <= start.length || start.some((byte, at) => key[at] !== byte)) return undefined
  return { key: concatBytes([replicaPrefix(space).subarray(0, SPACE_BYTES), key.subarray(start.length)]), value }
}
