/**
 * A text index is an inverted index: its array is the record's words. These elements are persisted and frozen.
 *
 *   word:    0x07, its UTF-8, 0x00
 *   filter:  0x06, the filter's position, its value as a field
 *
 * Every record also has the empty word, whose entry gives a search its order and its cursors. A search is an interval of
 * those entries, and terms: a record matches if each term is the start of one of its elements.
 */
import { latin1, utf8 } from '../../platform/base/index.ts'
import { fieldOf, type FieldPath } from './index-fields.ts'
import { visitWords } from './words.ts'

export const FILTER_TAG = '\x06'
export const WORD_TAG = '\x07'
export const WORD_END = '\x00'
export const EMPTY_WORD: string = WORD_TAG + WORD_END

/** Of all text fields of a record together. Later words are not indexed. */
export const MAX_INDEXED_TEXT = { words: 2_000, characters: 100_000 } as const
export const MAX_SEARCH_WORDS = 32

const ASCII_WORD = /^[a-z0-9]*$/

/** The term of all words that begin with `start`. */
export const prefixTerm = (start: string): string => WORD_TAG + (ASCII_WORD.test(start) ? start : latin1(utf8(start)))
export const wordElement = (word: string): string => prefixTerm(word) + WORD_END
export const filterElement = (position: number, encodedValue: string): string =>
  FILTER_TAG + String.fromCharCode(position) + encodedValue

export const isPrefixTerm = (term: string): boolean => term.startsWith(WORD_TAG) && !term.endsWith(WORD_END)

export const hasTerms = (elements: readonly string[], terms: readonly string[]): boolean =>
  terms.every((term) => elements.some((element) => element.startsWith(term)))

/** Visits the words within `MAX_INDEXED_TEXT.characters`, with the position of their field, until `visit` returns false. */
export function visitRecordWords(
  record: unknown,
  texts: readonly FieldPath[],
  visit: (word: string, position: number) => boolean,
): void {
  let charactersLeft: number = MAX_INDEXED_TEXT.characters
  let wantsMore = true
  for (const [position, path] of texts.entries()) {
    const value = fieldOf(record, path)
    const items: readonly unknown[] = Array.isArray(value) ? value : [value]
    for (const item of items) {
      if (typeof item !== 'string') continue
      visitWords(item.slice(0, charactersLeft), (word) => (wantsMore = visit(word, position)))
      charactersLeft -= item.length
      if (!wantsMore || charactersLeft <= 0) return
    }
  }
}

/** The empty word, and then the record's distinct words. */
export function wordElementsOf(record: unknown, texts: readonly FieldPath[]): string[] {
  const words = new Set<string>()
  visitRecordWords(record, texts, (word) => words.add(word).size < MAX_INDEXED_TEXT.words)
  const elements = [EMPTY_WORD]
  for (const word of words) elements.push(wordElement(word))
  return elements
}

export type SearchWord = { readonly word: string; readonly isPrefix: boolean }

/** The first distinct words of what a user has typed. The last is a prefix, as is an unspaced character on its own. */
export function parseSearch(text: string): readonly SearchWord[] {
  const found = new Map<string, SearchWord>()
  const add = (word: string, isPrefix: boolean): void => {
    if (found.get(word)?.isPrefix !== false) found.set(word, { word, isPrefix })
  }
  // Whether it is a prefix depends on what follows.
  let held: string | undefined
  visitWords(text.slice(0, MAX_INDEXED_TEXT.characters), (word, kind) => {
    if (held !== undefined) add(held, false)
    held = undefined
    if (found.size >= MAX_SEARCH_WORDS) return false
    if (kind === 'word') held = word
    else if (kind !== 'last') add(word, kind === 'lone')
    return true
  })
  if (held !== undefined) add(held, true)
  return [...found.values()]
}

export const termOf = ({ word, isPrefix }: SearchWord): string => (isPrefix ? prefixTerm(word) : wordElement(word))
