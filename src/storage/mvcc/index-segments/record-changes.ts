/**
 * What a record contributes to an index in segments. A text index has one entry for it, that of the empty word, and its
 * words and filters are that entry's terms. The sizes are replicated, so they follow from records alone, and are frozen.
 */
import type { IndexLayout, IndexSizes, IndexTotals } from '../../../protocol/wire/index.ts'
import { EMPTY_WORD, encodedWithin, encodeRecord, hasSameFields, hasTerms } from '../../../protocol/wire/index.ts'
import { lengthOfTexts, MARKER, NO_WORDS, wordsOfIndex } from '../../../protocol/wire/index.ts'
import type { Slice } from '../time-slice.ts'
import type { SearchedInterval } from '../indexes/search-join.ts'
import { contributionOf, difference, OVERFLOW, type ParsedVersion } from '../indexes/stored-entries.ts'
import type { SegmentSet } from './segment-set.ts'

export type RecordChange = {
  readonly key: string
  readonly removed: readonly string[]
  readonly added: readonly string[]
  readonly terms: readonly string[]
  /** What it adds to the index's sizes, which may be negative. */
  readonly growth: IndexSizes
}

type TotalIndex = IndexLayout & { readonly totals?: IndexTotals | undefined }

const NO_TERMS: readonly string[] = []
const TERMS_PER_STEP = 8
/** The postings of prose take about half as much as its text. */
const CHARACTERS_PER_BYTE = 2

export const hasWords = (entry: string): boolean => entry[0] !== MARKER && entry[0] !== OVERFLOW

/** The empty word comes first among the elements. */
export const termsOf = (index: IndexLayout, key: string, record: object): readonly string[] =>
  encodeRecord(index, key, record).elements.slice(1)

export function changeOf(
  index: TotalIndex,
  key: string,
  before: ParsedVersion | undefined,
  after: ParsedVersion | undefined,
): RecordChange {
  const [old, now] = [contributionOf(index, key, before, false), contributionOf(index, key, after, false)]
  const words = wordsOfIndex(index)
  const [oldRecord, newRecord] = [old.encoded && before?.record, now.encoded && after?.record]
  const keepsTerms =
    words === undefined ||
    (oldRecord !== undefined && newRecord !== undefined && hasSameFields(index, oldRecord, newRecord))
  const { removed, added } = keepsTerms
    ? difference(old.stored, now.stored)
    : { removed: old.stored, added: now.stored }
  let sizeBytes = 0
  for (const entry of added) sizeBytes += entry.length
  for (const entry of removed) sizeBytes -= entry.length
  if (!keepsTerms) {
    const sizeOfPostings = (record: object | undefined): number =>
      record === undefined ? 0 : Math.ceil(lengthOfTexts(record, words) / CHARACTERS_PER_BYTE)
    sizeBytes += sizeOfPostings(newRecord) - sizeOfPostings(oldRecord)
  }
  const growth = {
    entryCount: added.length - removed.length,
    sizeBytes,
    oddCount: Number(now.oddity !== undefined) - Number(old.oddity !== undefined),
    unreadableCount: Number(now.isUnreadable) - Number(old.isUnreadable),
  }
  const needsTerms = words !== undefined && newRecord !== undefined && added.some(hasWords)
  return { key, removed, added, terms: needsTerms ? termsOf(index, key, newRecord) : NO_TERMS, growth }
}

export function applyChange(slice: Slice, set: SegmentSet, { key, removed, added, terms }: RecordChange): void {
  // Removals come first: other words replace an entry with itself.
  for (const entry of removed) set.remove(slice.writer, entry)
  for (const entry of added) set.add(slice.writer, entry, key, hasWords(entry) ? terms : NO_TERMS)
  slice.left -= removed.length + added.length + Math.floor(terms.length / TERMS_PER_STEP)
}

/** The whole entries of a record that match, as a scan of segments returns them. */
export function matchingEntries(
  index: IndexLayout,
  key: string,
  record: object | undefined,
  interval: SearchedInterval,
): readonly string[] {
  if (record === undefined) return []
  const { terms = NO_TERMS } = interval
  const entries = encodedWithin(encodeRecord(index, key, record, NO_WORDS), interval)
  const isMatch =
    entries.length === 0 || terms.length === 0 || hasTerms([EMPTY_WORD, ...termsOf(index, key, record)], terms)
  return isMatch ? entries : []
}
