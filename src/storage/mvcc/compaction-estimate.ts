/** Predicts which of a space's records a compaction would remove, without running it. */
import { isNewestKey, recordKindOf, revisionMain } from './key-layout.ts'
import { isTombstone, storedMain } from './version-encoding.ts'

/** Returns a test for the records of a space, in key order: whether a compaction at `revision` removes this one. */
export function removedByCompaction(revision: number): (key: Uint8Array, value: Uint8Array) => boolean {
  /** Whether the version that the current key had at `revision` has been passed. Versions come newest first. */
  let isSuperseded = false
  return (key, value) => {
    const kind = recordKindOf(key)
    if (kind === 'revision') return revisionMain(key) < revision
    if (kind !== 'version') return false
    if (isNewestKey(key)) isSuperseded = false
    if (storedMain(value) > revision) return false
    const isRemoved = isSuperseded || isTombstone(value)
    isSuperseded = true
    return isRemoved
  }
}

const BUCKETS = 256

/** A histogram of a space's history: how many bytes a compaction at each revision would remove. */
export class HistorySizes {
  readonly #after: number
  readonly #through: number
  readonly #revisionsPerBucket: number
  readonly #buckets = new Float64Array(BUCKETS)
  /** The revision of the last version that was added. Versions come newest first, so it has superseded the next. */
  #previous = 0

  constructor({ compactedRevision, revision }: { readonly compactedRevision: number; readonly revision: number }) {
    this.#after = compactedRevision
    this.#through = revision
    this.#revisionsPerBucket = Math.max(1, Math.ceil((revision - compactedRevision) / BUCKETS))
  }

  /** Call it for the records of the space, in key order. */
  add(key: Uint8Array, value: Uint8Array): void {
    if (recordKindOf(key) !== 'version') return
    const supersededAt = isNewestKey(key) ? Number.POSITIVE_INFINITY : this.#previous
    this.#previous = storedMain(value)
    const removedAt = isTombstone(value) ? storedMain(value) : supersededAt
    if (removedAt <= this.#after || removedAt > this.#through) return
    const bucket = Math.floor((removedAt - this.#after - 1) / this.#revisionsPerBucket)
    // The version's entry in the revision index is about as long as its key.
    this.#buckets[bucket] = (this.#buckets[bucket] ?? 0) + 2 * key.length + value.length
  }

  /** What a compaction at `through` removes at least, after one at `after`. One at `halfway` removes half of that. */
  between(after: number, through: number): { readonly sizeBytes: number; readonly halfway: number } {
    const sums: { readonly revision: number; readonly sizeBytes: number }[] = []
    let sizeBytes = 0
    for (const [bucket, bucketBytes] of this.#buckets.entries()) {
      const start = this.#after + bucket * this.#revisionsPerBucket
      const revision = Math.min(this.#through, start + this.#revisionsPerBucket)
      if (start < after || revision > through) continue
      sizeBytes += bucketBytes
      sums.push({ revision, sizeBytes })
    }
    return { sizeBytes, halfway: sums.find((sum) => 2 * sum.sizeBytes >= sizeBytes)?.revision ?? after }
  }
}
