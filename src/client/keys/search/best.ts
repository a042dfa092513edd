/**
 * `search.best`. Servers keep no statistics, so the client reads candidates and ranks them. Whatever it counts is within
 * the query's conditions, so one tenant's records never affect another's ranking.
 */
import { latin1 } from '../../../platform/base/index.ts'
import type { KeyValue } from '../../../protocol/etcd/index.ts'
import { termOf, type FieldPath, type SearchWord } from '../../../protocol/wire/index.ts'
import { countSelected, selectPage, type QueryBranch, type Selection, type SendRead } from '../indexes/selection.ts'
import { forEachConcurrently } from '../ordered-merge.ts'
import { inverseFrequency, LENGTH_NORMALIZATION, rankByBm25 } from './bm25.ts'

export type RankedSearch = {
  readonly selection: Selection
  readonly words: readonly SearchWord[]
  readonly texts: readonly FieldPath[]
  /** The branches of the same conditions and filters, with other words. */
  readonly withTerms: (terms: readonly string[]) => readonly QueryBranch[]
}

/** As many matches are ranked. */
export const MAX_BEST = 200
/** The fill reads the records of one word after another, until it has read as many. */
const FILL_CANDIDATES = 400

export async function selectBest(search: RankedSearch, limit: number, send: SendRead): Promise<readonly KeyValue[]> {
  const { selection, words, texts } = search
  const matches = await lastMatches(selection, words.length === 0 ? limit : MAX_BEST, send)
  // All have every word, so the words' frequencies would tell little.
  const unweighted = words.map((word) => ({ ...word, weight: 1 }))
  const ranked = rankByBm25(matches, texts, unweighted, LENGTH_NORMALIZATION.fullMatches).slice(0, limit)
  if (ranked.length === limit || words.length < 2) return ranked
  const partial = await partialMatches(search, matches, send)
  return [...ranked, ...partial.slice(0, limit - ranked.length)]
}

/** In descending order. A page may end early, at its limits of bytes and of filtered records: that bounds the work. */
async function lastMatches(selection: Selection, limit: number, send: SendRead): Promise<readonly KeyValue[]> {
  const { rows } = await selectPage(selection, { after: undefined, limit, reverse: true }, send)
  return rows.map(({ kv }) => kv)
}

/** Other records with some of the words, best first. Rare words decide the score, so their records are the candidates. */
async function partialMatches(
  { selection, words, texts, withTerms }: RankedSearch,
  matches: readonly KeyValue[],
  send: SendRead,
): Promise<readonly KeyValue[]> {
  // Estimates are enough, so the servers count, without the client's filter.
  const countOf = async (terms: readonly string[]): Promise<number> =>
    countSelected({ ...selection, branches: withTerms(terms), mayOverlap: false, accepts: undefined }, send)
  const counted = words.map((word) => ({ ...word, count: 0 }))
  await forEachConcurrently(counted, async (word) => {
    word.count = await countOf([termOf(word)])
  })
  const rarestFirst = counted.filter(({ count }) => count > matches.length).toSorted((a, b) => a.count - b.count)
  if (rarestFirst.length === 0) return []

  const total = await countOf([])
  const candidates = new Map<string, KeyValue>()
  let left = FILL_CANDIDATES
  for (const word of rarestFirst) {
    if (left <= 0) break
    const branches = withTerms([termOf(word)])
    const found = await lastMatches({ ...selection, branches }, Math.min(left, MAX_BEST), send)
    for (const kv of found) candidates.set(latin1(kv.key), kv)
    left -= found.length
  }
  for (const { key } of matches) candidates.delete(latin1(key))
  const weighted = counted.map(({ word, isPrefix, count }) => ({
    word,
    isPrefix,
    weight: inverseFrequency(count, total),
  }))
  return rankByBm25([...candidates.values()], texts, weighted, LENGTH_NORMALIZATION.partialMatches)
}
