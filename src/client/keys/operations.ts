/** A view's operation builders for transactions, which apply its codec and key prefix. */
import { EMPTY, refuseMistake } from '../../platform/base/index.ts'
import { RANGE_DEFAULTS, type KeyValue, type PutRequest, type PutResponse } from '../../protocol/etcd/index.ts'
import type { Bytes, Interval } from '../base/bytes.ts'
import { encodeValue, type Codec } from '../base/codec.ts'
import { deletedInterval } from './deleted-range.ts'
import { entryOf, type Entry } from './entry.ts'
import { leaseId, type LeaseName } from '../base/lease-types.ts'
import { checkTtl, type TtlOptions } from '../leases/ttl-leases.ts'
import { keepingTtl, putResponseIn, type ExpiringPut } from './expiring-puts.ts'
import { expected, type Operation } from './transaction.ts'
import { UNIQUE, type Constraint } from './unique/constraints.ts'

/** A key range in a view: a `prefix`, or `from` (inclusive) to `to` (exclusive). `{}` is the whole view. */
export type ViewRange = {
  /** The keys that begin with this. It excludes `from` and `to`. */
  readonly prefix?: Bytes
  /** The first key. */
  readonly from?: Bytes
  /** The first key after the range. */
  readonly to?: Bytes
}

/** The options of a view's `put` and `op.put`. */
export type PutOptions = TtlOptions & {
  /** Attaches the key to this lease. Default: no lease. */
  readonly lease?: LeaseName
  /** Keeps the key's current lease. The key must exist, which `keepTtl` does not require. */
  readonly ignoreLease?: boolean
  /** Also returns the previous entry. */
  readonly previous?: boolean
}

/** A view's builders of operations. An operation has no effect until a transaction commits it. */
export interface Operations<T> {
  /** Writes one key. A `ttlSeconds` counts from the commit. */
  put(key: Bytes, value: T, options?: PutOptions): Operation<{ readonly previous: Entry<T> | undefined }>
  /** Reads one key. */
  get(key: Bytes): Operation<Entry<T> | undefined>
  /** Reads a range in key order, in one response. */
  list(
    range?: ViewRange & { readonly limit?: number; readonly keysOnly?: boolean },
  ): Operation<{ readonly entries: readonly Entry<T>[]; readonly count: number; readonly more: boolean }>
  /** Deletes one key. */
  delete(key: Bytes, options?: DeleteOptions): Operation<Deletion<T>>
  /** Deletes a range; `{}` is the whole view. */
  deleteRange(range: ViewRange, options?: DeleteOptions): Operation<Deletion<T>>
}

/** With `previous` the result has the deleted entries. */
export type DeleteOptions = Pick<PutOptions, 'previous'>

/** The number of deleted keys and, if requested, their entries. */
export type Deletion<T> = {
  /** The number of deleted keys. */
  readonly deleted: number
  /** The deleted entries. Empty without the option `previous`. */
  readonly previous: readonly Entry<T>[]
}

/** Maps a view's relative keys and ranges to full keys under its prefix. */
export type Naming = {
  readonly prefix: Uint8Array
  readonly keyOf: (key: Bytes) => Uint8Array
  /** Prefixes a key that is to be written. Throws `invalid-request` if it is not well-formed Unicode. */
  readonly newKeyOf: (key: Bytes) => Uint8Array
  readonly intervalOf: (range: ViewRange) => Interval
}

export function createOperations<T>(
  codec: Codec<T>,
  naming: Naming,
  space: string,
  constraints: readonly Constraint[] = [],
): Operations<T> {
  const entry = (kv: KeyValue): Entry<T> => entryOf(codec, naming.prefix.length, kv)
  const deletion = (interval: Interval, options: DeleteOptions = {}): Operation<Deletion<T>> => ({
    space,
    request: { type: 'deleteRange', deleteRange: { ...interval, prevKv: options.previous ?? false } },
    read(response) {
      const { deleted, prevKvs } = expected(response, 'deleteRange').deleteRange
      return { deleted, previous: prevKvs.map(entry) }
    },
  })
  return {
    put(key, value, options) {
      const request = putRequest(codec, naming.newKeyOf(key), value, options, constraints)
      const put = withTtl(request, options?.ttlSeconds)
      const resultOf = ({ prevKv }: PutResponse) => ({ previous: prevKv && entry(prevKv) })
      if (options?.keepTtl !== true)
        return {
          space,
          request: { type: 'put', put },
          read: (response) => resultOf(expected(response, 'put').put),
          ...(options?.keepTtl === false && { removesTtl: true }),
        }
      return {
        space,
        request: { type: 'txn', txn: keepingTtl(put) },
        putKeepingTtl: put,
        read: (response) => resultOf(putResponseIn(expected(response, 'txn').txn)),
      }
    },
    get: (key) => ({
      space,
      request: { type: 'range', range: { ...RANGE_DEFAULTS, key: naming.keyOf(key) } },
      read(response) {
        const [kv] = expected(response, 'range').range.kvs
        return kv && entry(kv)
      },
    }),
    list: (range = {}) => ({
      space,
      request: {
        type: 'range',
        range: {
          ...RANGE_DEFAULTS,
          ...naming.intervalOf(range),
          limit: range.limit ?? 0,
          keysOnly: range.keysOnly ?? false,
        },
      },
      read(response) {
        const { kvs, count, more } = expected(response, 'range').range
        return { entries: kvs.map(entry), count, more }
      },
    }),
    delete: (key, options) => deletion({ key: naming.keyOf(key), rangeEnd: EMPTY }, options),
    deleteRange: (range, options) => deletion(deletedInterval(naming.intervalOf, range), options),
  }
}

function withTtl(put: PutRequest, ttlSeconds: number | undefined | null): ExpiringPut {
  if (ttlSeconds === undefined || ttlSeconds === null) return put
  if (put.lease !== 0n || put.ignoreLease)
    refuseMistake(
      'option-ignored',
      'a put has ttlSeconds beside lease or ignoreLease: pass only one of them, or keepTtl with ttlSeconds',
    )
  checkTtl(ttlSeconds)
  return { ...put, ttlSeconds }
}

export function putRequest<T>(
  codec: Codec<T>,
  key: Uint8Array,
  value: T,
  options: PutOptions = {},
  constraints: readonly Constraint[] = [],
): PutRequest {
  return {
    key,
    value: encodeValue(codec, key, value),
    lease: leaseId(options.lease),
    prevKv: options.previous ?? false,
    ignoreValue: false,
    ignoreLease: options.ignoreLease ?? false,
    ...(constraints.length > 0 && { [UNIQUE]: constraints }),
  }
}
