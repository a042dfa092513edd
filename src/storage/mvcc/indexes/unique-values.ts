/**
 * Enforces unique indexes. The check follows a request's last change, so one transaction can swap values, and a failure
 * rolls it back like any other. Maintenance itself never rejects: splits, rollbacks and restores do not pass through here.
 *
 * Only a value that a put adds to its record counts, so duplicates from before the constraint can still be edited.
 */
import { excerpt, failure, fromLatin1, latin1, text, type Failure } from '../../../platform/base/index.ts'
import type { PutRequest } from '../../../protocol/etcd/index.ts'
import type { EncodedRecord, EntryInterval } from '../../../protocol/wire/index.ts'
import {
  describeIndex,
  encodeRecord,
  entriesAfter,
  entriesWithin,
  parseIndexedRecord,
  successor,
  uniqueValueOf,
  uniqueViolation,
} from '../../../protocol/wire/index.ts'
import type { Work } from '../time-slice.ts'
import { liveVersion } from '../versions.ts'
import { PARSED_BYTES_PER_STEP, type FieldIndex } from './field-index.ts'
import type { FieldIndexes } from './field-indexes.ts'
import { overflowInterval, parseVersion, storedInterval } from './stored-entries.ts'

/** The write in progress. */
export type CheckedWrite = {
  readonly earlier: (key: Uint8Array) => Uint8Array | undefined
  /** Counts work, and pauses if the time slice is used up. */
  readonly spend: (steps: number) => Work<void>
}

/** A put's record has gained these values, which are the starts of its entries. */
type Addition = { readonly index: FieldIndex; readonly values: readonly string[]; readonly isOversized: boolean }

const ENTRIES_PER_READ = 4
const NEWEST = Number.MAX_SAFE_INTEGER

export function isConstrained(indexes: FieldIndexes, key: Uint8Array): boolean {
  return indexes.hasUnique && indexes.uniqueOf(latin1(key)).length > 0
}

/** Call once all of a request's operations have run. */
export function* checkUnique(
  indexes: FieldIndexes,
  puts: readonly PutRequest[],
  write: CheckedWrite,
): Work<Failure | undefined> {
  for (const put of puts) {
    if (!isConstrained(indexes, put.key)) continue
    const before = write.earlier(put.key)
    yield* write.spend(Math.ceil((put.value.length + (before?.length ?? 0)) / PARSED_BYTES_PER_STEP))
    for (const addition of additionsOf(indexes, put, before)) {
      const problem = uncheckable(addition, put.key) ?? (yield* findDuplicate(indexes, addition, put.key, write))
      if (problem !== undefined) return problem
    }
  }
  return undefined
}

/** A transaction across shards must not fail after its prepare, and locks no values. So it cannot add one. */
export function checkAddsNoValue(indexes: FieldIndexes, put: PutRequest): Failure | undefined {
  if (!isConstrained(indexes, put.key)) return undefined
  const [addition] = additionsOf(indexes, put, liveVersion(indexes.reader, indexes.space, put.key, NEWEST))
  if (addition === undefined) return undefined
  const what = `the unique ${fieldNamesOf(addition.index)} of ${excerpt(text(put.key))}`
  return failure(
    'invalid-request',
    `a transaction across partition keys cannot set ${what}: write it in one of its own`,
  )
}

function additionsOf(indexes: FieldIndexes, put: PutRequest, before: Uint8Array | undefined): readonly Addition[] {
  const record = put.ignoreValue ? undefined : parseIndexedRecord(put.value)
  if (record === undefined) return []
  const key = latin1(put.key)
  const oldRecord = parseVersion(before)?.record
  return indexes.uniqueOf(key).flatMap((index) => {
    const now = encodeRecord(index, key, record)
    const kept = keptElements(oldRecord && encodeRecord(index, key, oldRecord), now)
    const added = now.elements.filter((element) => !kept.has(element))
    if (now.isOversized && added.length > 0) return { index, values: [], isOversized: true }
    const values = added.flatMap((element) => uniqueValueOf(index, now.head + element + now.tail) ?? [])
    return values.length === 0 ? [] : { index, values, isOversized: false }
  })
}

const keptElements = (old: EncodedRecord | undefined, now: EncodedRecord): ReadonlySet<string> =>
  new Set(old?.head === now.head && old.tail === now.tail ? old.elements : [])

function uncheckable({ index, isOversized }: Addition, key: Uint8Array): Failure | undefined {
  const cannot = (): string => `cannot write ${excerpt(text(key))}`
  if (isOversized)
    return failure('invalid-request', `${cannot()}: its unique ${fieldNamesOf(index)} has too many elements`)
  // Until the leader has upgraded an index, an odd record has no entries in it.
  if (index.phase.type === 'ready' && index.totals !== undefined) return undefined
  const subject = `${cannot()}: ${describeIndex(index.definition)} is unique`
  return index.phase.type === 'failed'
    ? failure('index-unavailable', `${subject}, and has failed: ${index.phase.reason}`)
    : failure('too-many-requests', `${subject}, and is still being built`)
}

function* findDuplicate(
  indexes: FieldIndexes,
  { index, values }: Addition,
  key: Uint8Array,
  write: CheckedWrite,
): Work<Failure | undefined> {
  for (const value of values) {
    const entries = { from: value, to: successor(value) }
    const search = { indexes, index, entries, key: latin1(key), write }
    const holder =
      (yield* findHolder(search, storedInterval(entries))) ??
      (yield* findHolder(search, overflowInterval(index, entries)))
    if (holder !== undefined) return uniqueViolation(fieldNamesOf(index), text(key), text(fromLatin1(holder)))
  }
  return undefined
}

type Search = {
  readonly indexes: FieldIndexes
  readonly index: FieldIndex
  readonly entries: EntryInterval
  readonly key: string
  readonly write: CheckedWrite
}

/** Cut and overflow entries show only a part of their value, so the record decides. */
function* findHolder({ indexes, index, entries, key, write }: Search, stored: EntryInterval): Work<string | undefined> {
  for (let rest = stored; rest.from < rest.to;) {
    const found = indexes.readEntries(index, rest, ENTRIES_PER_READ)
    yield* write.spend(1 + found.length)
    for (const entry of found) {
      rest = entriesAfter(rest, entry, false)
      const other = indexes.keyOf(index, entry)
      if (other === key || indexes.hasMoved(other)) continue
      const version = parseVersion(liveVersion(indexes.reader, indexes.space, fromLatin1(other), NEWEST))
      if (entriesWithin(index, other, version?.record, entries).length > 0) return other
      yield* write.spend(Math.ceil((version?.stored.length ?? 0) / PARSED_BYTES_PER_STEP))
    }
    if (found.length < ENTRIES_PER_READ) break
  }
  return undefined
}

const fieldNamesOf = ({ paths }: FieldIndex): string => paths.map(({ name }) => name).join(', ')
