/**
 * Packs keys to be deleted from disk into one buffer. Hundreds of thousands of separate objects would make V8's GC the
 * server's largest cost.
 */

/** Size of one buffer of packed keys: a few hundred keys, and at least one of the maximum length. */
const RUN_BYTES = 16 * 1024
const LENGTH_BYTES = 2

export class DiscardedKeys {
  /** The keys to delete, each prefixed with its u16 length. */
  private readonly bytes = new Uint8Array(RUN_BYTES)
  private end = 0

  get sizeBytes(): number {
    return RUN_BYTES
  }

  hasRoomFor(key: Uint8Array): boolean {
    return this.end + LENGTH_BYTES + key.length <= RUN_BYTES
  }

  add(key: Uint8Array): void {
    const { bytes, end } = this
    bytes[end] = key.length >>> 8
    bytes[end + 1] = key.length & 255
    bytes.set(key, end + LENGTH_BYTES)
    this.end = end + LENGTH_BYTES + key.length
  }

  /** Visits the packed keys in insertion order. Each is a view into the buffer, not a copy. */
  visit(each: (key: Uint8Array) => void): void {
    const { bytes, end } = this
    for (let at = 0; at < end;) {
      const from = at + LENGTH_BYTES
      at = from + (((bytes[at] as number) << 8) | (bytes[at + 1] as number))
      each(bytes.subarray(from, at))
    }
  }
}
