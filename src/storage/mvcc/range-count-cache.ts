/**
 * Caches the key counts of recently read ranges. etcd's range response counts all matching keys, so paginating would
 * recount the remainder for every page; instead each page caches the count for the next. A count at a revision never
 * changes, so there is no invalidation, only FIFO eviction.
 */
import { latin1 } from '../../platform/base/index.ts'

/** Maximum cached range counts. Each entry holds the range's two keys, up to 4 kB. */
const MAX_ENTRIES = 256
/** Ranges with fewer keys than this are not cached: recounting them is cheap. */
const MIN_CACHED_COUNT = 1_000

export interface RangeCountCache {
  /** Returns the number of keys in `[key, rangeEnd)` at the revision `main`, or undefined if it is not known. */
  get(key: Uint8Array, rangeEnd: Uint8Array, main: number): number | undefined
  note(key: Uint8Array, rangeEnd: Uint8Array, main: number, count: number): void
}

export function createRangeCountCache(): RangeCountCache {
  const counts = new Map<string, number>()
  const nameOf = (key: Uint8Array, rangeEnd: Uint8Array, main: number): string =>
    `${main} ${key.length} ${latin1(key)}${latin1(rangeEnd)}`
  return {
    get: (key, rangeEnd, main) => (counts.size === 0 ? undefined : counts.get(nameOf(key, rangeEnd, main))),
    note(key, rangeEnd, main, count) {
      if (count < MIN_CACHED_COUNT) return
      counts.set(nameOf(key, rangeEnd, main), count)
      const [oldest] = counts.keys()
      if (counts.size > MAX_ENTRIES && oldest !== undefined) counts.delete(oldest)
    },
  }
}
