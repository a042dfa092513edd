/**
 * How the engine keeps a record's entries. Most are its keys as they are. The others are indirect: their value is the
 * record's key, and a scan derives the whole entries from the record. These formats are persisted and frozen.
 *
 *   cut:       the first 1,900 bytes of a longer entry, then the version's revision
 *   overflow:  0xfe, the fields before an oversized array (at most 1,800 bytes), then the version's revision
 *
 * The revision (main and sub) makes the engine key unique without a hash. A cut entry sorts correctly against all
 * entries but the cut ones with the same first bytes.
 *
 * A text index has no cut entries, and packs all but its overflow entries into blocks: see posting-blocks.ts.
 */
import { latin1 } from '../../../platform/base/index.ts'
import type { EncodedRecord, EntryInterval, IndexLayout, IndexRecord } from '../../../protocol/wire/index.ts'
import {
  encodeRecord,
  entriesOfEncoded,
  leadingFields,
  MAX_ENTRY_BYTES,
  parseIndexedRecord,
  partitionFieldCount,
  scopedKeyOf,
  successor,
} from '../../../protocol/wire/index.ts'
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

export function contributionOf(
  index: IndexLayout & Pick<IndexRecord, 'totals'>,
  key: string,
  version: ParsedVersion | undefined,
  withWords: boolean = true,
): Contribution {
  if (version === undefined || (index.scope !== undefined && scopedKeyOf(index, key) === undefined)) return NOTHING
  if (version.record === undefined) return UNREADABLE
  const encoded = encodeRecord(index, key, version.record, withWords)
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
