/** What a search asks of a text index, and what its join returns. */
import type { EntryInterval, IndexLayout } from '../../../protocol/wire/index.ts'
import {
  EMPTY_WORD,
  endOfField,
  FILTER_TAG,
  isPrefixTerm,
  leadingFields,
  MAX_SEARCH_WORDS,
  MAX_WORDS_SOURCES,
  partitionFieldCount,
  successor,
  WORD_END,
  WORD_TAG,
  wordsOfIndex,
} from '../../../protocol/wire/index.ts'

export type JoinedEntries = { readonly entries: readonly string[]; readonly rest: EntryInterval }

/** An interval of the empty word's entries, whose records must have the terms. */
export type SearchedInterval = EntryInterval & { readonly terms?: readonly string[] | undefined }

/** The fields of a bound that precede the words. */
export const fieldsBeforeWords = (layout: IndexLayout, bound: string): string =>
  leadingFields(bound, partitionFieldCount(layout) + layout.paths.findIndex(({ isArray }) => isArray))

/** Whether the join can answer it. No client sends another. */
export function isValidSearch(layout: IndexLayout, { from, to, terms = [] }: SearchedInterval): boolean {
  if (terms.length === 0) return true
  if (wordsOfIndex(layout) === undefined || terms.length > MAX_SEARCH_WORDS + MAX_WORDS_SOURCES) return false
  const isElement = (term: string): boolean =>
    (term.startsWith(WORD_TAG) || term.startsWith(FILTER_TAG)) && endOfField(term, 0) === term.length
  if (!terms.every((term) => (isPrefixTerm(term) ? !term.includes(WORD_END) : isElement(term)))) return false
  const head = fieldsBeforeWords(layout, from) + EMPTY_WORD
  return from >= to || (from.startsWith(head) && to <= successor(head))
}
