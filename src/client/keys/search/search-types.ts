/** The public types of text search. */
import type { CallOptions } from '../../rpc/index.ts'
import type { Entry } from '../entry.ts'
import type { OneOf } from '../indexes/operators.ts'
import type { IndexedPath, IndexValue, Query } from '../indexes/types.ts'
import type { WordsField } from './words-field.ts'

/** Values for any of the `filters` of an index's `words`. */
export type SearchFilters<T, Fields extends readonly string[]> = {
  readonly [
    Field in string extends Fields[number]
      ? string
      : IndexedPath<Extract<Fields[number], WordsField>['filterFields'][number]> as Field extends `${infer Name}[]`
      ? Name
      : Field
  ]?: IndexValue<T, Field> | OneOf<IndexValue<T, Field>>
}

/** The result of `where`. */
export interface SearchableQuery<T, Fields extends readonly string[] = readonly string[]> extends Query<T> {
  /**
   * Returns the query of the matches that have all words of a text, the last as a prefix. Any text is valid, and one
   * without words matches all. The index needs `words`. Experimental.
   *
   * ```ts
   * const { entries } = await users.index([words(['name'])]).where().search('ann le').page({ limit: 20 })
   * ```
   */
  search(text: string, filters?: SearchFilters<T, Fields>): Search<T>
}

/** How many records `best` returns. */
export type BestOptions = {
  /** The maximum number of entries, up to 200. Default: 10. */
  readonly limit?: number
}

/** A query by words. Its pages are in the order of the index's fields, and `best` ranks. */
export interface Search<T> extends Query<T> {
  /** Returns the search of the matches that a function accepts. The client runs it on each record that it reads. */
  filter(predicate: (value: T, key: string) => unknown): Search<T>
  /**
   * Reads the most relevant of the last 200 matches, by BM25. If too few records have all words, those with some of the
   * rarest follow them.
   */
  best(options?: BestOptions & CallOptions): Promise<readonly Entry<T>[]>
}
