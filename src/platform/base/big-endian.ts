/** Big-endian integers, without bounds checks. Creating a `DataView` costs more than writing a small record. */

const TWO_32 = 2 ** 32

/** Writes the lowest 32 bits of `value`, big-endian. */
export function writeU32(bytes: Uint8Array, at: number, value: number): void {
  bytes[at] = value >>> 24
  bytes[at + 1] = value >>> 16
  bytes[at + 2] = value >>> 8
  bytes[at + 3] = value
}

// Reads a big-endian uint32. The caller checks bounds, so the `as number` casts are safe.
export function readU32(bytes: Uint8Array, at: number): number {
  const top = (bytes[at] as number) * 0x100_0000
  return top + (((bytes[at + 1] as number) << 16) | ((bytes[at + 2] as number) << 8) | (bytes[at + 3] as number))
}

/** Writes an integer from 0 to 2^53 into 8 bytes. */
export function writeU53(bytes: Uint8Array, at: number, value: number): void {
  writeU32(bytes, at, Math.floor(value / TWO_32))
  writeU32(bytes, at + 4, value >>> 0)
}

/** Reads an integer of 8 bytes. It is exact up to 2^53. */
export function readU53(bytes: Uint8Array, at: number): number {
  return readU32(bytes, at) * TWO_32 + readU32(bytes, at + 4)
}
