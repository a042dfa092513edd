/**
 * `search.best`. Servers keep no statistics, so the client reads candidates and ranks them. Whatever it counts is within
 * the query's conditions, so one tenant's records never affect another's ranking.
 */
import { latin1 } from '../../../platform/base/index.ts'
import type { KeyValue } from '../../../protocol/etcd/index.ts'
import {
  firstFieldTerm,
  MAX_SEARCH_WORDS,
  termOf,
  wholeSearchTerm,
  type SearchWord,
  type TextSources,
} from '../../../protocol/wire/index.ts'
import {
  countSelected,
  selectPage,
  type QueryBranch,
  type RowRange,
  type Selection,
  type SendRead,
} from '../indexes/selection.ts'
import { forEachConcurrently } from '../ordered-merge.ts'
import { inverseFrequency, LENGTH_NORMALIZATION, rankByBm25 } from './bm25.ts'

export type RankedSearch = {
  readonly selection: Selection
  readonly text: string
  /** The first is the text as it was typed. */
  readonly readings: readonly (readonly SearchWord[])[]
  readonly sources: TextSources
  /** The branches of the same conditions and filters, with other words. */
  readonly withTerms: (terms: readonly string[]) => readonly QueryBranch[]
}

/** Each read of candidates has as many. */
export const MAX_BEST = 200
/** The fill reads the records of one word after another, until it has read as many. */
const FILL_CANDIDATES = 400

export async function selectBest(search: RankedSearch, limit: number, send: SendRead): Promise<readonly KeyValue[]> {
  const { selection, readings, sources } = search
  const [words = []] = readings
  const last = await selectPage(selection, newest(words.length === 0 ? limit : MAX_BEST), send)
  const older = words.length > 0 && last.next !== undefined ? await olderCandidates(search, last.next, send) : []
  const matches = [...last.rows.map(({ kv }) => kv), ...older]
  // All have every word, so the words' frequencies would tell little.
  const unweighted = [...new Map(readings.flat().map((word) => [word.word, { ...word, weight: 1 }])).values()]
  const ranked = rankByBm25(matches, sources, unweighted, LENGTH_NORMALIZATION.fullMatches).slice(0, limit)
  if (ranked.length === limit || words.length < 2) return ranked
  const partial = await partialMatches(search, matches, send)
  return [...ranked, ...partial.slice(0, limit - ranked.length)]
}

const newest = (limit: number, after?: string): RowRange => ({ after, limit, reverse: true })

/** A page may end early, at its limit of bytes: that bounds the work. */
async function matchesIn(selection: Selection, range: RowRange, send: SendRead): Promise<readonly KeyValue[]> {
  return (await selectPage(selection, range, send)).rows.map(({ kv }) => kv)
}

/** The matches behind a position that would rank high: their first field has all the words, or is the typed text. */
async function olderCandidates(search: RankedSearch, after: string, send: SendRead): Promise<readonly KeyValue[]> {
  const { selection, text, readings, sources, withTerms } = search
  if (sources.edition === 1) return []
  const [typed = []] = readings
  // The words exclude a collision of the checksum.
  const isWhole = withTerms([wholeSearchTerm(text), ...typed.slice(0, MAX_SEARCH_WORDS - 1).map(termOf)])
  const inFirstField = readings.flatMap((words) => withTerms(words.map(firstFieldTerm)))
  const found = new Map<string, KeyValue>()
  for (const branches of sources.texts.length > 1 ? [inFirstField, isWhole] : [isWhole])
    for (const kv of await matchesIn({ ...selection, branches }, newest(MAX_BEST, after), send))
      found.set(latin1(kv.key), kv)
  return [...found.values()]
}

/** Other records with some of the words, best first. Rare words decide the score, so their records are the candidates. */
async function partialMatches(
  { selection, readings: [words = []], sources, withTerms }: RankedSearch,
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
    const found = await matchesIn({ ...selection, branches }, newest(Math.min(left, MAX_BEST)), send)
    for (const kv of found) candidates.set(latin1(kv.key), kv)
    left -= found.length
  }
  for (const { key } of matches) candidates.delete(latin1(key))
  const weighted = counted.map(({ word, isPrefix, count }) => ({
    word,
    isPrefix,
    weight: inverseFrequency(count, total),
  }))
  return rankByBm25([...candidates.values()], sources, weighted, LENGTH_NORMALIZATION.partialMatches)
}
