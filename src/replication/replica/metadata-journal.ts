/**
 * The part of the home group's state that data servers follow: configuration, members, catalogue, users, and the
 * progress of a migration or restore. The journal remembers which of these records recent entries wrote, so that a data server gets a delta instead of a snapshot.
 */
import { EMPTY, invariant, labChecksEnabled, latin1, type SpaceId } from '../../platform/base/index.ts'
import type { EngineReader, EngineWriter } from '../../storage/engine/index.ts'
import type { MetadataRecord } from '../../protocol/wire/index.ts'
import { kindOfRecord, recordEnd, recordKey, type RecordKind } from './metadata-records.ts'
import type { MetadataUpdate } from './types.ts'

/** Writes that the journal remembers at least. A data server that has missed more gets a snapshot. */
const RETAINED_WRITES = 10_000

/** The record types of each part of the metadata, in key order. */
export const PARTS: Readonly<Record<'members' | 'progress' | 'catalogue' | 'auth', readonly RecordKind[]>> = {
  members: ['position', 'member', 'memberRemoved', 'voters'],
  progress: ['follow', 'restore'],
  catalogue: [
    'space',
    'lastSpace',
    'drained',
    'spaceRoot',
    'spaceRight',
    'userNumber',
    'lastUser',
    'spaceReserved',
    'mark',
    'identity',
    'tombstone',
    'scaling',
  ],
  auth: ['auth', 'authUser', 'authRole'],
}
const KINDS: ReadonlySet<RecordKind | undefined> = new Set(Object.values(PARTS).flat())

export interface MetadataJournal {
  /** Wraps a batch's writer, to note the metadata keys that it writes. */
  observe(writer: EngineWriter): EngineWriter
  /** Assigns the noted keys to the applied index. Returns whether there were any. */
  commit(index: number): boolean
  /** Whether keys were noted and not committed: the metadata is then between two indexes. */
  isDirty(): boolean
  /**
   * The update from `since` to the applied index. It has the current value of every key written in between, so it is
   * equally valid for metadata at any later index up to the applied one.
   */
  since(since: number, appliedIndex: number): MetadataUpdate
}

/** Starts a journal at the applied index `firstIndex`. */
export function createMetadataJournal(engine: EngineReader, space: SpaceId, firstIndex: number): MetadataJournal {
  /** Oldest first. */
  const written: { readonly key: Uint8Array; readonly index: number }[] = []
  let pendingKeys: Uint8Array[] = []
  /** All keys written after this index are in `written`. */
  let floor = firstIndex
  const note = (key: Uint8Array): void => {
    if (KINDS.has(kindOfRecord(key))) pendingKeys.push(key)
  }
  return {
    observe: (writer) => ({
      put(key, value) {
        note(key)
        writer.put(key, value)
      },
      remove(key) {
        note(key)
        writer.remove(key)
      },
      discard: (key) => writer.discard(key),
      note: (key, value) => writer.note(key, value),
      defer: (key, save) => writer.defer(key, save),
    }),
    commit(index) {
      if (pendingKeys.length === 0) return false
      invariant(index >= (written.at(-1)?.index ?? floor), 'journal-in-order', () => `index ${index}`)
      for (const key of pendingKeys) written.push({ key, index })
      pendingKeys = []
      if (written.length > 2 * RETAINED_WRITES)
        floor = written.splice(0, written.length - RETAINED_WRITES).at(-1)?.index ?? floor
      return true
    },
    isDirty: () => pendingKeys.length > 0,
    since(since, index) {
      if (labChecksEnabled()) invariant(pendingKeys.length === 0, 'metadata-at-an-index', `index ${index}`)
      if (since < floor) return { index, isSnapshot: true, records: metadataIn(engine, space) }
      const first = written.findLastIndex((write) => write.index <= since) + 1
      const keys = new Map(written.slice(first).map(({ key }) => [latin1(key), key]))
      return {
        index,
        isSnapshot: false,
        records: Array.from(keys.values(), (key) => ({ key, value: engine.get(key) })),
      }
    },
  }
}

/** All metadata records, in key order. */
export function metadataIn(reader: EngineReader, space: SpaceId): readonly MetadataRecord[] {
  const records: MetadataRecord[] = []
  for (const kind of Object.values(PARTS).flat()) {
    const cursor = reader.scan(recordKey(space, kind, EMPTY), recordEnd(space, kind))
    while (cursor.next()) records.push({ key: cursor.key, value: cursor.value })
    cursor.close()
  }
  return records
}
