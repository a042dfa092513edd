/**
 * Reads an interval of an index at one revision, in chunks, while writes continue. It returns whole entries, in their order.
 *
 * Most come straight from the engine. For some keys the scan ignores the stored entries, and derives them from the record:
 * for a key that has changed since the revision, because entries have no history, and for one with an indirect entry.
 * Derived entries wait until the scan has passed their place.
 */
import { err, failure, fromLatin1, ok, type Result } from '../../../platform/base/index.ts'
import type { EntryInterval, StalePartition } from '../../../protocol/wire/index.ts'
import {
  describeIndex,
  encodedWithin,
  encodeRecord,
  entriesAfter,
  entriesThrough,
  hasEntry,
  hasTerms,
  headOfPartition,
  keyOfEntry,
  MAX_ENTRY_BYTES,
  successor,
} from '../../../protocol/wire/index.ts'
import { liveVersion, peekLiveVersion } from '../versions.ts'
import { ChangedKeys, CHANGES_PER_STEP, HELD_STRING_BYTES, type ScanChanges } from './changed-keys.ts'
import { mayHaveOdd, servingSegments, type FieldIndex } from './field-index.ts'
import type { FieldIndexes } from './field-indexes.ts'
import { stalePartitionOf } from '../legacy-indexes/legacy-entries.ts'
import { mayHaveEntry } from './permitted-entries.ts'
import { LeapfrogJoin } from '../legacy-indexes/leapfrog-join.ts'
import { fieldsBeforeWords, type JoinedEntries, type SearchedInterval } from './search-join.ts'
import { mayBeRevived } from '../legacy-indexes/stale-postings.ts'
import { matchingEntries } from '../index-segments/record-changes.ts'
import { SegmentSearch, type CheckRecord } from '../index-segments/segment-search.ts'
import type { SegmentSet } from '../index-segments/segment-set.ts'
import { isIndirect, NO_ENTRIES, overflowInterval, parseVersion, storedInterval } from './stored-entries.ts'

const MAX_PARSED_BYTES = 1_048_576
const OVERFLOW_CHUNK = 64
/** In a stale partition, each entry may cost the parsing of its record. */
const STALE_CHUNK = 64
const MAX_WAITING_BYTES = 16 * 1_048_576

/** A scan has one pass, unless its waiting entries outgrow their memory: then a pass leaves the farther ones to the next. */
type Pass = {
  /** The entries that it has yet to return. */
  window: EntryInterval
  /** The stored entries and overflow entries that it has yet to read. */
  stored: EntryInterval
  overflow: EntryInterval
  /** In a search, it takes the place of `stored`. */
  readonly join: SegmentSearch | LeapfrogJoin | undefined
  /** Undefined if it reads legacy entries. */
  readonly segments: SegmentSet | undefined
  readonly derivedKeys: Set<string>
  /** The entries of those keys in the window. */
  waiting: string[]
  waitingBytes: number
  /** How many of the changed keys it has derived. */
  changedKeyCount: number
}

const isEmpty = ({ from, to }: EntryInterval): boolean => from >= to
const sizeOf = (entries: readonly string[]): number => entries.reduce((sum, { length }) => sum + length, 0)
const intersection = (a: EntryInterval, b: EntryInterval): EntryInterval => ({
  from: a.from > b.from ? a.from : b.from,
  to: a.to < b.to ? a.to : b.to,
})

export class IndexScan {
  /** The size of the records that the last call of `next` has read. */
  parsedBytes = 0
  /** How many buffers of posting lists and how many records it has read to find its entries, in all. */
  readCount = 0
  /** How many of those records it has read because they have changed. */
  caughtUpCount = 0
  readonly #changes: ScanChanges
  readonly #ownsChanges: boolean
  readonly #indexes: FieldIndexes
  readonly #index: FieldIndex
  readonly #interval: EntryInterval
  readonly #terms: readonly string[]
  readonly #revision: number
  readonly #reverse: boolean
  #pass: Pass
  /** The stale partitions that it has met. They stay after their sweep, since a join buffers postings. */
  #stale: readonly StalePartition[] | undefined

  constructor(
    indexes: FieldIndexes,
    index: FieldIndex,
    { from, to, terms = [] }: SearchedInterval,
    { revision, changes }: { readonly revision: number; readonly changes?: ScanChanges },
    reverse: boolean,
  ) {
    // Other tenants' writes must not make a query too old.
    const groupOf = (key: string): string | undefined => (mayHaveEntry(index, key, this.#interval) ? '' : undefined)
    this.#changes = changes ?? { all: new ChangedKeys(indexes, revision, groupOf), group: '' }
    this.#ownsChanges = changes === undefined
    this.#indexes = indexes
    this.#index = index
    this.#interval = { from, to }
    this.#terms = terms
    this.#revision = revision
    this.#reverse = reverse
    this.#pass = this.#beginPass(this.#interval)
  }

  /** On the heap. */
  sizeBytes(): number {
    const { derivedKeys, waiting, waitingBytes } = this.#pass
    const changedBytes = this.#ownsChanges ? this.#changes.all.sizeBytes : 0
    return changedBytes + waitingBytes + HELD_STRING_BYTES * (derivedKeys.size + waiting.length)
  }

  isDone(): boolean {
    return isEmpty(this.#pass.window)
  }

  /** The next entries, about `limit` or none. The index must be ready, and no write may be partly applied. */
  next(limit: number): Result<readonly string[]> {
    this.parsedBytes = 0
    // The index has been converted or rebuilt, and what the pass has read is being removed.
    if (this.#pass.segments !== servingSegments(this.#index)) this.#pass = this.#beginPass(this.#pass.window)
    const caughtUp = this.#catchUp()
    if (!caughtUp.ok) return caughtUp
    if (!caughtUp.value || !this.#readOverflow()) return ok([])
    const pass = this.#pass
    this.#noteStalePartitions()
    const chunk = this.#stale === undefined ? limit : Math.min(limit, STALE_CHUNK)
    const { entries: found, rest } = pass.join?.next(pass.window, chunk) ?? this.#readStored(chunk)
    const direct = this.#stale === undefined ? found : found.filter((entry) => this.#isCurrent(entry))
    const { window } = pass
    // Still among cut entries with the same first bytes, whose order is unknown until the last of them.
    if (!isEmpty(window) && rest.from === window.from && rest.to === window.to) return ok([])
    const entries = this.#merge(direct, rest)
    if (!isEmpty(rest)) pass.window = rest
    else if (this.#reverse) this.#pass = this.#beginPass({ from: this.#interval.from, to: window.from })
    else this.#pass = this.#beginPass({ from: window.to, to: this.#interval.to })
    return ok(entries)
  }

  /** The stored version of an entry's record. Undefined only if the index is corrupt. */
  versionOf(entry: string): Uint8Array | undefined {
    return this.#versionOfKey(keyOfEntry(this.#index, entry))
  }

  /** The same, valid only until the engine's next call. */
  peekVersionOf(entry: string): Uint8Array | undefined {
    const { reader, space } = this.#indexes
    return peekLiveVersion(reader, space, fromLatin1(keyOfEntry(this.#index, entry)), this.#revision)
  }

  #versionOfKey(key: string): Uint8Array | undefined {
    return liveVersion(this.#indexes.reader, this.#indexes.space, fromLatin1(key), this.#revision)
  }

  #noteStalePartitions(): void {
    if (this.#index.stale === undefined) return
    for (const stale of this.#index.stale) {
      const head = headOfPartition(stale.partition)
      const isReached = !isEmpty(intersection(this.#interval, { from: head, to: successor(head) }))
      const isKnown = this.#stale?.some(({ partition }) => partition === stale.partition) === true
      if (isReached && !isKnown) this.#stale = [...(this.#stale ?? []), stale]
    }
  }

  /** Whether an entry that was read, or that a join has put together from postings, is one of its record's matches. */
  #isCurrent(entry: string): boolean {
    const stale = stalePartitionOf({ stale: this.#stale }, entry)
    if (stale === undefined) return true
    const key = keyOfEntry(this.#index, entry)
    const stored = this.#versionOfKey(key)
    if (stored === undefined) return false
    return !mayBeRevived(stale, stored) || this.#entriesOfKey(key).includes(entry)
  }

  #beginPass(window: EntryInterval): Pass {
    return {
      window,
      stored: storedInterval(window),
      overflow: overflowInterval(this.#index, window),
      join: this.#terms.length === 0 || isEmpty(window) ? undefined : this.#beginJoin(),
      segments: servingSegments(this.#index),
      derivedKeys: new Set(),
      waiting: [],
      waitingBytes: 0,
      changedKeyCount: 0,
    }
  }

  #beginJoin(): SegmentSearch | LeapfrogJoin {
    const readEntries = (interval: EntryInterval, limit: number, reverse: boolean): readonly string[] => {
      this.readCount++
      return this.#indexes.readEntries(this.#index, interval, limit, reverse)
    }
    const check = (entry: string): { readonly isMatch: boolean; readonly sizeBytes: number } => {
      const parsedBefore = this.parsedBytes
      const isMatch = this.#entriesOfKey(keyOfEntry(this.#index, entry)).length > 0
      return { isMatch, sizeBytes: this.parsedBytes - parsedBefore }
    }
    const checkIfSmall: CheckRecord = (entry, maxBytes) => {
      const key = fromLatin1(keyOfEntry(this.#index, entry))
      const stored = peekLiveVersion(this.#indexes.reader, this.#indexes.space, key, this.#revision)
      return stored !== undefined && stored.length > maxBytes ? undefined : check(entry)
    }
    const segments = servingSegments(this.#index)
    if (segments !== undefined) return new SegmentSearch(segments, this.#terms, checkIfSmall, this.#reverse)
    const before = fieldsBeforeWords(this.#index, this.#interval.from)
    return new LeapfrogJoin({ readEntries, check }, before, this.#terms, this.#reverse)
  }

  /** Returns whether it has seen all changes. */
  #catchUp(): Result<boolean> {
    const [pass, { all, group }] = [this.#pass, this.#changes]
    const walk = all.catchUp()
    if (walk === 'too-many') return this.#tooOld()
    if (walk === 'behind') return ok(false)
    const keys = all.keysOf(group)
    for (let left = CHANGES_PER_STEP; pass.changedKeyCount < keys.length; left--) {
      if (left === 0 || this.parsedBytes >= MAX_PARSED_BYTES) return ok(false)
      this.caughtUpCount++
      this.#derive(keys[pass.changedKeyCount++] as string)
    }
    return ok(true)
  }

  /** An oversized array may have an entry anywhere in the window. Returns whether all have been read. */
  #readOverflow(): boolean {
    const pass = this.#pass
    const entries = mayHaveOdd(this.#index) ? this.#indexes.readEntries(this.#index, pass.overflow, OVERFLOW_CHUNK) : []
    for (const entry of entries) {
      this.#derive(this.#indexes.keyOf(this.#index, entry))
      pass.overflow = entriesAfter(pass.overflow, entry, false)
      if (this.parsedBytes >= MAX_PARSED_BYTES) return false
    }
    if (entries.length < OVERFLOW_CHUNK) pass.overflow = NO_ENTRIES
    return isEmpty(pass.overflow)
  }

  /** Reads a chunk, and derives its indirect entries. `rest` is the part of the window for which the engine may have more. */
  #readStored(limit: number): JoinedEntries {
    const pass = this.#pass
    const entries = this.#indexes.readEntries(this.#index, pass.stored, limit, this.#reverse)
    const direct: string[] = []
    let handled = 0
    for (const entry of entries) {
      handled++
      if (!isIndirect(entry)) {
        direct.push(entry)
        continue
      }
      this.#derive(this.#indexes.keyOf(this.#index, entry))
      if (this.parsedBytes >= MAX_PARSED_BYTES) break
    }
    const last = entries[handled - 1]
    const isExhausted = last === undefined || (handled === entries.length && handled < limit)
    pass.stored = isExhausted ? NO_ENTRIES : entriesAfter(pass.stored, last, this.#reverse)
    const rest = isEmpty(pass.stored) || last === undefined ? NO_ENTRIES : this.#restAfter(pass.window, last)
    return { entries: direct, rest }
  }

  /** The part of the window for which the engine may have more, after the stored entry `last`. */
  #restAfter(window: EntryInterval, last: string): EntryInterval {
    if (!isIndirect(last)) return entriesAfter(window, last, this.#reverse)
    const start = last.slice(0, MAX_ENTRY_BYTES)
    return entriesAfter(window, this.#reverse ? successor(start) : start, this.#reverse)
  }

  /** Returns the direct entries that count, and the waiting ones before `rest`. */
  #merge(direct: readonly string[], rest: EntryInterval): readonly string[] {
    const pass = this.#pass
    const { window, derivedKeys } = pass
    const isExact = window.from.length <= MAX_ENTRY_BYTES && window.to.length <= MAX_ENTRY_BYTES
    if (derivedKeys.size === 0 && isExact) return direct
    const kept = direct.filter((entry) => hasEntry(window, entry) && !derivedKeys.has(keyOfEntry(this.#index, entry)))
    const passed = pass.waiting.filter((entry) => !hasEntry(rest, entry))
    pass.waiting = pass.waiting.filter((entry) => hasEntry(rest, entry))
    pass.waitingBytes -= sizeOf(passed)
    return this.#inOrder([...kept, ...passed])
  }

  #derive(key: string): void {
    const pass = this.#pass
    if (pass.derivedKeys.has(key)) return
    pass.derivedKeys.add(key)
    for (const entry of this.#entriesOfKey(key)) {
      if (!hasEntry(pass.window, entry)) continue
      pass.waiting.push(entry)
      pass.waitingBytes += entry.length
    }
    if (pass.waitingBytes > MAX_WAITING_BYTES) this.#shortenPass()
  }

  /** Reads a record, and returns its matching entries. */
  #entriesOfKey(key: string): readonly string[] {
    const stored = this.#versionOfKey(key)
    this.readCount++
    this.parsedBytes += stored?.length ?? 0
    const record = parseVersion(stored)?.record
    if (record === undefined) return []
    const { legacyText } = this.#index
    if (legacyText === undefined)
      return matchingEntries(this.#index, key, record, { ...this.#interval, terms: this.#terms })
    const encoded = encodeRecord(this.#index, key, record, legacyText)
    return hasTerms(encoded.elements, this.#terms) ? encodedWithin(encoded, this.#interval) : []
  }

  /** Keeps the nearer half of the waiting entries, and ends the pass with the last of them. */
  #shortenPass(): void {
    const pass = this.#pass
    const ordered = this.#inOrder(pass.waiting)
    pass.waiting = []
    pass.waitingBytes = 0
    for (const entry of ordered) {
      pass.waiting.push(entry)
      pass.waitingBytes += entry.length
      if (pass.waitingBytes < MAX_WAITING_BYTES / 2) continue
      pass.window = entriesThrough(pass.window, entry, this.#reverse)
      pass.stored = intersection(pass.stored, storedInterval(pass.window))
      return
    }
  }

  #inOrder(entries: readonly string[]): readonly string[] {
    const ascending = entries.toSorted()
    return this.#reverse ? ascending.toReversed() : ascending
  }

  #tooOld(): Result<never> {
    const index = describeIndex(this.#index.definition)
    return err(failure('compacted', `${index} has changed too much since revision ${this.#revision}`))
  }
}
