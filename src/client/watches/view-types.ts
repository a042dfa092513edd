/** The public types of a view: a key prefix with typed values. */
import type { Bytes } from '../base/bytes.ts'
import type { Codec } from '../base/codec.ts'
import type { Entry } from '../keys/entry.ts'
import type { Operations, PutOptions, ViewRange } from '../keys/operations.ts'
import type { Scan, ScanOptions } from '../keys/scan.ts'
import type { TransactCalls, TxRange } from '../keys/transact/types.ts'
import type { Transaction, When } from '../keys/transaction.ts'
import type { TouchOptions } from '../keys/key-types.ts'
import type { CallOptions, ReadOptions } from '../rpc/index.ts'
import type { WatchOptions } from '../base/types.ts'
import type { Index, IndexedField, IndexOptions, Page, PageOptions } from '../keys/indexes/types.ts'
import type { Following, FollowOptions } from '../base/following.ts'

export type { Following, FollowOptions }

/** The options of `with`, where both are optional. */
export type ViewOptions<T> = {
  /** Converts values to and from bytes. Default: `codecs.json()`, or the codec of the enclosing view. */
  readonly codec: Codec<T>
  /** The view's key prefix. It is stripped from the keys that the view returns. */
  readonly prefix?: Bytes
  /**
   * When `update` or `transact` writes back a value that it has read through this view, keeps the stored fields that the
   * schema strips, such as those of a newer release. Default: as in the enclosing view, and otherwise true.
   */
  readonly keepUnknownFields?: boolean
  /**
   * Lists of fields whose values no two records may share, such as `[['email'], ['tenant', 'name']]`. A write of any
   * client that would repeat one rejects with `unique-violation`. Each list is an index. Default: those of the
   * enclosing view, which always apply.
   */
  readonly unique?: readonly (readonly NoInfer<IndexedField<T>>[])[]
  /**
   * Makes the view's indexes and unique fields share one index with those of every other tenant: see `IndexOptions`.
   * Experimental. Default: as in the enclosing view, and otherwise false.
   */
  readonly perPartition?: boolean | string
  /**
   * With false, the view's indexes and unique fields skip keys with a further slash, such as `ann/logins/1`. Experimental.
   * Default: as in the enclosing view, and otherwise true.
   */
  readonly indexNestedKeys?: boolean
}

/** The options of `update`. */
export type UpdateOptions = CallOptions &
  Omit<PutOptions, 'previous'> & {
    /**
     * The number of conflicts after which `update` rejects with `contended`. The client's default timeout then applies
     * to each attempt. Default: as many as fit into the timeout.
     */
    readonly attempts?: number
  }

/** What a view's watch reports, and from which revision. */
export type ViewWatchOptions = ViewRange &
  Omit<WatchOptions, 'key' | 'rangeEnd' | 'prefix'> & {
    /** Watches only this key, instead of a range. */
    readonly key?: Bytes
  }

/** One change of a key in a view. */
export type ViewEvent<T> = {
  /** Whether the key was written or deleted. */
  readonly type: 'put' | 'delete'
  /** The changed entry. For a deletion, only the key and `modRevision` (the deleting revision) are set. */
  readonly entry: Entry<T>
  /**
   * The entry before the change, if `prevKv` was asked for, the key existed, and its earlier revision is not compacted.
   */
  readonly previous: Entry<T> | undefined
}

/** A `Watch` whose events have typed entries. */
export interface ViewWatch<T> extends AsyncIterable<{
  readonly revision: number
  readonly events: readonly ViewEvent<T>[]
}> {
  /** Resolves with the store's revision once the watch is established. */
  readonly started: Promise<number>
  /** The `startRevision` with which to resume after the consumed batches. */
  readonly nextRevision: number | undefined
  /** Closes the watch; its iterator finishes without an error. */
  close(): void
  /** The same as `close`. */
  [Symbol.asyncDispose](): Promise<void>
}

/**
 * Keys under a prefix with typed values. Every method rejects with SkeinError, and with `codec-failed` if the codec
 * throws.
 *
 * ```ts
 * const users = client.with<User>({ prefix: 'user/' })
 * await users.put('ada', { name: 'Ada' })
 * const ada = await users.get('ada')
 * console.log(ada?.value.name)
 * ```
 */
export interface View<T> extends TransactCalls {
  /** Reads one key, or resolves with undefined. For `serializable`, see `Client.get`. */
  get(key: Bytes, options?: ReadOptions & { readonly serializable?: boolean }): Promise<Entry<T> | undefined>
  /**
   * Writes one key. That removes its TTL, unless there is `keepTtl` or `ttlSeconds`.
   *
   * ```ts
   * await users.put('ada', { name: 'Ada' }, { ttlSeconds: 3_600 })
   * ```
   */
  put(
    key: Bytes,
    value: T,
    options?: CallOptions & PutOptions,
  ): Promise<{ readonly revision: number; readonly previous: Entry<T> | undefined }>
  /**
   * Extends a key's TTL to this many seconds from now. Costs a read, plus a write only if the key would expire much
   * sooner. Resolves with false if the key does not exist.
   */
  touch(key: Bytes, ttlSeconds: number, options?: TouchOptions): Promise<boolean>
  /** Reads any number of keys at one revision. Results are in the order given, with undefined for missing keys. */
  getMany(keys: readonly Bytes[], options?: ReadOptions): Promise<readonly (Entry<T> | undefined)[]>
  /** Deletes one key. Resolves with false if it did not exist. */
  delete(key: Bytes, options?: CallOptions): Promise<boolean>
  /** Deletes a key range (`{}` is the whole view) and resolves with the number of deleted keys. */
  deleteRange(range: ViewRange, options?: CallOptions): Promise<number>
  /** The same in batches, between which other calls are served. It is not atomic, and `timeoutMs` applies to each batch. */
  deleteMany(range: ViewRange, options?: CallOptions): Promise<number>
  /** Reads entries in key order or its `reverse`, at one revision, page by page. Without a range it reads the whole view. */
  scan(options?: ViewRange & ScanOptions & Pick<TxRange, 'after'>): Scan<Entry<T>>
  /** Reads one page in key order. Its `next` is its last key. */
  page(options?: ViewRange & PageOptions & CallOptions): Promise<Page<T>>
  /**
   * Declares a secondary index on fields of the view's JSON records, without a request. Its first query builds it.
   *
   * ```ts
   * const byName = users.index(['name'])
   * const { entries, next } = await byName.where({ name: startsWith('A') }).page({ limit: 50 })
   * ```
   */
  index<const Fields extends readonly IndexedField<T>[]>(fields: Fields, options?: IndexOptions): Index<T, Fields>
  /** Watches one key or a range, and the whole view if neither is given. */
  watch(options?: ViewWatchOptions): ViewWatch<T>
  /**
   * Keeps a live local copy of a key: `current` has its value, and the iterator yields every change.
   *
   * ```ts
   * const theme = settings.follow('theme')
   * await theme.ready
   * console.log(theme.current)
   * for await (const value of theme) console.log('it is', value)
   * ```
   */
  follow(key: Bytes, options?: FollowOptions): Following<T | undefined>
  /** Like `follow`, for a range or the whole view, as a map of values by key. Each map is the state at one revision. */
  followAll(range?: ViewRange, options?: FollowOptions): Following<ReadonlyMap<string, T>>
  /**
   * Read-modify-write with compare-and-swap. After a conflict it backs off and tries again, until its timeout or
   * `attempts` makes it reject with `contended`. One client's updates of a key take turns, and so never conflict.
   *
   * `change` gets undefined for a missing key, and returns undefined to write nothing. Resolves with the resulting
   * value and revision. Rejects with `outcome-unknown` if the write may have been applied.
   *
   * The key keeps its TTL or lease. `ttlSeconds` or `lease` replaces it, and `keepTtl: false` removes it.
   *
   * ```ts
   * await stock.update('apples', (count = 0) => count - 1)
   * ```
   */
  update(
    key: Bytes,
    change: (current: T | undefined) => T | undefined,
    options?: UpdateOptions,
  ): Promise<{ readonly value: T | undefined; readonly revision: number }>
  /** Builds transaction compares on this key. */
  when(key: Bytes): When<T>
  /** Builds transaction operations on this view. */
  readonly op: Operations<T>
  /** Begins a transaction, which may use conditions and operations of any view. */
  txn(): Transaction
  /**
   * Returns a nested view. Its prefix is appended to this view's, and its codec defaults to this view's.
   *
   * ```ts
   * const admins = users.with({ prefix: 'admin/' })
   * ```
   */
  with<U = T>(options: Partial<ViewOptions<U>>): View<U>
}
