/** Counts the puts and deletes in a space's uncompacted history, from periodic samples of its store. */

/** Assumed where changes were not counted: the operations of a full transaction. */
const CHANGES_PER_REVISION = 128

type Reading = { readonly revision: number; readonly changeCount: number }

export interface ChangeCounter {
  sample(store: Reading): void
  /** The changes after the revision `compacted`, up to a sampled revision. `compacted` must never decrease. */
  between(compacted: number, through: number): number
}

export function createChangeCounter(): ChangeCounter {
  /** The changes between consecutive samples, oldest first. Undefined if they were not counted. */
  const intervals: { readonly after: number; readonly through: number; readonly changes: number | undefined }[] = []
  let last: Reading | undefined

  return {
    sample({ revision, changeCount }) {
      const after = last?.revision ?? 1
      const counted = changeCount - (last?.changeCount ?? 0)
      // A restart or a Raft snapshot resets the store's counter, which then shows less than a change for each revision.
      const isCounted = last !== undefined && counted >= revision - after
      if (revision > after) intervals.push({ after, through: revision, changes: isCounted ? counted : undefined })
      last = { revision, changeCount }
    },
    between(compacted, through) {
      while ((intervals[0]?.through ?? Number.POSITIVE_INFINITY) <= compacted) intervals.shift()
      let total = 0
      for (const interval of intervals) {
        if (interval.through > through) break
        total += interval.changes ?? (interval.through - Math.max(interval.after, compacted)) * CHANGES_PER_REVISION
      }
      return total
    },
  }
}
