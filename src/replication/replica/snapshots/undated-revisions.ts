/**
 * A backup's last revisions may have no timestamp yet. The restored space would give them the time of the restore, and
 * an undo of "since the restore" would revert them. So a restore dates them with the last time that their space logged.
 */
import { EMPTY, equalBytes, readU53, type SpaceId } from '../../../platform/base/index.ts'
import type { BackupPair } from '../../../protocol/wire/index.ts'
import { timeNoteIn, timeNoteRecord, type TimeNote } from '../../../storage/mvcc/index.ts'
import { recordKey } from '../metadata-records.ts'
import { laterKey, laterRecord } from './backup-compat.ts'

const TIME_BYTES = 8

/** Returns a filter for the records of a backup at `revision`, in order, that inserts the missing timestamp. */
export function withLastTimestamp(space: SpaceId, revision: number): (pair: BackupPair) => readonly BackupPair[] {
  const loggedKey = recordKey(space, 'time', EMPTY)
  let loggedMs = 0
  /** The previous record, if it was a timestamp. */
  let previous: TimeNote | undefined
  return (pair) => {
    if (equalBytes(pair.key, loggedKey) && pair.value.length === TIME_BYTES) loggedMs = readU53(pair.value, 0)
    const later = laterRecord(space, pair)
    const newest = previous
    previous = later && timeNoteIn(later)
    if (previous !== undefined || newest === undefined || newest.revision >= revision) return [pair]
    const { key, value } = timeNoteRecord(space, {
      revision,
      isFirst: false,
      timeMs: Math.max(loggedMs, newest.timeMs),
    })
    return [{ key: laterKey(space, key), value }, pair]
  }
}
