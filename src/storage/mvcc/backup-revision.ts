/** Appends one revision of puts to the records of a backup, as if the store had applied them before it was saved. */
import { compareBytes, equalBytes, invariant, type SpaceId } from '../../platform/base/index.ts'
import type { KeyValue } from '../../protocol/etcd/index.ts'
import type { BackupPair } from '../../protocol/wire/index.ts'
import {
  keyCountKey,
  keyCountRecord,
  newestKey,
  revisionKey,
  revisionValue,
  supersededKey,
  unfinishedKey,
} from './key-layout.ts'
import { encodeStored, isTombstone, storedKeyValue, storedMain, storedSub } from './version-encoding.ts'

export interface AppendedRevision {
  /** Takes the backup's next record, in key order, and returns the records that take its place. */
  take(record: BackupPair): readonly BackupPair[]
  /** Returns the records that follow the backup's last one. */
  finish(): readonly BackupPair[]
}

/** `puts` are in key order, and none of their keys is attached to a lease. `main` follows the backup's revision. */
export function appendRevision(space: SpaceId, main: number, puts: readonly BackupPair[]): AppendedRevision {
  const [countKey, unfinished] = [keyCountKey(space), unfinishedKey(space)]
  let createdKeys = 0
  const versionOf = ({ key, value }: BackupPair, sub: number, before: KeyValue | undefined): Uint8Array => {
    invariant(before === undefined || before.lease === 0n, 'appended-put-has-no-lease')
    if (before === undefined) createdKeys++
    const [createRevision, version] = [before?.createRevision ?? main, (before?.version ?? 0) + 1]
    return encodeStored({ key, value, createRevision, modRevision: main, version, lease: 0n }, sub)
  }
  /** The new records in key order. Each is built from the stored one that it replaces, if any. */
  const additions = [
    ...puts.map(({ key }, sub) => ({ key: revisionKey(space, main, sub), build: () => revisionValue(key, false) })),
    ...puts.map((put, sub) => ({
      key: newestKey(space, put.key),
      build: (stored?: Uint8Array) =>
        versionOf(put, sub, stored === undefined || isTombstone(stored) ? undefined : storedKeyValue(stored)),
    })),
  ]
  let next = 0
  const additionsBefore = (end: Uint8Array | undefined): BackupPair[] => {
    const records: BackupPair[] = []
    for (let one = additions[next]; one !== undefined; one = additions[++next]) {
      if (end !== undefined && compareBytes(one.key, end) >= 0) break
      records.push({ key: one.key, value: one.build() })
    }
    return records
  }
  return {
    take(record) {
      const { key, value } = record
      invariant(!equalBytes(key, unfinished), 'backup-has-no-unfinished-write')
      const records = additionsBefore(key)
      const replacement = additions[next]
      if (replacement !== undefined && equalBytes(replacement.key, key)) {
        next++
        const superseded = { key: supersededKey(key, storedMain(value), storedSub(value)), value }
        return [...records, { key, value: replacement.build(value) }, superseded]
      }
      if (!equalBytes(key, countKey)) return [...records, record]
      const keys = new DataView(value.buffer, value.byteOffset, value.byteLength).getFloat64(0)
      return [...records, keyCountRecord(space, keys + createdKeys)]
    },
    finish: () => additionsBefore(undefined),
  }
}
