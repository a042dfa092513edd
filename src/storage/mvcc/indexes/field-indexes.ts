/**
 * The secondary indexes of a space, and their maintenance under every write.
 *
 * Invariant: an index has exactly the entries of the newest versions of the keys that it covers, even in the middle of a
 * write. Entries have no history. Maintenance never rejects a write: a record that does not fit fails the index.
 */
import { EMPTY, fromLatin1, invariant, latin1, type SpaceId } from '../../../platform/base/index.ts'
import type {
  EntryInterval,
  IndexDefinition,
  IndexLayout,
  IndexPhase,
  IndexRecord,
} from '../../../protocol/wire/index.ts'
import {
  entriesOfRecord,
  INDEX_RECORD,
  layoutOfIndex,
  nameOfIndex,
  parseIndexedRecord,
  sizeOfEntries,
} from '../../../protocol/wire/index.ts'
import type { EngineReader, EngineWriter } from '../../engine/index.ts'
import { indexKey, kindInterval } from '../key-layout.ts'
import type { Slice } from '../time-slice.ts'
import { isTombstone, storedValue } from '../version-encoding.ts'

export type FieldIndex = { -readonly [Name in keyof IndexRecord]: IndexRecord[Name] } & IndexLayout & {
    /** The start of its entries' engine keys, in Latin-1. */
    readonly head: string
  }

export type IndexHost = {
  readonly revision: () => number
  /** False while a write is partly applied. */
  readonly isWhole: () => boolean
  /** Called when an index needs the leader's steps. */
  readonly onWork: (() => void) | undefined
}

export const UNBUILT: IndexPhase = { type: 'building', nextKey: '', scannedKeys: 0 }
export const ENTRIES_AND_MARKERS: EntryInterval = { from: '', to: '\xff' }
export const PARSED_BYTES_PER_STEP = 128
const STEPS_PER_ENTRY = 2

export const needsSteps = ({ phase, hasGarbage }: IndexRecord): boolean => hasGarbage || phase.type === 'building'

export function covers({ prefix, phase }: FieldIndex, key: string): boolean {
  return key.startsWith(prefix) && (phase.type === 'ready' || (phase.type === 'building' && key < phase.nextKey))
}

export function recordIn(stored: Uint8Array | undefined): object | undefined {
  return stored === undefined || isTombstone(stored) ? undefined : parseIndexedRecord(storedValue(stored))
}

/** A record that does not fit has no entries. */
export function entriesOrNone(index: IndexLayout, key: string, record: object | undefined): readonly string[] {
  const entries = entriesOfRecord(index, key, record)
  return 'reason' in entries ? [] : entries
}

export class FieldIndexes {
  readonly reader: EngineReader
  readonly space: SpaceId
  readonly host: IndexHost
  /** How often an index has been added, removed or changed its phase, since the store was opened. */
  changeCount = 0
  /** In the order of their ids. */
  readonly #byName = new Map<string, FieldIndex>()
  readonly #unsaved = new Set<FieldIndex>()
  /** They take effect only if the write in progress completes. */
  readonly #failures = new Map<FieldIndex, IndexPhase>()

  constructor(reader: EngineReader, space: SpaceId, host: IndexHost) {
    this.reader = reader
    this.space = space
    this.host = host
    const { start, end } = kindInterval(space, 'index', 'index')
    const cursor = reader.scan(start, end)
    while (cursor.next()) {
      const record = INDEX_RECORD.decode(cursor.value)
      invariant(record.ok, 'index-record-decodes')
      this.#load(record.value)
    }
    cursor.close()
  }

  all(): readonly FieldIndex[] {
    return [...this.#byName.values()]
  }

  find(definition: IndexDefinition): FieldIndex | undefined {
    return this.#byName.get(nameOfIndex(definition))
  }

  /** Estimates what the entries of a put would add. */
  sizeOfEntries(key: Uint8Array, value: Uint8Array): number {
    if (this.#byName.size === 0) return 0
    const maintained = this.all().filter(({ phase }) => phase.type === 'ready' || phase.type === 'building')
    return sizeOfEntries(maintained, key, value)
  }

  add(writer: EngineWriter, definition: IndexDefinition, phase: IndexPhase): void {
    const id = (this.all().at(-1)?.id ?? 0) + 1
    this.setPhase(writer, this.#load({ id, definition, phase, hasGarbage: false, entryCount: 0, sizeBytes: 0 }), phase)
  }

  remove(writer: EngineWriter, index: FieldIndex): void {
    invariant(index.entryCount === 0, 'removed-index-is-empty')
    this.changeCount++
    this.#byName.delete(nameOfIndex(index.definition))
    this.#unsaved.delete(index)
    writer.remove(indexKey(this.space, 'index', index.id))
  }

  setPhase(writer: EngineWriter, index: FieldIndex, phase: IndexPhase): void {
    this.changeCount++
    index.phase = phase
    if (phase.type === 'failed' || phase.type === 'dropped') index.hasGarbage ||= index.entryCount > 0
    this.#unsaved.add(index)
    this.save(writer)
    if (needsSteps(index)) this.host.onWork?.()
  }

  /** Call whenever a key's newest version changes. Returns the bytes added. */
  follow(slice: Slice, keyBytes: Uint8Array, before: Uint8Array | undefined, after: Uint8Array | undefined): number {
    if (this.#byName.size === 0) return 0
    const key = latin1(keyBytes)
    const covering = this.all().filter((index) => covers(index, key))
    if (covering.length === 0) return 0
    const [oldRecord, newRecord] = [recordIn(before), recordIn(after)]
    slice.left -= Math.floor(((before?.length ?? 0) + (after?.length ?? 0)) / PARSED_BYTES_PER_STEP)
    let addedBytes = 0
    for (const index of covering) {
      const derived = entriesOfRecord(index, key, newRecord)
      if ('reason' in derived && !this.#failures.has(index))
        this.#failures.set(index, { type: 'failed', key, reason: derived.reason })
      const obsolete = new Set(entriesOrNone(index, key, oldRecord))
      for (const entry of 'reason' in derived ? [] : derived)
        if (!obsolete.delete(entry)) addedBytes += this.putEntry(slice, index, entry)
      for (const entry of obsolete) this.removeEntry(slice, index, entry)
    }
    return addedBytes
  }

  onWriteCompleted(writer: EngineWriter): void {
    if (this.#failures.size === 0) return
    for (const [index, phase] of this.#failures) this.setPhase(writer, index, phase)
    this.#failures.clear()
  }

  onRolledBack(writer: EngineWriter): void {
    this.#failures.clear()
    this.save(writer)
  }

  /** Persists changed sizes. Call before an engine batch ends. */
  save(writer: EngineWriter): void {
    if (this.#unsaved.size === 0) return
    for (const index of this.#unsaved) writer.put(indexKey(this.space, 'index', index.id), INDEX_RECORD.encode(index))
    this.#unsaved.clear()
  }

  /** Returns the bytes added. */
  putEntry(slice: Slice, index: FieldIndex, entry: string): number {
    const record = fromLatin1(index.head + entry)
    slice.writer.put(record, EMPTY)
    slice.left -= STEPS_PER_ENTRY
    index.entryCount++
    index.sizeBytes += record.length
    this.#unsaved.add(index)
    return record.length
  }

  removeEntry(slice: Slice, index: FieldIndex, entry: string): void {
    const record = fromLatin1(index.head + entry)
    slice.writer.remove(record)
    slice.left -= STEPS_PER_ENTRY
    // A corrupt index may have entries that were never counted, and must still be droppable.
    index.entryCount = Math.max(0, index.entryCount - 1)
    index.sizeBytes = Math.max(0, index.sizeBytes - record.length)
    this.#unsaved.add(index)
  }

  readEntries({ head }: FieldIndex, { from, to }: EntryInterval, limit: number, reverse: boolean = false): string[] {
    const entries: string[] = []
    if (from >= to) return entries
    const options = { keysOnly: true, reverse, expected: limit }
    const cursor = this.reader.scan(fromLatin1(head + from), fromLatin1(head + to), options)
    while (entries.length < limit && cursor.next()) entries.push(latin1(cursor.key, cursor.key.length, head.length))
    cursor.close()
    return entries
  }

  #load(record: IndexRecord): FieldIndex {
    // The prefix may be a view into a log segment.
    const definition = { ...record.definition, prefix: new Uint8Array(record.definition.prefix) }
    const head = latin1(indexKey(this.space, 'entry', record.id))
    const index = { ...record, definition, ...layoutOfIndex(definition), head }
    this.#byName.set(nameOfIndex(definition), index)
    return index
  }
}
