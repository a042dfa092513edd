/** Sets of the numbers of a segment's entries. Number n is bit `n % 8` of byte `n / 8`. */

/** The entries that match and are not dead. Without `matches` all match, and without `dead` none is dead. */
export type Selection = { readonly matches: Uint8Array | undefined; readonly dead: Uint8Array | undefined }

const BIT_COUNTS = Uint8Array.from({ length: 256 }, (_, byte) => byte.toString(2).replaceAll('0', '').length)

export const sizeOfBitmap = (count: number): number => (count + 7) >>> 3
export const emptyBitmap = (count: number): Uint8Array => new Uint8Array(sizeOfBitmap(count))

export const hasBit = (bits: Uint8Array | undefined, number: number): boolean =>
  bits !== undefined && ((bits[number >>> 3] as number) & (1 << (number & 7))) !== 0

export function setBit(bits: Uint8Array, number: number): void {
  bits[number >>> 3] = (bits[number >>> 3] as number) | (1 << (number & 7))
}

export function unite(bits: Uint8Array, other: Uint8Array): void {
  for (let at = 0; at < bits.length; at++) bits[at] = (bits[at] as number) | (other[at] as number)
}

export function intersect(bits: Uint8Array, other: Uint8Array): void {
  for (let at = 0; at < bits.length; at++) bits[at] = (bits[at] as number) & (other[at] as number)
}

/** Visits the set bits in ascending order. */
export function visitBits(bits: Uint8Array, visit: (number: number) => void): void {
  for (let at = 0; at < bits.length; at++)
    for (let byte = bits[at] as number; byte !== 0; byte &= byte - 1) visit(8 * at + 31 - Math.clz32(byte & -byte))
}

const selectedByte = ({ matches, dead }: Selection, at: number): number =>
  (matches === undefined ? 0xff : (matches[at] as number)) & (dead === undefined ? 0xff : ~(dead[at] as number))

/** Counts those from `from` up to, but without, `to`. */
export function countSelected(selection: Selection, from: number, to: number): number {
  if (from >= to) return 0
  if (selection.matches === undefined && selection.dead === undefined) return to - from
  const [firstAt, lastAt] = [from >>> 3, (to - 1) >>> 3]
  let count = 0
  for (let at = firstAt; at <= lastAt; at++) {
    let byte = selectedByte(selection, at)
    if (at === firstAt) byte &= 0xff << (from & 7)
    if (at === lastAt) byte &= 0xff >>> (7 - ((to - 1) & 7))
    count += BIT_COUNTS[byte] as number
  }
  return count
}

/** The first selected number from `from` on, in this direction. Undefined if a segment of `count` entries has none. */
export function nextSelected(selection: Selection, from: number, count: number, reverse: boolean): number | undefined {
  for (let number = from; number >= 0 && number < count;) {
    const byte = selectedByte(selection, number >>> 3)
    if ((byte & (1 << (number & 7))) !== 0) return number
    if (byte === 0) number = reverse ? (number & ~7) - 1 : (number | 7) + 1
    else number += reverse ? -1 : 1
  }
  return undefined
}
