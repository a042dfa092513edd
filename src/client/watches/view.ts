/** A view: the keys under a prefix, with values that a codec encodes and decodes. */
import type { Bytes } from '../bytes.ts'
import type { Codec } from '../codec.ts'
import type { Entry } from '../keys/entry.ts'
import type { Operations, PutOptions, ViewRange } from '../keys/operations.ts'
import type { Scan, ScanOptions } from '../keys/scan.ts'
import type { Transaction, When } from '../keys/transaction.ts'
import type { TtlOptions } from '../leases/ttl-leases.ts'
import type { TouchOptions } from '../keys/key-types.ts'
import type { CallOptions, ReadOptions, WatchOptions } from '../types.ts'

export type ViewOptions<T> = {
  readonly codec: Codec<T>
  /** All keys of the view begin with it, and the view leaves it out of the names that it returns. */
  readonly prefix?: Bytes
}

export type ViewWatchOptions = ViewRange & Omit<WatchOptions, 'key' | 'rangeEnd' | 'prefix'> & { readonly key?: Bytes }

export type ViewEvent<T> = {
  readonly type: 'put' | 'delete'
  /** A deletion has only the key and, as `modRevision`, the revision that deleted it. Its value cannot be read. */
  readonly entry: Entry<T>
  /**
   * The entry before the change, if `prevKv` was asked for, the key existed, and its earlier revision is not compacted.
   */
  readonly previous: Entry<T> | undefined
}

/** The same as Watch, with entries. */
export interface ViewWatch<T> extends AsyncIterable<{
  readonly revision: number
  readonly events: readonly ViewEvent<T>[]
}> {
  readonly started: Promise<number>
  readonly nextRevision: number | undefined
  close(): void
  [Symbol.asyncDispose](): Promise<void>
}

/** `T` is a value, or a map of values by key. */
export interface Following<T> extends AsyncIterable<T> {
  /** The latest state that this client knows, which can be read without waiting. It has no value until `ready`. */
  readonly current: T
  /** Resolves when `current` has the state at the beginning. Rejects if that cannot be read. */
  readonly ready: Promise<void>
  /** Stops following, and ends loops over this object. */
  close(): void
  /** The same as `close`. */
  [Symbol.asyncDispose](): Promise<void>
}

export type FollowOptions = {
  /**
   * Called if a value cannot be decoded, in which case the last good one stays, and with the error that ends the
   * following.
   */
  readonly onError?: (error: unknown) => void
}

/**
 * Keys under a prefix with typed values. Every method rejects with SkeinError, and with `codec-failed` if the codec
 * throws.
 *
 * ```ts
 * const users = client.with({ codec: codecs.json<User>(), prefix: 'user/' })
 * await users.put('ada', { name: 'Ada' })
 * const ada = await users.get('ada')
 * console.log(ada?.value.name)
 * ```
 */
export interface View<T> {
  /** Resolves with undefined if the key does not exist. `serializable` is explained at `Client.get`. */
  get(key: Bytes, options?: ReadOptions & { readonly serializable?: boolean }): Promise<Entry<T> | undefined>
  put(
    key: Bytes,
    value: T,
    options?: CallOptions & PutOptions & TtlOptions,
  ): Promise<{ readonly revision: number; readonly previous: Entry<T> | undefined }>
  /**
   * Lets a key live for this many seconds from now. This costs a read, and a write only if the key would end much
   * earlier. Resolves with false if the key does not exist.
   */
  touch(key: Bytes, ttlSeconds: number, options?: TouchOptions): Promise<boolean>
  /** Reads any number of keys at one revision, in the order of the keys. What does not exist is undefined. */
  getMany(keys: readonly Bytes[], options?: ReadOptions): Promise<readonly (Entry<T> | undefined)[]>
  /** Deletes one key. Resolves with false if it did not exist. */
  delete(key: Bytes, options?: CallOptions): Promise<boolean>
  /** Resolves with the number of deleted keys. `{}` is the whole view. */
  deleteRange(range: ViewRange, options?: CallOptions): Promise<number>
  /** Reads entries in order of key, at one revision, page by page. Without a range it reads the whole view. */
  scan(options?: ViewRange & ScanOptions): Scan<Entry<T>>
  /** Watches one key or a range, and the whole view if neither is given. */
  watch(options?: ViewWatchOptions): ViewWatch<T>
  /**
   * Follows a key: its present value can be read without waiting, and the iterator yields every change.
   *
   * ```ts
   * const theme = settings.follow('theme')
   * await theme.ready
   * console.log(theme.current)
   * for await (const value of theme) console.log('it is', value)
   * ```
   */
  follow(key: Bytes, options?: FollowOptions): Following<T | undefined>
  /** Follows a range, or the whole view, as a map of values by key. */
  followAll(range?: ViewRange, options?: FollowOptions): Following<ReadonlyMap<string, T>>
  /**
   * Reads a value, changes it, and writes it unless another client has written meanwhile. In that case it begins again,
   * up to 16 times, and then rejects with `contended`.
   *
   * `change` gets undefined if the key does not exist, and returns undefined to change nothing. Rejects with
   * `outcome-unknown` if the write may have taken effect. Resolves with the value and revision that the key has then.
   *
   * ```ts
   * await stock.update('apples', (count = 0) => count - 1)
   * ```
   */
  update(
    key: Bytes,
    change: (current: T | undefined) => T | undefined,
    options?: CallOptions & Pick<PutOptions, 'lease' | 'ignoreLease'> & { readonly attempts?: number },
  ): Promise<{ readonly value: T | undefined; readonly revision: number }>
  /** The conditions that a transaction can have on this key. */
  when(key: Bytes): When<T>
  /** The operations that a transaction can have on this view. */
  readonly op: Operations<T>
  /** Begins a transaction, which may use conditions and operations of any view. */
  txn(): Transaction
}
