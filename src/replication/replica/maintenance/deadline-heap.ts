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

  const set = (at: number, time: number, id: bigint): void => {
    times[at] = time
    ids[at] = id
  }

  return {
    size: () => times.length,
    next: () => times[0] ?? Number.POSITIVE_INFINITY,
    add(atMs, id) {
      let at = times.length
      while (at > 0) {
        const parent = (at - 1) >> 1
        const time = times[parent] as number
        if (time <= atMs) break
        set(at, time, ids[parent] as bigint)
        at = parent
      }
      set(at, atMs, id)
    },
    take() {
      const first = ids[0] as bigint
      const time = times.pop() as number
      const id = ids.pop() as bigint
      const size = times.length
      if (size === 0) return first
      let at = 0
      for (;;) {
        let child = at * 2 + 1
        if (child >= size) break
        if (child + 1 < size && (times[child + 1] as number) < (times[child] as number)) child++
        const least = times[child] as number
        if (least >= time) break
        set(at, least, ids[child] as bigint)
        at = child
      }
      set(at, time, id)
      return first
    },
  }
}
