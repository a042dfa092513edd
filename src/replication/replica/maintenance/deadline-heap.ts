/**
 * A binary heap of ids, ordered by the time at which each is due. An id may be in it more than once. The caller skips
 * outdated entries.
 */

export interface Deadlines {
  size(): number
  /** The earliest deadline, or Infinity if the heap is empty. */
  next(): number
  add(atMs: number, id: bigint): void
  /** Removes and returns the id that is due next. The heap must not be empty. */
  take(): bigint
}

export function createDeadlines(): Deadlines {
  const times: number[] = []
  const ids: bigint[] = []

  const set = (index: number, time: number, id: bigint): void => {
    times[index] = time
    ids[index] = id
  }

  return {
    size: () => times.length,
    next: () => times[0] ?? Number.POSITIVE_INFINITY,
    add(atMs, id) {
      let index = times.length
      while (index > 0) {
        const parent = (index - 1) >> 1
        const time = times[parent] as number
        if (time <= atMs) break
        set(index, time, ids[parent] as bigint)
        index = parent
      }
      set(index, atMs, id)
    },
    take() {
      const first = ids[0] as bigint
      const time = times.pop() as number
      const id = ids.pop() as bigint
      const size = times.length
      if (size === 0) return first
      let index = 0
      for (;;) {
        let child = index * 2 + 1
        if (child >= size) break
        if (child + 1 < size && (times[child + 1] as number) < (times[child] as number)) child++
        const least = times[child] as number
        if (least >= time) break
        set(index, least, ids[child] as bigint)
        index = child
      }
      set(index, time, id)
      return first
    },
  }
}
