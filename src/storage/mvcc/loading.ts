/**
 * Loads the records of a backup into an unused store. They come from a client, so each is validated, and indexes and
 * counts are derived here instead of trusted. The store stays at revision 1, which hides them, until it is reopened
 * after `finish`. The queue index is rebuilt by the first `take`.
 */
import { EMPTY, equalBytes, startsWith, writeU32, type SpaceId } from '../../platform/base/index.ts'
import type { EngineReader, EngineWriter } from '../engine/index.ts'
import { KEY_VALUE, encodeKeyValue } from '../../protocol/etcd/index.ts'
import type { BackupPair } from '../../protocol/wire/index.ts'
import type { StoreState } from './apply.ts'
import { recompacted } from './compaction.ts'
import { resetForRestore, restoreIndex } from './indexes/index-commands.ts'
import {
  attachedKey,
  holderKey,
  isNewestKey,
  keyCountRecord,
  keyFits,
  kindInterval,
  leaseCountKey,
  leaseIdOf,
  leaseKey,
  newestKey,
  newestOfSuperseded,
  noteKey,
  noteMain,
  recordKindOf,
  revisionKey,
  revisionValue,
  supersededKey,
  userKeyOf,
} from './key-layout.ts'
import { decodeLease, LEASE_RECORD_BYTES } from './leases.ts'
import { MAX_LEASE_TTL } from './limits.ts'
import { TIME_NOTE_BYTES } from './revision-metadata.ts'
import {
  encodedKeyValue,
  isTombstone,
  STORED_HEADER_BYTES,
  storedLease,
  storedMain,
  storedSub,
} from './version-encoding.ts'

export type LoadedCounts = { readonly keys: number; readonly leases: number }

export interface Loading {
  /** Whether the store has no history, lease or registered queue that would mix with the backup's. */
  isUnused(): boolean
  begin(writer: EngineWriter): void
  /** Validates a backup record. `previous` is the key of the record before it, and `revision` the backup's revision. */
  isValid(record: BackupPair, previous: Uint8Array, revision: number): boolean
  /** Stores a validated backup record with its index entries. Returns how many keys and leases it adds. */
  add(record: BackupPair, writer: EngineWriter): LoadedCounts
  finish(counts: LoadedCounts, compactedRevision: number | undefined, writer: EngineWriter): void
}

const LOADED: ReadonlySet<ReturnType<typeof recordKindOf>> = new Set([
  'version',
  'lease',
  'holder',
  'time',
  'user',
  'index',
])

/** Whether a restore must load this type of backup record. The others, such as index entries and counts, are derived. */
export const isLoadedRecord = (key: Uint8Array): boolean => LOADED.has(recordKindOf(key))

export function createLoading(state: StoreState): Loading {
  const { reader, space } = state
  return {
    // A compaction at revision 1 does not count: auto-compaction makes one in an idle store, and it removes nothing.
    isUnused: () => state.revision === 1 && state.leases.count === 0 && !hasQueues(reader, space),
    begin(writer) {
      // Remove the timestamp that the leader gives revision 1 of every new space: it is later than the backup's
      // timestamps.
      const note = noteKey(space, 'time', 1)
      if (reader.get(note) !== undefined) writer.remove(note)
      resetForRestore(state.indexes, writer)
    },
    isValid: (record, previous, revision) => isValid(space, record, previous, revision),
    add({ key, value }, writer) {
      if (recordKindOf(key) === 'index') {
        restoreIndex(state.indexes, writer, value)
        return { keys: 0, leases: 0 }
      }
      // Copy the value: it is a view into a much larger log entry, which the engine would otherwise keep in memory.
      writer.put(key, value.slice())
      state.addedBytes += key.length + value.length
      const kind = recordKindOf(key)
      if (kind !== 'version') return { keys: 0, leases: kind === 'lease' ? 1 : 0 }
      state.deadIntervals.reset(storedMain(value))
      const isNewest = isNewestKey(key)
      const userKey = userKeyOf(isNewest ? key : newestOfSuperseded(key))
      writer.put(revisionKey(space, storedMain(value), storedSub(value)), revisionValue(userKey, isTombstone(value)))
      if (!isNewest || isTombstone(value)) return { keys: 0, leases: 0 }
      state.indexes.deletedTenants.follow(userKey, value)
      const lease = storedLease(value)
      if (lease !== 0n) writer.put(attachedKey(space, lease, userKey), EMPTY)
      return { keys: 1, leases: 0 }
    },
    finish({ keys, leases }, compactedRevision, writer) {
      const leaseCount = new Uint8Array(4)
      writeU32(leaseCount, 0, leases)
      const records = [keyCountRecord(space, keys), { key: leaseCountKey(space), value: leaseCount }]
      // Removal of compacted versions starts over, because the backup may have been taken in the middle of it.
      if (compactedRevision !== undefined) records.push(recompacted(space, undefined, compactedRevision))
      for (const { key, value } of records) writer.put(key, value)
    },
  }
}

function hasQueues(reader: EngineReader, space: SpaceId): boolean {
  const { start, end } = kindInterval(space, 'queue', 'queue')
  const cursor = reader.scan(start, end, { keysOnly: true })
  const found = cursor.next()
  cursor.close()
  return found
}

function isValid(space: SpaceId, record: BackupPair, previous: Uint8Array, revision: number): boolean {
  const { key, value } = record
  const kind = recordKindOf(key)
  if (kind === 'version') return isValidVersion(space, record, previous, revision)
  if (kind === 'index') return true
  if (kind === 'holder') return key.length === holderKey(space, 0n).length
  if (kind === 'time' || kind === 'user') {
    if (key.length !== noteKey(space, kind, 0).length || noteMain(key) > revision) return false
    return kind === 'user' || value.length === TIME_NOTE_BYTES
  }
  if (kind !== 'lease' || key.length !== leaseKey(space, 0n).length || value.length !== LEASE_RECORD_BYTES) return false
  const { id, ttl, remaining } = decodeLease(leaseIdOf(key), value)
  return id !== 0n && [ttl, remaining].every((seconds) => seconds >= 0 && seconds <= MAX_LEASE_TTL)
}

function isValidVersion(space: SpaceId, { key, value }: BackupPair, previous: Uint8Array, revision: number): boolean {
  if (value.length < STORED_HEADER_BYTES) return false
  const main = storedMain(value)
  if (main < 2 || main > revision) return false
  const isNewest = isNewestKey(key)
  const newest = isNewest ? key : newestOfSuperseded(key)
  const userKey = userKeyOf(newest)
  if (userKey.length === 0 || !keyFits(userKey) || !equalBytes(newest, newestKey(space, userKey))) return false
  if (!isNewest && !(startsWith(previous, newest) && equalBytes(key, supersededKey(newest, main, storedSub(value)))))
    return false
  if (isTombstone(value)) return true
  const encoded = encodedKeyValue(value)
  const kv = KEY_VALUE.decode(encoded)
  if (!kv.ok || kv.value.modRevision !== main || !equalBytes(kv.value.key, userKey)) return false
  // Require the canonical protobuf encoding of the KeyValue, because reads locate its fields by position.
  return equalBytes(encodeKeyValue(kv.value), encoded)
}
