/** The public types of the client's KV calls. */
import type {
  CompactionResponse,
  DeleteRangeRequest,
  DeleteRangeResponse,
  KeyValue,
  PutRequest,
  PutResponse,
  RangeRequest,
  RangeResponse,
  TxnRequest,
  TxnResponse,
} from '../../protocol/etcd/index.ts'
import type { Bytes } from '../base/bytes.ts'
import type { LeaseName } from '../base/lease-types.ts'
import type { TtlOptions } from '../leases/ttl-leases.ts'
import type { CallOptions, ReadOptions } from '../rpc/index.ts'
import type { Keys, WriteResponse } from '../base/types.ts'
import type { History, HistoryBounds, HistoryOptions } from './history.ts'
import type { Scan, ScanOptions } from './scan.ts'
import type { Entry } from './entry.ts'
import type { Operation, Transaction } from './transaction.ts'

/** The options of `touch`. */
export type TouchOptions = CallOptions & {
  /**
   * A recently read entry for the key. With it, `touch` skips reading the key and usually needs no round trip. Changes
   * since that read may be missed, but a deleted key is never recreated.
   */
  readonly known?: Pick<Entry<unknown>, 'keyBytes' | 'lease'> | undefined
}

/** A request whose key range is given as `Keys`. */
export type RangeOf<Request> = Omit<Request, 'key' | 'rangeEnd'> & Keys

/** The client's reads and writes of raw keys and values. */
export interface KeyCalls {
  /**
   * Reads a range with all of etcd's options, in one response of at most 64 MiB. Use `scan` for larger ranges.
   *
   * ```ts
   * const { kvs, count } = await client.range({ prefix: 'user/', limit: 10 })
   * ```
   */
  range(request: RangeOf<Partial<RangeRequest>>, options?: ReadOptions): Promise<RangeResponse>
  /**
   * Reads one key, or resolves with undefined. A `serializable` read is served from one server's local replica: faster,
   * but possibly stale.
   *
   * ```ts
   * const found = await client.get('greeting')
   * ```
   */
  get(key: Bytes, options?: ReadOptions & { readonly serializable?: boolean }): Promise<KeyValue | undefined>
  /**
   * Reads a range of any size page by page, in order of key and at one revision.
   *
   * ```ts
   * for await (const { key, value } of client.scan({ prefix: 'user/' })) console.log(key, value)
   * ```
   */
  scan(options: Keys & ScanOptions): Scan<KeyValue>
  /**
   * Reads the change history, from the oldest uncompacted change or from a given time. On etcd this
   * fails with `unimplemented`.
   *
   * ```ts
   * for await (const { timeMs, user, type, kv } of client.history({ prefix: 'config/', withinMs: 3_600_000 }))
   *   console.log(timeMs, user, type, kv.key)
   * ```
   */
  history(options?: HistoryOptions): History
  /** Reports how far back the history reaches. With authentication, name keys that the user may read. */
  historyBounds(options?: Keys & CallOptions): Promise<HistoryBounds>
  /**
   * Writes one key. Limits: 1.5 MiB per request, as in etcd, and 1,900 bytes per key. `prevKv` returns the previous
   * value.
   *
   * ```ts
   * const { revision } = await client.put('greeting', 'hello')
   * ```
   */
  put(
    key: Bytes,
    value: Bytes,
    options?: CallOptions &
      TtlOptions &
      Partial<Pick<PutRequest, 'prevKv' | 'ignoreLease' | 'ignoreValue'>> & {
        /** Attaches the key to this lease. Rejects with `lease-not-found` if the lease does not exist. */
        readonly lease?: LeaseName
      },
  ): Promise<WriteResponse<PutResponse>>
  /** Refreshes a key's TTL. See `View.touch`. */
  touch(key: Bytes, ttlSeconds: number, options?: TouchOptions): Promise<boolean>
  /**
   * Runs any number of operations in order, batched into transactions. On failure, the error's `details.done` counts
   * the applied operations; after `outcome-unknown`, up to `details.maybe` may be applied.
   *
   * ```ts
   * await client.writeMany(list.map((user) => users.op.put(user.name, user)))
   * ```
   */
  writeMany(
    operations: Iterable<Operation<unknown>>,
    options?: CallOptions,
  ): Promise<{ readonly done: number; readonly revision: number }>
  /** Deletes one key. Resolves with false if it did not exist. */
  delete(key: Bytes, options?: CallOptions): Promise<boolean>
  /**
   * Deletes a range. `prevKv` returns the deleted entries.
   *
   * ```ts
   * const { deleted } = await client.deleteRange({ prefix: 'user/' })
   * ```
   */
  deleteRange(
    request: RangeOf<Partial<DeleteRangeRequest>>,
    options?: CallOptions,
  ): Promise<WriteResponse<DeleteRangeResponse>>
  /** Begins a transaction. See `Transaction`. */
  txn(): Transaction
  /** Commits a raw etcd `TxnRequest`. */
  txn(request: TxnRequest, options?: CallOptions): Promise<WriteResponse<TxnResponse>>
  /**
   * Compacts history, so that revisions before this one cannot be read or watched. With `physical`, resolves once they
   * are removed from disk.
   */
  compact(revision: number, options?: CallOptions & { readonly physical?: boolean }): Promise<CompactionResponse>
}
