/** Recognises the backup of a partly restored space, by the marker that a restore keeps in it until it completes. */
import { equalBytes, utf8 } from '../../platform/base/index.ts'
import { AVAILABLE_WATCH_RESPONSE, VALUE_TYPE, type BackupHeader, type BackupPair } from '../../protocol/wire/index.ts'
import { liveRecordOf } from '../../storage/mvcc/index.ts'
import { isAvailableBackup, isShardedBackup, isShardedKey, isValuesRecord, MARKER_KEY } from './formats/index.ts'

const MARKER = utf8(MARKER_KEY)

export const PARTLY_RESTORED: string = `its restore is unfinished, as ${MARKER_KEY} shows`

/** Whether a backup has the marker after these records, given whether it had it before them. */
export function hasMarkerAfter(header: BackupHeader, pairs: readonly BackupPair[], hadMarker: boolean): boolean {
  // The backup of an available space repeats a value that changes meanwhile, and the last record counts.
  if (isAvailableBackup(header)) return pairs.filter(isValuesRecord).flatMap(markerStatesIn).at(-1) ?? hadMarker
  return hadMarker || pairs.some(isShardedBackup(header) ? isShardedMarker : isStrongMarker)
}

function markerStatesIn({ value }: BackupPair): readonly boolean[] {
  const decoded = AVAILABLE_WATCH_RESPONSE.decode(value)
  return (decoded.ok ? decoded.value.changes : [])
    .filter(({ type, map, name }) => type === VALUE_TYPE.register && map.length === 0 && equalBytes(name, MARKER))
    .map(({ removed }) => !removed)
}

const isShardedMarker = (pair: BackupPair): boolean => isShardedKey(pair) && equalBytes(pair.key.subarray(1), MARKER)

function isStrongMarker({ key, value }: BackupPair): boolean {
  const record = liveRecordOf(key, value)
  return record?.type === 'pair' && equalBytes(record.pair.key, MARKER) && record.pair.value.length > 0
}
