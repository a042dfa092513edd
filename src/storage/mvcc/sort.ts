/**
 * Incremental heapsort, so that no single turn has to sort a whole range. With a limit, the max-heap keeps only the
 * first `limit` entries (top-k). Source: bottom-up heapsort (Wegener 1993), with one comparison per level instead of
 * two.
 */

export interface Sorter<T> {
  add(entry: T): void
  /** Number of entries held for sorting, at most `limit`. */
  size(): number
  /** Continues sorting, one entry per unit of `budget`. Returns true when done. Do not call `add` afterwards. */
  settle(budget: { left: number }): boolean
  /** All entries in order, or the first `limit` of them. Valid after `settle` has returned true. */
  readonly sorted: readonly T[]
}

/** `order` must be a strict total order (no ties). `onDropped` is called for each entry that the limit excludes. */
export function createSorter<T>(
  order: (a: T, b: T) => number,
  limit: number,
  onDropped: (entry: T) => void,
): Sorter<T> {
  const entries: T[] = []
  /** The first `heapSize` entries form the heap. The entries behind them are sorted already. */
  let heapSize = 0

  /** Sift-up: inserts `entry` into the heap at the hole `from`. */
  const siftUp = (entry: T, from: number): void => {
    let at = from
    while (at > 0) {
      const above = (at - 1) >> 1
      if (order(entries[above] as T, entry) > 0) break
      entries[at] = entries[above] as T
      at = above
    }
    entries[at] = entry
  }

  /** Replaces the heap's root: moves the hole down to a leaf along the larger children, then sifts `entry` up. */
  const replaceTop = (entry: T): void => {
    let at = 0
    for (let below = 1; below < heapSize; below = 2 * at + 1) {
      if (below + 1 < heapSize && order(entries[below + 1] as T, entries[below] as T) > 0) below++
      entries[at] = entries[below] as T
      at = below
    }
    siftUp(entry, at)
  }

  return {
    add(entry) {
      if (heapSize < limit) return siftUp(entry, heapSize++)
      const last = entries[0] as T
      if (order(entry, last) > 0) return onDropped(entry)
      replaceTop(entry)
      return onDropped(last)
    },
    size: () => entries.length,
    settle(budget) {
      for (; heapSize > 1 && budget.left > 0; budget.left--) {
        const last = entries[0] as T
        const moved = entries[--heapSize] as T
        replaceTop(moved)
        entries[heapSize] = last
      }
      return heapSize <= 1
    },
    sorted: entries,
  }
}
