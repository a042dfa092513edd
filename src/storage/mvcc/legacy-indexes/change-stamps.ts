/**
 * Replicated counters that guard a count of any size in constant time. A query's head is the values of its fixed fields.
 * Heads are hashed into buckets, and each bucket has two stamps: the last revision at which a record entered or left one
 * of its heads, and the last at which an entry changed under one. A collision is a needless conflict, never a missed one.
 *
 * An index that tenants share has no buckets: see `recent-heads.ts`.
 *
 * The hash and the sizes decide the outcome of commits, and so are frozen.
 */
import { concatBytes, readU53, writeU53, type SpaceId } from '../../../platform/base/index.ts'
import type { EncodedRecord, IndexLayout } from '../../../protocol/wire/index.ts'
import {
  ALL_ENTRIES,
  EMPTY_WORD,
  endOfField,
  leadingFields,
  partitionFieldCount,
  successor,
} from '../../../protocol/wire/index.ts'
import type { EngineReader, EngineWriter } from '../../engine/index.ts'
import { indexKey } from '../key-layout.ts'
import { RECENT_PAGES, RecentHeads } from './recent-heads.ts'
import type { SearchedInterval } from '../indexes/search-join.ts'
import { difference, OVERFLOW } from '../indexes/stored-entries.ts'

type StampedIndex = IndexLayout & { readonly id: number }
/** One engine record. */
type StampPage = { readonly key: Uint8Array; readonly bytes: Uint8Array }

const BUCKETS = 1_024
const MEMBERS = 0
const ENTRIES = 1
const STAMP_BYTES = 8
const STAMPS_PER_INDEX = 2 * BUCKETS
const STAMPS_PER_PAGE = 64
const PAGES_PER_INDEX = Math.max(STAMPS_PER_INDEX / STAMPS_PER_PAGE, RECENT_PAGES.count)
const FNV = { offset: 0x811c_9dc5, prime: 0x0100_0193 } as const
/** For an entry without a counterpart, which changes even the members of the empty head. */
const NOTHING_SHARED = -1

/** FNV-1a, continued over a part of a string. */
function hashOf(entry: string, from: number = 0, to: number = entry.length, start: number = FNV.offset): number {
  let hash = start
  for (let at = from; at < to; at++) hash = Math.imul(hash ^ entry.charCodeAt(at), FNV.prime)
  return hash
}

/** The number of a bucket's first stamp, among those of all indexes. */
const bucketOf = (id: number, hash: number): number =>
  id * PAGES_PER_INDEX * STAMPS_PER_PAGE + 2 * ((hash ^ (hash >>> 16)) & (BUCKETS - 1))

function sharedLength(a: string, b: string): number {
  let length = 0
  while (length < a.length && a.charCodeAt(length) === b.charCodeAt(length)) length++
  return length
}

/** An oversized array counts as one element, which the guards of all elements check. So does the empty word for a text. */
function stampedEntries(record: EncodedRecord | undefined): readonly string[] {
  if (record === undefined) return []
  const { head, elements, tail } = record
  if (record.isOversized) return [head + OVERFLOW]
  return elements[0] === EMPTY_WORD ? [head + EMPTY_WORD + tail] : elements.map((element) => head + element + tail)
}

const hasSameEntries = (a: EncodedRecord, b: EncodedRecord): boolean =>
  a.head === b.head &&
  a.tail === b.tail &&
  a.elements.length === b.elements.length &&
  a.elements.every((element, at) => element === b.elements[at])

export class ChangeStamps {
  readonly #reader: EngineReader
  readonly #space: SpaceId
  readonly #firstKey: Uint8Array
  /** By number, among the pages of all indexes. Loaded at first use. */
  readonly #pages = new Map<number, StampPage>()
  readonly #unsaved = new Set<StampPage>()
  /** The stamps of the write in progress. A rolled-back write must set none: its revision may never come. */
  readonly #touched = new Set<number>()
  /** Of the indexes that tenants share, by id. Loaded at first use. */
  readonly #recent = new Map<number, RecentHeads>()
  readonly #touchedRecent = new Set<RecentHeads>()
  readonly #save = (writer: EngineWriter): void => {
    for (const { key, bytes } of this.#unsaved) writer.put(key, bytes.slice())
    this.#unsaved.clear()
  }

  constructor(reader: EngineReader, space: SpaceId) {
    this.#reader = reader
    this.#space = space
    this.#firstKey = this.#keyOfPage(0)
  }

  /** No record has entered or left the interval after this revision, as long as the index has been stamped. */
  lastChange(index: StampedIndex, { from, to, terms }: SearchedInterval): number {
    const { paths } = index
    let head = ''
    for (let left = partitionFieldCount(index) + paths.length; left > 0; left--) {
      const end = endOfField(from, head.length)
      if (end === undefined || to > successor(from.slice(0, end))) break
      head = from.slice(0, end)
    }
    const whole = head === '' ? ALL_ENTRIES : { from: head, to: successor(head) }
    const kind = terms === undefined && from === whole.from && to === whole.to ? MEMBERS : ENTRIES
    const own = this.#read(index, head, kind)
    const arrayAt = paths.findIndex(({ isArray }) => isArray)
    if (arrayAt < 0) return own
    const beforeArray = leadingFields(head, partitionFieldCount(index) + arrayAt)
    return Math.max(own, this.#read(index, beforeArray + OVERFLOW, ENTRIES))
  }

  /** Call for each change of a record. It takes effect at `commit`. */
  onChange(index: StampedIndex, before: EncodedRecord | undefined, after: EncodedRecord | undefined): void {
    if (before !== undefined && after !== undefined && hasSameEntries(before, after)) return
    const [old, now] = [stampedEntries(before), stampedEntries(after)]
    const isOversized = before?.isOversized === true || after?.isOversized === true
    const { removed, added } = isOversized ? { removed: old, added: now } : difference(old, now)
    // Other words may match other searches, although the empty word's entry stays.
    if (after?.elements[0] === EMPTY_WORD) for (const entry of now) this.#touch(index, entry, entry.length)
    // An entry that moves within a head leaves the number of its members as it was.
    for (let at = 0; at < Math.max(removed.length, added.length); at++) {
      const [gone, come] = [removed[at], added[at]]
      const shared = gone === undefined || come === undefined ? NOTHING_SHARED : sharedLength(gone, come)
      if (gone !== undefined) this.#touch(index, gone, shared)
      if (come !== undefined) this.#touch(index, come, shared)
    }
  }

  commit(writer: EngineWriter, revision: number): void {
    if (this.#touched.size === 0 && this.#touchedRecent.size === 0) return
    for (const stamp of this.#touched) {
      const page = this.#pageOf(stamp)
      writeU53(page.bytes, (stamp % STAMPS_PER_PAGE) * STAMP_BYTES, revision)
      this.#unsaved.add(page)
    }
    for (const recent of this.#touchedRecent) recent.commit(revision)
    this.#touched.clear()
    this.#touchedRecent.clear()
    writer.defer(this.#firstKey, this.#save)
  }

  abort(): void {
    for (const recent of this.#touchedRecent) recent.abort()
    this.#touched.clear()
    this.#touchedRecent.clear()
  }

  /** Call when an index is forgotten. */
  remove(writer: EngineWriter, id: number): void {
    this.#save(writer)
    this.#recent.delete(id)
    for (let number = id * PAGES_PER_INDEX; number < (id + 1) * PAGES_PER_INDEX; number++) {
      this.#pages.delete(number)
      const key = this.#keyOfPage(number)
      if (this.#reader.get(key) !== undefined) writer.remove(key)
    }
  }

  /** Stamps every head of an entry. Those within its first `shared` bytes keep their members. */
  #touch(index: StampedIndex, entry: string, shared: number): void {
    const { id, paths } = index
    const recent = this.#recentOf(index)
    if (recent !== undefined) this.#touchedRecent.add(recent)
    let hash: number = FNV.offset
    let length = 0
    for (let left = partitionFieldCount(index) + paths.length; ; left--) {
      if (recent === undefined) {
        const bucket = bucketOf(id, hash)
        this.#touched.add(bucket + ENTRIES)
        if (length > shared) this.#touched.add(bucket + MEMBERS)
      } else if (length > 0) recent.touch(entry, hash, length > shared)
      const end = left === 0 ? undefined : endOfField(entry, length)
      if (end === undefined) return
      hash = hashOf(entry, length, end, hash)
      length = end
    }
  }

  #read(index: StampedIndex, head: string, kind: typeof MEMBERS | typeof ENTRIES): number {
    const recent = this.#recentOf(index)
    // No stamp spans partitions.
    if (recent !== undefined) return head === '' ? Infinity : recent.lastChange(head, hashOf(head), kind === MEMBERS)
    const stamp = bucketOf(index.id, hashOf(head)) + kind
    return readU53(this.#pageOf(stamp).bytes, (stamp % STAMPS_PER_PAGE) * STAMP_BYTES)
  }

  #recentOf({ id, scope }: StampedIndex): RecentHeads | undefined {
    if (scope?.isPerPartition !== true) return undefined
    const known = this.#recent.get(id)
    if (known !== undefined) return known
    const recent = new RecentHeads((number, isChanging) => {
      const page = this.#load(id * PAGES_PER_INDEX + number, RECENT_PAGES.sizeBytes)
      if (isChanging) this.#unsaved.add(page)
      return page.bytes
    })
    this.#recent.set(id, recent)
    return recent
  }

  #pageOf(stamp: number): StampPage {
    return this.#load(Math.floor(stamp / STAMPS_PER_PAGE), STAMPS_PER_PAGE * STAMP_BYTES)
  }

  #load(number: number, sizeBytes: number): StampPage {
    const known = this.#pages.get(number)
    if (known !== undefined) return known
    const page = { key: this.#keyOfPage(number), bytes: new Uint8Array(sizeBytes) }
    page.bytes.set(this.#reader.get(page.key) ?? [])
    this.#pages.set(number, page)
    return page
  }

  #keyOfPage(number: number): Uint8Array {
    const id = Math.floor(number / PAGES_PER_INDEX)
    return concatBytes([indexKey(this.#space, 'stamps', id), Uint8Array.of(number % PAGES_PER_INDEX)])
  }
}
