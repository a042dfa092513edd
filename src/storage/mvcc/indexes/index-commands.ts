/**
 * Creates, builds and drops indexes. The log orders these commands among all writes, so a build is online and needs no
 * cooperation from writers. The limits decide the replicated state, and must never change.
 */
import { err, failure, fromLatin1, latin1, ok, type Result } from '../../../platform/base/index.ts'
import type { IndexCommand, IndexDefinition, IndexPhase } from '../../../protocol/wire/index.ts'
import { describeIndex, entriesOfRecord, INDEX_RECORD, indexedKeys } from '../../../protocol/wire/index.ts'
import type { EngineWriter } from '../../engine/index.ts'
import type { Slice, Work } from '../time-slice.ts'
import { storedKey } from '../version-encoding.ts'
import { versionInterval, visitLive, type VersionSource } from '../versions.ts'
import {
  ENTRIES_AND_MARKERS,
  PARSED_BYTES_PER_STEP,
  recordIn,
  UNBUILT,
  type FieldIndex,
  type FieldIndexes,
} from './field-indexes.ts'

const MAX_INDEXES = 64
/** A dropped index is remembered, or the next query of an old release would create it again. */
const MAX_WITH_DROPPED = 256
const STEP = { keys: 500, entries: 1_000, bytes: 1_048_576 } as const
const NO_ROOM: IndexPhase = { type: 'failed', key: '', reason: 'the quota or the disk has no room for its entries' }

type IndexedStore = VersionSource & { readonly indexes: FieldIndexes; readonly revision: number; addedBytes: number }

export function* applyIndexCommand(store: IndexedStore, command: IndexCommand, slice: () => Slice): Work<Result<void>> {
  const { indexes } = store
  const index = indexes.find(command.definition)
  const phase = index?.phase
  switch (command.type) {
    case 'create':
      return index === undefined ? declare(indexes, slice().writer, command.definition, UNBUILT) : ok()
    case 'build':
      if (phase?.type === 'ready' || phase?.type === 'building') return ok()
      return declare(indexes, slice().writer, command.definition, UNBUILT)
    case 'drop':
      if (index !== undefined) indexes.setPhase(slice().writer, index, { type: 'dropped' })
      return ok()
    case 'step':
      if (index?.hasGarbage === true) removeGarbage(indexes, index, slice())
      else if (index === undefined || phase?.type !== 'building') return ok()
      else if (command.hasRoom) yield* buildStep(store, index, phase, slice)
      else indexes.setPhase(slice().writer, index, NO_ROOM)
      return ok()
    default:
      return command satisfies never
  }
}

function declare(
  indexes: FieldIndexes,
  writer: EngineWriter,
  definition: IndexDefinition,
  phase: IndexPhase,
): Result<void> {
  const known = indexes.find(definition)
  const others = indexes.all().filter((index) => index !== known)
  const forgettable = others.filter((index) => index.phase.type === 'dropped' && !index.hasGarbage)
  if (others.length - forgettable.length >= MAX_INDEXES) {
    const limit = `a space has at most ${MAX_INDEXES} indexes. Drop one, or index a field instead of many prefixes`
    return err(failure('invalid-request', `cannot create ${describeIndex(definition)}: ${limit}`))
  }
  if (known === undefined) indexes.add(writer, definition, phase)
  else indexes.setPhase(writer, known, phase)
  if (others.length >= MAX_WITH_DROPPED) indexes.remove(writer, forgettable[0] as FieldIndex)
  return ok()
}

function removeGarbage(indexes: FieldIndexes, index: FieldIndex, slice: Slice): void {
  const entries = indexes.readEntries(index, ENTRIES_AND_MARKERS, STEP.entries)
  for (const entry of entries) indexes.removeEntry(slice, index, entry)
  if (entries.length < STEP.entries) Object.assign(index, { hasGarbage: false, entryCount: 0, sizeBytes: 0 })
  indexes.setPhase(slice.writer, index, index.phase)
}

/** It writes only in its last time slice, so a crash leaves nothing to roll back. */
function* buildStep(
  store: IndexedStore,
  index: FieldIndex,
  { nextKey, scannedKeys }: Extract<IndexPhase, { type: 'building' }>,
  slice: () => Slice,
): Work<void> {
  const { indexes } = store
  const entries: string[] = []
  let next: IndexPhase = { type: 'ready' }
  let keyCount = 0
  let sizeBytes = 0
  // Only live keys count towards a step: replicas remove old versions at different times.
  const collect = (stored: Uint8Array): boolean => {
    const key = latin1(storedKey(stored))
    if (keyCount === STEP.keys || entries.length >= STEP.entries || sizeBytes >= STEP.bytes) {
      next = { type: 'building', nextKey: key, scannedKeys: scannedKeys + keyCount }
      return false
    }
    const derived = entriesOfRecord(index, key, recordIn(stored))
    if ('reason' in derived) {
      next = { type: 'failed', key, reason: derived.reason }
      return false
    }
    entries.push(...derived)
    keyCount++
    sizeBytes += stored.length
    slice().left -= Math.ceil(stored.length / PARSED_BYTES_PER_STEP)
    return true
  }
  const { key: firstKey, rangeEnd } = indexedKeys(index.definition.prefix)
  const { start, end } = versionInterval(indexes.space, nextKey === '' ? firstKey : fromLatin1(nextKey), rangeEnd)
  let rest = visitLive(store, { start, end }, store.revision, slice(), collect)
  while (rest !== undefined) {
    yield
    rest = visitLive(store, { start: rest, end }, store.revision, slice(), collect)
  }
  for (const entry of entries) store.addedBytes += indexes.putEntry(slice(), index, entry)
  indexes.setPhase(slice().writer, index, next)
}

/** An index's record as a backup has it: without entries, and so to be built again. */
export function unbuiltIndexRecord(stored: Uint8Array): Uint8Array {
  const record = INDEX_RECORD.decode(stored)
  if (!record.ok) return stored
  const phase = record.value.phase.type === 'dropped' ? record.value.phase : UNBUILT
  return INDEX_RECORD.encode({ ...record.value, phase, hasGarbage: false, entryCount: 0, sizeBytes: 0 })
}

/** A restore loads keys without `follow`, so the indexes that were built over the empty store start again. */
export function resetForRestore(indexes: FieldIndexes, writer: EngineWriter): void {
  for (const index of indexes.all()) if (index.phase.type === 'ready') indexes.setPhase(writer, index, UNBUILT)
}

/** Skips a definition that is malformed or exceeds the limit: an index never stops a restore. */
export function restoreIndex(indexes: FieldIndexes, writer: EngineWriter, stored: Uint8Array): void {
  const record = INDEX_RECORD.decode(unbuiltIndexRecord(stored))
  if (record.ok && indexes.find(record.value.definition) === undefined)
    declare(indexes, writer, record.value.definition, record.value.phase)
}
