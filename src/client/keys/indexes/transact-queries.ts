/** Queries in transaction functions: they see the run's own writes, and each costs the commit one compare. */
import { equalBytes, latin1 } from '../../../platform/base/index.ts'
import type { Compare, KeyValue } from '../../../protocol/etcd/index.ts'
import type { EntryInterval, IndexCompare } from '../../../protocol/wire/index.ts'
import {
  entriesAfter,
  entriesThrough,
  hasEntry,
  INDEX_COMPARE,
  indexedKeys,
  MAX_PAGE_RECORDS,
  nameOfIndex,
} from '../../../protocol/wire/index.ts'
import { neverHolds } from '../messages.ts'
import type { Pair, ReadSet } from '../transact/read-set.ts'
import type { Overlay } from '../transact/write-buffer.ts'
import type { CallOptions } from '../../rpc/index.ts'
import { matchingEntry, returnedEntry, type QueryPlan } from './conditions.ts'
import type { IndexRead, IndexResult } from './index-requests.ts'

export type QueryParts = {
  readonly view: object
  readonly plan: QueryPlan
  readonly read: (read: Omit<IndexRead, 'withIncomplete'>, limits: CallOptions | undefined) => Promise<IndexResult>
}

/** Enumerable, so that shallow copies of a query keep it. */
const QUERY_PARTS: unique symbol = Symbol.for('skein.queryParts')

export const withQueryParts = <T extends object>(query: T, parts: QueryParts): T =>
  Object.assign(query, { [QUERY_PARTS]: parts })

export const queryPartsOf = (query: unknown): QueryParts | undefined =>
  (query as { readonly [QUERY_PARTS]?: QueryParts } | undefined)?.[QUERY_PARTS]

export async function readQuery(
  reads: ReadSet,
  { plan, read }: QueryParts,
  own: Overlay,
  { interval, limit, reverse }: { readonly interval: EntryInterval; readonly limit: number; readonly reverse: boolean },
): Promise<readonly Pair[]> {
  const storedEntries: string[] = []
  const rows: { readonly entry: string; readonly kv: Pair }[] = []
  const add = (kv: KeyValue): void => {
    const entry = returnedEntry(plan, kv)
    storedEntries.push(entry)
    if (!own.hides(latin1(kv.key))) rows.push({ entry, kv })
  }
  let page: IndexResult
  do {
    const last = storedEntries.at(-1)
    const rest = last === undefined ? interval : entriesAfter(interval, last, reverse)
    // Pages grow while the run's own writes hide their records.
    const shape = { limit: Math.min(limit + storedEntries.length, MAX_PAGE_RECORDS), reverse, withCount: false }
    page = await reads.request(async (revision, limits) => read({ ...rest, ...shape, revision }, limits))
    page.kvs.forEach(add)
  } while (page.more && rows.length < limit)

  for (const kv of own.puts) {
    const entry = matchingEntry({ ...plan, interval }, kv)
    if (entry !== undefined) rows.push({ entry, kv })
  }
  const direction = reverse ? -1 : 1
  const found = rows.toSorted((a, b) => (a.entry < b.entry ? -direction : direction)).slice(0, limit)
  const last = found[limit - 1]
  const covered = last === undefined ? interval : entriesThrough(interval, last.entry, reverse)
  const count = storedEntries.filter((entry) => hasEntry(covered, entry)).length
  guard(reads, plan, { ...covered, count, revision: page.revision })
  for (const { kv } of found) reads.newestQueried = Math.max(reads.newestQueried, kv.modRevision ?? 0)
  return found.map(({ kv }) => kv)
}

/** Counts the stored matches. Only a change of their number is a conflict. */
export async function countQuery(reads: ReadSet, { plan, read }: QueryParts): Promise<number> {
  const counting = { ...plan.interval, limit: 0, reverse: false, withCount: true }
  const { count } = await reads.request(async (revision, limits) => read({ ...counting, revision }, limits))
  guard(reads, plan, { ...plan.interval, count, revision: undefined })
  return count
}

function guard(reads: ReadSet, { definition, head }: QueryPlan, read: Omit<IndexCompare, 'definition'>): void {
  const keys = indexedKeys(definition.prefix)
  const index = INDEX_COMPARE.encode({ definition, ...read })
  // A repeated query must not count twice towards the limit of compared entries.
  if (reads.ranges.some(({ compare }) => compare?.index !== undefined && equalBytes(compare.index, index))) return
  const compare: Compare = { ...neverHolds(keys), index }
  reads.ranges.push({ requested: keys, covered: keys, found: [], compare, lockName: nameOfIndex(definition) + head })
}
