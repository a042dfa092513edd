/**
 * Paginated range reads, as an async iterator.
 *
 * Guarantees: (1) all pages are read at the first page's revision, so each key appears once, in order; (2) a page is
 * about `PAGE_BYTES`, and one that exceeds the response limit is retried smaller; (3) results never mix two states: the
 * iterator throws `compacted` if the revision is compacted, and `wrong-cluster` if the cluster id changes.
 */
import { SkeinError } from '../../platform/base/index.ts'
import { SORT_ORDER, type KeyValue, type RangeRequest, type RangeResponse } from '../../protocol/etcd/index.ts'
import { keyAfter, type Interval } from '../base/bytes.ts'
import { isOtherCluster, otherCluster, type ReadOptions } from '../rpc/index.ts'

const FIRST_PAGE_ENTRIES = 100
const MAX_PAGE_ENTRIES = 10_000
const PAGE_BYTES = 1024 * 1024

/** The options of `scan`. */
export type ScanOptions = ReadOptions & {
  /** The revision to read at. Default: the current revision when the first page is read. */
  readonly revision?: number
  /** The maximum total number of entries. */
  readonly limit?: number
  /** The maximum entries per page, from 1 to 10,000. Default: about 1 MiB per page. */
  readonly pageSize?: number
  /** Reads keys and versions, but not values. */
  readonly keysOnly?: boolean
  /** With `keysOnly`, reports each entry's `valueSizeBytes`. etcd ignores it. */
  readonly withValueSizes?: boolean
  /** Reads from the last key to the first. The range stays the same, and `limit` counts from its end. */
  readonly reverse?: boolean
}

/**
 * Entries in key order, or its reverse. Each `for await` starts over, at the same revision. `timeoutMs` applies per
 * page.
 *
 * ```ts
 * for await (const { key, value } of users.scan({ prefix: 'a' })) console.log(key, value)
 * ```
 */
export interface Scan<E> extends AsyncIterable<E> {
  /** The revision at which the range is read. Undefined before the first page, unless it was given. */
  readonly revision: number | undefined
  /** Iterates over the entries one page at a time. */
  pages(): AsyncIterable<readonly E[]>
  /** Reads everything into one array. Use it only if the range is known to be small. */
  all(): Promise<readonly E[]>
}

export type RangeCall = (
  request: Interval & Partial<Omit<RangeRequest, 'key' | 'rangeEnd'>>,
  options: ReadOptions,
) => Promise<RangeResponse>

export function createScan<E>(
  range: RangeCall,
  interval: Interval,
  options: ScanOptions,
  wrap: (kv: KeyValue) => E,
): Scan<E> {
  const { keysOnly = false, withValueSizes = false } = options
  let { revision } = options
  let clusterId = 0n
  const order = options.reverse === true && { sortOrder: SORT_ORDER.descend }

  async function* pages(): AsyncGenerator<readonly E[], void, undefined> {
    let { key, rangeEnd } = interval
    let left = options.limit ?? Number.POSITIVE_INFINITY
    let size = Math.max(1, options.pageSize ?? FIRST_PAGE_ENTRIES)
    while (left > 0) {
      const limit = Math.min(size, left, MAX_PAGE_ENTRIES)
      const request = { key, rangeEnd, limit, revision: revision ?? 0, withoutCount: true, ...order }
      let response: RangeResponse
      try {
        response = await range({ ...request, keysOnly, ...(withValueSizes && { withValueSizes }) }, options)
      } catch (error) {
        if (!(error instanceof SkeinError) || error.code !== 'request-too-large' || limit === 1) throw error
        size = Math.ceil(limit / 4)
        continue
      }
      const found = response.header?.clusterId ?? 0n
      if (isOtherCluster(clusterId, found)) throw new SkeinError(otherCluster('the scan', clusterId, found))
      clusterId = found
      revision ??= response.header?.revision
      const { kvs } = response
      const last = kvs.at(-1)
      if (last === undefined) return
      // The position comes first, because the caller may change or transfer the page's bytes.
      if (options.reverse === true) rangeEnd = new Uint8Array(last.key)
      else key = keyAfter(last.key)
      if (response.more && options.pageSize === undefined) size = nextSize(kvs)
      left -= kvs.length
      yield kvs.map(wrap)
      if (!response.more) return
    }
  }

  async function* entries(): AsyncGenerator<E, void, undefined> {
    for await (const page of pages()) yield* page
  }

  return {
    get revision() {
      return revision
    },
    pages,
    async all() {
      const all: E[] = []
      for await (const page of pages()) all.push(...page)
      return all
    },
    [Symbol.asyncIterator]: entries,
  }
}

/** Sizes the next page from this page's mean entry size. Grows at most fourfold, as later entries may be larger. */
function nextSize(kvs: readonly KeyValue[]): number {
  let bytes = 0
  for (const kv of kvs) bytes += kv.key.length + kv.value.length + 32
  const fitting = Math.floor((PAGE_BYTES * kvs.length) / Math.max(1, bytes))
  return Math.max(1, Math.min(fitting, kvs.length * 4, MAX_PAGE_ENTRIES))
}
