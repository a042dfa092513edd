/**
 * How the store keeps a record's entries. Most are stored as they are. The others are indirect: the store also has their
 * record's key, and a scan derives the whole entries from the record. These formats are persisted and frozen.
 *
 *   cut:       the first 1,900 bytes of a longer entry, then the version's revision
 *   overflow:  0xfe, the fields before an oversized array (at most 1,800 bytes), then the version's revision
 *
 * The revision (main and sub) makes the entry unique without a hash. A cut entry sorts correctly against all
 * entries but the cut ones with the same first bytes.
 *
 * A text index has no cut entries.
 */
import { fromLatin1, latin1 } from '../../../platform/base/index.ts'
import type { EncodedRecord, EntryInterval, IndexLayout, IndexRecord, TextLimit } from '../../../protocol/wire/index.ts'
import {
  encodeRecord,
  entriesOfEncoded,
  leadingFields,
  MAX_ENTRY_BYTES,
  NO_WORDS,
  parseIndexedRecord,
  partitionFieldCount,
  scopedKeyOf,
  successor,
} from '../../../protocol/wire/index.ts'
import type { EngineReader } from '../../engine/index.ts'
import { recordReaderOf } from '../tables/record-projection.ts'
import { isTombstone, STORED_HEADER_BYTES, storedValue } from '../version-encoding.ts'

/** A live version. `record` is undefined unless its value is a JSON object. */
export type ParsedVersion = { readonly stored: Uint8Array; readonly record: object | undefined }

/** What one version adds to one index. */
export type Contribution = {
  /** Its entries and markers as the engine has them, without duplicates. */
  readonly stored: readonly string[]
  readonly encoded: EncodedRecord | undefined
  readonly oddity: string | undefined
  readonly isUnreadable: boolean
}

export const OVERFLOW = '\xfe'
const OVERFLOW_HEAD_BYTES = 1_800
/** No other entry is as long. A marker has at most five bytes more than a key. */
const CUT_BYTES = MAX_ENTRY_BYTES + STORED_HEADER_BYTES
const NOTHING: Contribution = { stored: [], encoded: undefined, oddity: undefined, isUnreadable: false }
const UNREADABLE: Contribution = { ...NOTHING, isUnreadable: true }
export const NO_ENTRIES: EntryInterval = { from: '', to: '' }

export const isIndirect = (stored: string): boolean => stored.length === CUT_BYTES || stored.startsWith(OVERFLOW)

export function parseVersion(stored: Uint8Array | undefined): ParsedVersion | undefined {
  return stored === undefined || isTombstone(stored)
    ? undefined
    : { stored, record: parseIndexedRecord(storedValue(stored)) }
}

/** Returns a faster `parseVersion` of live versions, whose results serve only this index. */
export function projectionFor({ paths }: IndexLayout): (stored: Uint8Array) => ParsedVersion | undefined {
  // A text may lie under a key with dots, and costs far more to tokenize than to parse.
  if (paths.some(({ words }) => words !== undefined)) return parseVersion
  const read = recordReaderOf(paths.flatMap(({ steps }) => steps.slice(0, 1)))
  return (stored) => {
    const value = storedValue(stored)
    return { stored, record: read(value, 0, value.length) }
  }
}

/** Only a legacy text index has an entry for each word. */
export function contributionOf(
  index: IndexLayout & Pick<IndexRecord, 'totals'> & { readonly legacyText?: TextLimit | undefined },
  key: string,
  version: ParsedVersion | undefined,
  withWords: boolean = true,
): Contribution {
  if (version === undefined || (index.scope !== undefined && scopedKeyOf(index, key) === undefined)) return NOTHING
  if (version.record === undefined) return UNREADABLE
  const encoded = encodeRecord(index, key, version.record, (withWords && index.legacyText) || NO_WORDS)
  const { oddity } = encoded
  if (oddity === undefined) return { stored: entriesOfEncoded(encoded), encoded, oddity, isUnreadable: false }
  if (index.totals === undefined) return { ...NOTHING, oddity }
  return { stored: storedEntriesOfOdd(encoded, version.stored), encoded, oddity, isUnreadable: false }
}

function storedEntriesOfOdd(
  { markers, head, elements, tail, isOversized }: EncodedRecord,
  version: Uint8Array,
): readonly string[] {
  const revision = latin1(version.subarray(0, STORED_HEADER_BYTES))
  if (isOversized) return [...markers, OVERFLOW + head.slice(0, OVERFLOW_HEAD_BYTES) + revision]
  const entries = elements.map((element) => {
    const entry = head + element + tail
    return entry.length > MAX_ENTRY_BYTES ? entry.slice(0, MAX_ENTRY_BYTES) + revision : entry
  })
  return [...markers, ...new Set(entries)]
}

/** Where the engine has the entries of an interval, but for those of oversized arrays. It may include others. */
export function storedInterval({ from, to }: EntryInterval): EntryInterval {
  if (from >= to) return NO_ENTRIES
  const end = to < OVERFLOW ? to : OVERFLOW
  return {
    from: from.slice(0, MAX_ENTRY_BYTES),
    to: end.length > MAX_ENTRY_BYTES ? successor(end.slice(0, MAX_ENTRY_BYTES)) : end,
  }
}

/** The part of an interval before the overflow entries. */
export const directInterval = ({ from, to }: EntryInterval): EntryInterval => ({
  from,
  to: to < OVERFLOW ? to : OVERFLOW,
})

/** What follows `head` in the first engine keys for which that lies in the interval, or in the last ones in descending order. */
export function readKeys(
  reader: EngineReader,
  head: string,
  { from, to }: EntryInterval,
  limit: number,
  reverse: boolean,
): string[] {
  const rests: string[] = []
  if (from >= to) return rests
  const options = { keysOnly: true, reverse, expected: limit }
  const cursor = reader.scan(fromLatin1(head + from), fromLatin1(head + to), options)
  while (rests.length < limit && cursor.next()) rests.push(latin1(cursor.key, cursor.key.length, head.length))
  cursor.close()
  return rests
}

/** The overflow entries of the records that may have an entry in the interval. */
export function overflowInterval(layout: IndexLayout, { from, to }: EntryInterval): EntryInterval {
  const arrayAt = layout.paths.findIndex(({ isArray }) => isArray)
  if (arrayAt < 0 || from >= to) return NO_ENTRIES
  const earlierFields = partitionFieldCount(layout) + arrayAt
  const start = (bound: string): string => OVERFLOW + leadingFields(bound, earlierFields).slice(0, OVERFLOW_HEAD_BYTES)
  return { from: start(from), to: successor(start(to)) }
}

export type EntryChanges = { readonly removed: readonly string[]; readonly added: readonly string[] }

export function difference(before: readonly string[], after: readonly string[]): EntryChanges {
  if (before.length === 0 || after.length === 0) return { removed: before, added: after }
  if (before.length === 1 && after.length === 1)
    return before[0] === after[0] ? { removed: [], added: [] } : { removed: before, added: after }
  const obsolete = new Set(before)
  const added = after.filter((entry) => !obsolete.delete(entry))
  return { removed: [...obsolete], added }
}
