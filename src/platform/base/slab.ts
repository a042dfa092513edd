/**
 * A slab allocator for short-lived byte arrays, like `Buffer.poolSize`. V8 takes microseconds to allocate an
 * `ArrayBuffer` and as long to collect it; a view costs a tenth of that.
 *
 * One live array retains its whole slab, so do not use it for long-lived data.
 */

const SLAB_BYTES = 16_384

/** Returns an allocator of zero-filled arrays. They may share an `ArrayBuffer` but never overlap. */
export function createSlab(): (sizeBytes: number) => Uint8Array {
  let slab = new Uint8Array(0)
  let used = 0
  return (sizeBytes) => {
    if (sizeBytes > SLAB_BYTES / 4) return new Uint8Array(sizeBytes)
    if (used + sizeBytes > slab.length) {
      slab = new Uint8Array(SLAB_BYTES)
      used = 0
    }
    const from = used
    used += sizeBytes
    return slab.subarray(from, used)
  }
}
