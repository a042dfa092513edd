/** The order of stored records, the merge of several results' rows, and plain reads of a table in the order of its keys. */
import { latin1 } from '../../platform/base/index.ts'
import type { KeyValue, RequestOp } from '../../protocol/etcd/index.ts'
import type { RowOrder, RowPosition, Select, SelectCondition } from '../../protocol/wire/index.ts'
import { parseIndexedRecord, positionReaderOf, sortKeyOf } from '../../protocol/wire/index.ts'
import type { SelectResult } from '../keys/indexes/index-requests.ts'
import type { Pair } from '../keys/transact/read-set.ts'
import type { CallOptions } from '../rpc/index.ts'
import { keysOfTable } from './definition.ts'
import type { TableHost } from './host.ts'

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

export const NO_FILTER: Pick<Select, 'conditions' | 'search' | 'isGuarded'> = {
  conditions: [],
  search: undefined,
  isGuarded: false,
}

export const plainPut = (key: Uint8Array, value: Uint8Array, tableGeneration?: number): RequestOp => ({
  type: 'put',
  put: { key, value, lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false, tableGeneration },
})

const BY_KEY: RowOrder = { fields: [], isKeyDescending: false }

export function selectByKey(
  table: string,
  conditions: readonly SelectCondition[],
  limit: number,
  after?: RowPosition,
): Select {
  return { ...NO_FILTER, conditions, table, goal: { type: 'rows', order: BY_KEY, after, limit, sortedLimit: limit } }
}

export type RowSource = {
  readonly host: TableHost
  readonly table: string
  /** Undefined for all. */
  readonly tenant: string | undefined
  readonly limits: () => CallOptions | undefined
}

/** Each page, and in it each shard, has a revision of its own. */
export async function readByKey(
  { host, table, tenant, limits }: RowSource,
  conditions: readonly SelectCondition[],
  limit: number,
  after?: RowPosition,
): Promise<Rows> {
  const select = selectByKey(table, conditions, limit, after)
  const results = await host.indexes.requests.select(keysOfTable(table, tenant), select, 0, limits())
  const { kvs, more } = results.length === 1 ? (results[0] as SelectResult) : merged(BY_KEY, results, limit)
  const last = more ? kvs.at(-1) : undefined
  return { kvs, next: last && positionOf(BY_KEY, last) }
}
