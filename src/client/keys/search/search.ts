/** `query.search`. It adds terms to the branches of a query, which is then read like any other. */
import { refuse } from '../../../platform/base/index.ts'
import { filterElement, parseSearch, termOf, wordsOfIndex, type WordsSources } from '../../../protocol/wire/index.ts'
import { MAX_BRANCHES } from '../indexes/branches.ts'
import { CALL_OPTIONS, checkOptionNames, encodeCondition, isPlain, type QueryPlan } from '../indexes/conditions.ts'
import { isOneOf } from '../indexes/operators.ts'
import { createQuery, withFilter, type IndexedView, type QueryHost } from '../indexes/query.ts'
import { atOneRevision, plansOf, type QueryBranch, type Selection } from '../indexes/selection.ts'
import { entryOf } from '../entry.ts'
import { MAX_BEST, selectBest, type RankedSearch } from './best.ts'
import type { Search } from '../indexes/types.ts'

/** The query that `where` has returned. */
export type SearchedQuery<T> = {
  readonly host: QueryHost
  readonly indexed: IndexedView<T>
  readonly selection: Selection
  readonly branchOf: (plan: QueryPlan) => QueryBranch
}

/** Each combination of the filters' values is a list of terms. Without any, nothing matches. */
type FilterTerms = { readonly combinations: readonly (readonly string[])[]; readonly mayOverlap: boolean }

const DEFAULT_BEST = 10

export function createSearch<T>(query: SearchedQuery<T>, text: unknown, given: unknown = {}): Search<T> {
  const { selection, branchOf } = query
  const plans = plansOf(selection)
  const sources = plans[0] && wordsOfIndex(plans[0].layout)
  if (sources === undefined)
    refuse('invalid-request', "search needs a text index, such as view.index([words(['title', 'body']), 'createdMs'])")
  if (typeof text !== 'string')
    refuse('invalid-request', `search takes a string, not ${text === null ? 'null' : typeof text}`)
  const { combinations, mayOverlap } = filterTermsOf(sources, given, plans.length)
  const noBranch = (plan: QueryPlan): QueryBranch => branchOf({ ...plan, interval: { from: plan.head, to: plan.head } })
  const withTerms = (terms: readonly string[]): readonly QueryBranch[] =>
    plans.flatMap((plan) =>
      combinations.length === 0
        ? noBranch(plan)
        : combinations.map((filters) => branchOf({ ...plan, terms: [...terms, ...filters] })),
    )
  const readings = parseSearch(text, sources.edition)
  const branches =
    readings.length === 0 ? plans.map(noBranch) : readings.flatMap((words) => withTerms(words.map(termOf)))
  const searching = { ...selection, branches, mayOverlap: mayOverlap || readings.length > 1 }
  return searchOf(query, { selection: searching, text, readings, sources, withTerms })
}

function searchOf<T>(query: SearchedQuery<T>, search: RankedSearch): Search<T> {
  const { host, indexed } = query
  const { selection } = search
  return {
    ...createQuery(host, indexed, selection),
    filter: (predicate) => searchOf(query, { ...search, selection: withFilter(selection, indexed, predicate) }),
    async best(options = {}) {
      checkOptionNames('search.best', options, ['limit', ...CALL_OPTIONS])
      host.directCalls.checkQuery()
      const { limit = DEFAULT_BEST } = options
      if (!Number.isInteger(limit) || limit < 1 || limit > MAX_BEST)
        refuse('invalid-request', `limit must be a whole number from 1 to ${MAX_BEST}, not ${limit}`)
      const { result } = await atOneRevision(host.live.host, options, (send) => selectBest(search, limit, send))
      return result.map((kv) => entryOf(indexed.codec, indexed.prefix.length, kv))
    },
  }
}

function filterTermsOf({ filters }: WordsSources, given: unknown, branchCount: number): FilterTerms {
  if (!isPlain(given)) refuse('invalid-request', "search takes its filters as an object, such as { status: 'open' }")
  const names = filters.map(({ name }) => name)
  const unknown = Object.keys(given).find((name) => !names.includes(name))
  if (unknown !== undefined)
    refuse('invalid-request', `the index has no filter ${unknown}: words has ${names.join(', ') || 'none'}`)
  let combinations: FilterTerms['combinations'] = [[]]
  let mayOverlap = false
  for (const [position, path] of filters.entries()) {
    if (!Object.hasOwn(given, path.name)) continue
    const condition = given[path.name]
    const values: readonly unknown[] = isOneOf(condition) ? condition.values : [condition]
    const terms = [...new Set(values.map((value) => filterElement(position, encodeCondition(path, value))))].toSorted()
    const count = branchCount * combinations.length * terms.length
    if (count > MAX_BRANCHES)
      refuse('invalid-request', `a query has at most ${MAX_BRANCHES} combinations of oneOf values, not ${count}`)
    combinations = combinations.flatMap((fixed) => terms.map((term) => fixed.concat(term)))
    mayOverlap ||= path.isArray && terms.length > 1
  }
  return { combinations, mayOverlap }
}
