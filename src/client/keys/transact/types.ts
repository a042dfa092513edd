/** The public types of transaction functions. */
import type { Bytes } from '../../base/bytes.ts'
import type { PageOptions, Query } from '../indexes/types.ts'
import type { CallOptions } from '../../rpc/index.ts'
import type { Operations, ViewRange } from '../operations.ts'
import type { Operation } from '../transaction.ts'

/** A view of the transaction's space, strong or sharded. */
export type TxView<T> = {
  /** The view's operation builders, which give it its type. */
  readonly op: Operations<T>
}

/** A table or its query, as a transaction reads it. */
export interface TxRecords<Found> {
  /** Gives it its type. */
  first(): Promise<Found | undefined>
}

/** A table without tenants, or one tenant's records. */
export interface TxTable<Found> {
  /** Gives it its type. */
  get(id: string): Promise<Found | undefined>
  /** Tells it from a view. */
  readonly insert: unknown
}

/** The keys that `tx.range` reads. `{}` is the whole view. */
export type TxRange = ViewRange & {
  /** The maximum number of entries. Keys beyond the last one cause no conflict. Default: no limit. */
  readonly limit?: number
  /** Reads in descending key order. Default: false. */
  readonly reverse?: boolean
  /** Continues after this key, in the direction of the read. */
  readonly after?: Bytes | null | undefined
}

/** What a transaction function reads and writes through. Its reads see its own puts and deletes. */
export interface Tx {
  /** Reads a table's record, or resolves with undefined. */
  get<Found>(table: TxTable<Found>, id: string): Promise<Found | undefined>
  /** Reads a key's value, or resolves with undefined. */
  get<T>(view: TxView<T>, key: Bytes): Promise<T | undefined>
  /** Reads a table's records in the order given, with undefined for missing ones. */
  getMany<Found>(table: TxTable<Found>, ids: readonly string[]): Promise<(Found | undefined)[]>
  /** Reads values in the order given, with undefined for missing keys. */
  getMany<T>(view: TxView<T>, keys: readonly Bytes[]): Promise<(T | undefined)[]>
  /**
   * Reads a range in key order. An insertion into it is a conflict too.
   *
   * ```ts
   * const firstTen = await client.transact(async (tx) => tx.range(users, { prefix: 'a', limit: 10 }))
   * ```
   */
  range<T>(view: TxView<T>, range?: TxRange): Promise<{ readonly key: string; readonly value: T }[]>
  /** Reads the matches of an index's query, by default all. A record that comes to match is a conflict too. */
  range<T>(
    query: Query<T>,
    options?: Omit<PageOptions, 'count'>,
  ): Promise<{ readonly key: string; readonly value: T }[]>
  /** Reads the matches of a table's query, by default all. A change of any record that it has examined is a conflict. */
  range<Found>(query: TxRecords<Found>, options?: Pick<PageOptions, 'limit' | 'after'>): Promise<Found[]>
  /** Reads the first match of a query, or resolves with undefined. A record that comes to precede it is a conflict too. */
  first<T>(
    query: Query<T>,
    options?: Pick<PageOptions, 'reverse'>,
  ): Promise<{ readonly key: string; readonly value: T } | undefined>
  /** Reads the first match of a table's query, or resolves with undefined. */
  first<Found>(query: TxRecords<Found>): Promise<Found | undefined>
  /** Counts the matches of a query, or the keys of a view's range. The commit fails if their number has changed. */
  count<T>(source: Query<T> | TxView<T> | TxRecords<T>, range?: ViewRange): Promise<number>
  /** Adds operations of views and queues to the commit. The last put or delete of a key wins. */
  do(...operations: readonly Operation<unknown>[]): void
}

/** It may run several times, so it should have no effects but those of `tx.do`. */
export type TransactionFunction<R> = (tx: Tx) => R | Promise<R>

/** Transactions that read before they write. */
export interface TransactCalls {
  /**
   * Runs a function as a strictly serializable transaction, and resolves with its value. If it throws, nothing is
   * written. Conflicts and outages run it again until `timeoutMs`, and at most one run commits. Only after
   * `outcome-unknown`, or a `timed-out` that is not `retryable`, may a rejected call have committed.
   *
   * ```ts
   * const left = await client.transact(async (tx) => {
   *   const count = (await tx.get(stock, 'apples')) ?? 0
   *   if (count < 1) throw new Error('sold out')
   *   tx.do(stock.op.put('apples', count - 1))
   *   return count - 1
   * })
   * ```
   */
  transact<R>(body: TransactionFunction<R>, options?: CallOptions): Promise<R>
}
