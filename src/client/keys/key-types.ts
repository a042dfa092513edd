/** The calls about keys as applications see them. */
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
} from '../../messages/index.ts'
import type { Bytes } from '../bytes.ts'
import type { LeaseName } from '../lease.ts'
import type { TtlOptions } from '../leases/ttl-leases.ts'
import type { CallOptions, Keys, ReadOptions, WriteAnswer } from '../types.ts'
import type { History, HistoryOptions } from './history.ts'
import type { Scan, ScanOptions } from './scan.ts'
import type { Entry } from './entry.ts'
import type { Operation, Transaction } from './transaction.ts'

export type TouchOptions = CallOptions & {
  /**
   * The key's entry, if it was read a moment ago. It saves the read, so that most calls ask no server. What has happened
   * to the key since then may go unnoticed, but a deleted key is never brought back.
   */
  readonly known?: Pick<Entry<unknown>, 'keyBytes' | 'lease'> | undefined
}

/** A request about keys. */
type RangeOf<Request> = Omit<Request, 'key' | 'rangeEnd'> & Keys

export interface KeyCalls {
  /**
   * Reads a range with all options of etcd. The whole answer comes at once and may have 64 MiB. Use `scan` for ranges
   * that may be larger.
   *
   * ```ts
   * const { kvs, count } = await client.range({ prefix: 'user/', limit: 10 })
   * ```
   */
  range(request: RangeOf<Partial<RangeRequest>>, options?: ReadOptions): Promise<RangeResponse>
  /**
   * Reads one key. Resolves with undefined if it does not exist. With `serializable` one server answers from its own
   * copy, which is quicker and may be out of date.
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
   * Reads what has changed in the past, from the oldest change that is not compacted, or from a time on. Servers know
   * when keys changed since the upgrade to 0.3.0 was finished. etcd does not, and answers with `unimplemented`.
   *
   * ```ts
   * for await (const { timeMs, user, type, kv } of client.history({ prefix: 'config/', withinMs: 3_600_000 }))
   *   console.log(timeMs, user, type, kv.key)
   * ```
   */
  history(options?: HistoryOptions): History
  /**
   * Writes one key. The request may have 1.5 MiB, as in etcd, and the key 1,900 bytes. With `prevKv` the answer has
   * what was there before.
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
        /** The key is deleted when this lease ends. Rejects with `lease-not-found`. */
        readonly lease?: LeaseName
      },
  ): Promise<WriteAnswer<PutResponse>>
  /** The same as `View.touch`. */
  touch(key: Bytes, ttlSeconds: number, options?: TouchOptions): Promise<boolean>
  /**
   * Runs any number of operations in their order, as many together as fit into a transaction. If it rejects,
   * `details.done` of the error says how many operations have run. After `outcome-unknown`, up to `details.maybe` may
   * have.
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
   * Deletes a range. With `prevKv` the answer has what was deleted.
   *
   * ```ts
   * const { deleted } = await client.deleteRange({ prefix: 'user/' })
   * ```
   */
  deleteRange(
    request: RangeOf<Partial<DeleteRangeRequest>>,
    options?: CallOptions,
  ): Promise<WriteAnswer<DeleteRangeResponse>>
  /** Begins a transaction. See `Transaction`. */
  txn(): Transaction
  /** Commits a transaction in the form of etcd's messages. */
  txn(request: TxnRequest, options?: CallOptions): Promise<WriteAnswer<TxnResponse>>
  /**
   * Deletes old versions, so that nothing before this revision can be read or watched. With `physical` it resolves when
   * they are gone from the disk.
   */
  compact(revision: number, options?: CallOptions & { readonly physical?: boolean }): Promise<CompactionResponse>
}
