/** The order of stored records, and the merge of several results' rows. */
import { latin1 } from '../../platform/base/index.ts'
import type { KeyValue } from '../../protocol/etcd/index.ts'
import type { RowOrder, RowPosition } from '../../protocol/wire/index.ts'
import { parseIndexedRecord, positionReaderOf, sortKeyOf } from '../../protocol/wire/index.ts'
import type { SelectResult } from '../keys/indexes/index-requests.ts'
import type { Pair } from '../keys/transact/read-set.ts'

/** `next` is the position of the last, if more follow. */
export type Rows = { readonly kvs: readonly KeyValue[]; readonly next: RowPosition | undefined }

export const positionOf = (order: RowOrder, { key, value }: Pair): RowPosition =>
  positionReaderOf(order)({ key: latin1(key), record: parseIndexedRecord(value) ?? {} })

export function inOrder<Found extends Pair>(order: RowOrder, pairs: readonly Found[]): readonly Found[] {
  const read = positionReaderOf(order)
  const sortKeyOfPair = ({ key, value }: Pair): string =>
    sortKeyOf(order, read({ key: latin1(key), record: parseIndexedRecord(value) ?? {} }))
  const keyed = pairs.map((pair) => ({ pair, sortKey: sortKeyOfPair(pair) }))
  return keyed.toSorted((a, b) => (a.sortKey < b.sortKey ? -1 : 1)).map(({ pair }) => pair)
}

/** A shard that has more may have any of those after its last. */
export function merged(
  order: RowOrder,
  results: readonly SelectResult[],
  limit: number,
): Pick<SelectResult, 'kvs' | 'more'> {
  const lasts = new Set(results.flatMap(({ kvs, more }) => (more ? kvs.slice(-1) : [])))
  const all = inOrder(
    order,
    results.flatMap(({ kvs }) => kvs),
  )
  const known = all.findIndex((kv) => lasts.has(kv)) + 1 || all.length
  const kvs = all.slice(0, Math.min(known, limit))
  return { kvs, more: lasts.size > 0 || kvs.length < all.length }
}
