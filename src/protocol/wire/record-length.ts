/**
 * The length word of a record in a server-to-server stream: the length in the low bits, its checksum in the high bits.
 * With a corrupted length, the receiver would wait for bytes that never come.
 */

/** The maximum record length. */
export const MAX_RECORD_BYTES = 65_536
const LENGTH_BITS = 17

/**
 * Extracts a record's length from its length word, which is valid only if `lengthWord` reproduces it from that length.
 */
export function recordLength(word: number): number {
  return word & ((1 << LENGTH_BITS) - 1)
}

export function lengthWord(sizeBytes: number): number {
  const check = Math.imul(sizeBytes + 1, 0x9e37_79b1) >>> LENGTH_BITS
  return ((check << LENGTH_BITS) | sizeBytes) >>> 0
}
