/**
 * Keeps backups readable for older versions. The first released ones restore every record of the store that they find,
 * although they neither use nor update those of later versions, which would then be wrong after an upgrade. But they
 * drop the replica's own records. So in a backup, later records have keys of such a kind, and this version gives them
 * back their own keys.
 *
 * The index of queues is left out, because the first use of a queue makes it anew.
 */
import type { SpaceId } from '../../../platform/base/index.ts'
import { concatBytes, EMPTY } from '../../../platform/base/index.ts'
import type { Interval } from '../../../storage/mvcc/index.ts'
import { kindInterval, replicaPrefix } from '../../../storage/mvcc/index.ts'
import type { BackupPair } from '../../../protocol/wire/index.ts'
import { recordKey } from '../records.ts'

/** The bytes before the kind, with which all records of a space begin. */
export const SPACE_BYTES = 3

export type BackupSection = Interval & { readonly isLater: boolean }

/** The records that a backup has, in the order in which it must have them. */
export function backupSections(space: SpaceId): readonly BackupSection[] {
  return [
    { ...kindInterval(space, 'meta', 'replica'), isLater: false },
    { ...kindInterval(space, 'time', 'holder'), isLater: true },
    { ...kindInterval(space, 'revision', 'leases'), isLater: false },
  ]
}

export function laterKey(space: SpaceId, key: Uint8Array): Uint8Array {
  return recordKey(space, 'later', key.subarray(SPACE_BYTES))
}

/** Returns the record with its own key. Undefined if it is not one of those that `laterKey` has renamed. */
export function laterRecord(space: SpaceId, { key, value }: BackupPair): BackupPair | undefined {
  const start = recordKey(space, 'later', EMPTY)
  if (key.length <= start.length || start.some((byte, at) => key[at] !== byte)) return undefined
  return { key: concatBytes([replicaPrefix(space).subarray(0, SPACE_BYTES), key.subarray(start.length)]), value }
}
