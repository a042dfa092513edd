/**
 * Counts the bytes of superseded versions by revision, to bound what compaction has removed. The writes count them,
 * because garbage collection does not read the values that it removes.
 */

/** Bounds the error, and the memory: one sample for this much history. */
const SAMPLE_BYTES = 65_536

/** Bytes since the store was opened. The bounds differ while garbage collection runs. */
export type RemovedBytes = { readonly atLeast: number; readonly atMost: number }

type Sample = { readonly revision: number; readonly totalBytes: number }

export class SupersededBytes {
  #totalBytes = 0
  /** Oldest first. All bytes of the first are removed. */
  #samples: [Sample, ...Sample[]] = [{ revision: 0, totalBytes: 0 }]

  get totalBytes(): number {
    return this.#totalBytes
  }

  /** Call once for each revision, in order. */
  add(revision: number, sizeBytes: number): void {
    this.#totalBytes += sizeBytes
    const newest = this.#samples.at(-1) as Sample
    if (this.#totalBytes - newest.totalBytes >= SAMPLE_BYTES)
      this.#samples.push({ revision, totalBytes: this.#totalBytes })
  }

  /** Garbage collection has finished up to this revision. */
  onCollected(revision: number): void {
    const later = this.#samples.findIndex((sample) => sample.revision > revision)
    this.#samples.splice(0, (later === -1 ? this.#samples.length : later) - 1)
  }

  removed(compactedRevision: number): RemovedBytes {
    const next = this.#samples.find(({ revision }) => revision >= compactedRevision)
    return { atLeast: this.#samples[0].totalBytes, atMost: next?.totalBytes ?? this.#totalBytes }
  }
}
