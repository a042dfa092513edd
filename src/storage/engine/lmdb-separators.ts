/**
 * Packs the B-tree separator keys seen by the LMDB file check into two arrays, in insertion order. As separate objects,
 * those of a large file would fill the heap.
 */

export interface Separators {
  /** Appends a separator key and returns its index, counted from 0. */
  add(key: Uint8Array): number
  get(number: number): Uint8Array
}

const FIRST_KEYS = 1024
const FIRST_BYTES = 64 * 1024

export function createSeparators(): Separators {
  let ends = new Float64Array(FIRST_KEYS)
  let bytes = new Uint8Array(FIRST_BYTES)
  let count = 0
  const endOf = (number: number): number => (number < 0 ? 0 : (ends[number] as number))
  return {
    add(key) {
      const at = endOf(count - 1)
      if (count === ends.length) {
        const more = new Float64Array(2 * count)
        more.set(ends)
        ends = more
      }
      if (at + key.length > bytes.length) {
        const more = new Uint8Array(2 * bytes.length + key.length)
        more.set(bytes)
        bytes = more
      }
      bytes.set(key, at)
      ends[count] = at + key.length
      return count++
    },
    get: (number) => bytes.subarray(endOf(number - 1), endOf(number)),
  }
}
