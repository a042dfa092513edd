/** A query of an index that has a predecessor. Each call runs on the edition that answers at that time. */
import type { CallOptions } from '../../rpc/index.ts'
import type { Query, Search } from './types.ts'
import { queryPartsOf, withQueryParts, type QueryParts } from './transact-queries.ts'

/** Resolves with whether the predecessor answers. */
export type ChooseEdition = (options: CallOptions | undefined) => Promise<boolean>

/** `predecessor` is made only if it is needed. `current` has already checked the arguments. */
export function eitherQuery<T>(current: Query<T>, predecessor: () => Query<T>, choose: ChooseEdition): Query<T> {
  const chosen = async (options?: CallOptions): Promise<Query<T>> => ((await choose(options)) ? predecessor() : current)
  const query: Query<T> = {
    filter: (predicate) => eitherQuery(current.filter(predicate), () => predecessor().filter(predicate), choose),
    page: async (options) => (await chosen(options)).page(options),
    first: async (options) => (await chosen(options)).first(options),
    count: async (options) => (await chosen(options)).count(options),
    async *scan(options) {
      yield* (await chosen(options)).scan(options)
    },
    follow: (options) => partsOf(current).follow(options, async () => partsOf(await chosen())),
  }
  return withQueryParts(query, { ...partsOf(current), chosen: async (options) => partsOf(await chosen(options)) })
}

export function eitherSearch<T>(current: Search<T>, predecessor: () => Search<T>, choose: ChooseEdition): Search<T> {
  return {
    ...eitherQuery(current, predecessor, choose),
    filter: (predicate) => eitherSearch(current.filter(predicate), () => predecessor().filter(predicate), choose),
    best: async (options) => ((await choose(options)) ? predecessor() : current).best(options),
  }
}

const partsOf = <T>(query: Query<T>): QueryParts<T> => queryPartsOf(query) as QueryParts<T>
