/**
 * Rollback of writes that span several turns. Until such a write completes, its changes are stored at the next, still
 * invisible revision, which a marker record names, and no other write runs. If it fails or the server crashes, the
 * changes are rolled back in time slices; after a restart the log entry is replayed. So interruptions do not affect the
 * result.
 *
 * Rollback needs only the engine: the revision index lists the changed keys, and each key's newest superseded version
 * is its prior state.
 */
import { EMPTY, invariant, type SpaceId } from '../../platform/base/index.ts'
import type { EngineReader, EngineWriter } from '../engine/index.ts'
import type { CreationIndexes } from './creation-index.ts'
import type { DeadIntervals } from './dead-intervals.ts'
import type { FieldIndexes } from './indexes/field-indexes.ts'
import {
  attachedKey,
  newestKey,
  revisionKey,
  revisionMain,
  revisionSub,
  supersededKey,
  unfinishedKey,
} from './key-layout.ts'
import type { QueueIndex } from './queue/queue-index.ts'
import type { TableGuards } from './tables/guards.ts'
import { CHANGE_STEPS, type Slice } from './time-slice.ts'
import { storedLease, storedMain, storedSub } from './version-encoding.ts'
import { supersededAt } from './versions.ts'

/** What a write needs to store its changes and keep the queue index up to date. */
export type StoreContext = {
  readonly reader: EngineReader
  readonly space: SpaceId
  readonly queues: QueueIndex
  readonly indexes: FieldIndexes
  readonly tableGuards: TableGuards
  readonly creationIndexes: CreationIndexes
  readonly deadIntervals: DeadIntervals
}

/** The main revision of the unfinished write, or undefined if there is none. */
export function readUnfinished(reader: EngineReader, space: SpaceId): number | undefined {
  const bytes = reader.get(unfinishedKey(space))
  if (bytes === undefined) return undefined
  invariant(bytes.length === 8, 'unfinished-record', `record of ${bytes.length} bytes`)
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength).getFloat64(0)
}

export function writeUnfinished(writer: EngineWriter, space: SpaceId, main: number | undefined): void {
  if (main === undefined) return writer.remove(unfinishedKey(space))
  const view = new DataView(new ArrayBuffer(8))
  view.setFloat64(0, main)
  return writer.put(unfinishedKey(space), new Uint8Array(view.buffer))
}

/** Rolls back revision `main`, last change first, as far as the time slice allows. Returns true when done. */
export function rollBack(parts: StoreContext, main: number, slice: Slice): boolean {
  const { reader, space } = parts
  const changes: { readonly record: Uint8Array; readonly key: Uint8Array }[] = []
  const maxKeys = Math.max(1, Math.ceil(slice.left / CHANGE_STEPS))
  const cursor = reader.scan(revisionKey(space, main, 0), revisionKey(space, main + 1, 0), { reverse: true })
  while (changes.length < maxKeys && cursor.next()) changes.push({ record: cursor.key, key: cursor.value.subarray(1) })
  cursor.close()
  for (const { record, key } of changes) {
    invariant(revisionMain(record) === main, 'taken-back-in-order')
    rollBackChange(parts, slice, { key, main, sub: revisionSub(record) })
    slice.writer.remove(record)
  }
  parts.queues.saveCounts(slice.writer)
  parts.queues.packing.discardClaims()
  parts.indexes.onRolledBack(slice.writer)
  slice.left -= changes.length * CHANGE_STEPS
  return changes.length < maxKeys
}

function rollBackChange(
  { reader, space, queues, indexes, deadIntervals }: StoreContext,
  slice: Slice,
  { key, main, sub }: { readonly key: Uint8Array; readonly main: number; readonly sub: number },
): void {
  const { writer } = slice
  const record = newestKey(space, key)
  const newest = reader.get(record)
  const isRolledBackVersion = newest !== undefined && storedMain(newest) === main && storedSub(newest) === sub
  invariant(isRolledBackVersion, 'taken-back-is-newest', () => `${main}.${sub}`)
  // The key's version before the rolled-back write. Undefined if it did not exist, or was a tombstone that compaction
  // has since removed.
  const before = supersededAt(reader, record, main)
  moveLease(writer, space, key, storedLease(newest), before === undefined ? 0n : storedLease(before))
  // Delete before the put, so that LMDB releases the pages of a large value that a small one replaces: see
  // `EngineWriter.remove`.
  writer.remove(record)
  if (before !== undefined) {
    writer.remove(supersededKey(record, storedMain(before), storedSub(before)))
    writer.put(record, before)
    deadIntervals.onCreated(record)
  }
  queues.follow(writer, key, newest, before)
  indexes.follow(slice, key, newest, before)
}

/** Detaches a key from the lease `from` and attaches it to the lease `to`. 0 stands for no lease. */
export function moveLease(writer: EngineWriter, space: SpaceId, key: Uint8Array, from: bigint, to: bigint): void {
  if (from === to) return
  if (from !== 0n) writer.remove(attachedKey(space, from, key))
  if (to !== 0n) writer.put(attachedKey(space, to, key), EMPTY)
}
