/**
 * A reader's cache of verified values of the store, outside the heap. A native lookup and its checksum cost more than
 * all the rest of a read. It is a chained hash table, and starts again when its memory is used up.
 *
 * A record is valid while no memtable that was unflushed at its reading, nor a later one, has written to its bucket.
 *
 *   record:  words: the oldest memtable when it was read, key length, value length, the bucket's previous record;
 *            then key and value
 */
import { BUCKETS } from './shared-memtable.ts'

const CACHE_BYTES = 8 * 1_048_576
const MAX_VALUE_BYTES = 4_096
const HEAD_WORDS = 4
/** Bounds a lookup among keys that were chosen to collide. */
const MAX_CHAIN = 8

export class RecordCache {
  readonly #buffer = new ArrayBuffer(CACHE_BYTES)
  readonly #bytes = new Uint8Array(this.#buffer)
  readonly #words = new Int32Array(this.#buffer)
  readonly #places = new Int32Array(BUCKETS)
  #end = 1

  /** A view that is valid until the next `add`. `stamp` is the last memtable that has written to the bucket. */
  find(key: Uint8Array, bucket: number, stamp: number): Uint8Array | undefined {
    const words = this.#words
    let at = this.#places[bucket] as number
    // The records behind an invalid one are older, and so invalid too. Word 0 ends a chain.
    for (let left = MAX_CHAIN; left > 0 && stamp < (words[at] as number); left--) {
      if (this.#hasKey(at, key)) return new Uint8Array(this.#buffer, (at + HEAD_WORDS) * 4 + key.length, words[at + 2])
      at = words[at + 3] as number
    }
    return undefined
  }

  #hasKey(at: number, key: Uint8Array): boolean {
    if (this.#words[at + 1] !== key.length) return false
    const [bytes, from] = [this.#bytes, (at + HEAD_WORDS) * 4]
    for (let i = key.length - 1; i >= 0; i--) if (bytes[from + i] !== key[i]) return false
    return true
  }

  add(key: Uint8Array, bucket: number, value: Uint8Array, oldest: number): void {
    if (value.length > MAX_VALUE_BYTES) return
    const sizeWords = HEAD_WORDS + ((key.length + value.length + 3) >> 2)
    if (this.#end + sizeWords > this.#words.length) this.clear()
    const [words, at] = [this.#words, this.#end]
    words[at] = oldest
    words[at + 1] = key.length
    words[at + 2] = value.length
    words[at + 3] = this.#places[bucket] as number
    for (let i = 0, from = (at + HEAD_WORDS) * 4; i < key.length; i++) this.#bytes[from + i] = key[i] as number
    this.#bytes.set(value, (at + HEAD_WORDS) * 4 + key.length)
    this.#places[bucket] = at
    this.#end += sizeWords
  }

  clear(): void {
    this.#places.fill(0)
    this.#end = 1
  }
}
