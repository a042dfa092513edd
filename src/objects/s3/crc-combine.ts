/**
 * Combines the CRCs of parts into the CRC of their concatenation, without the data: crc(AB) is crc(A) shifted by the
 * length of B (a polynomial multiplication), XOR crc(B). All values are bit-reflected.
 */
import { readU32, writeU32 } from '../../platform/base/index.ts'
import type { Halves } from './crc.ts'

/** `bits` is the CRC's width. 32-bit CRCs use the low half. */
type Polynomial = { readonly bits: 32 | 64 } & Halves

export type CrcName = 'crc32' | 'crc32c' | 'crc64nvme'

const POLYNOMIALS: Readonly<Record<CrcName, Polynomial>> = {
  crc32: { bits: 32, high: 0, low: 0xedb88320 },
  crc32c: { bits: 32, high: 0, low: 0x82f63b78 },
  crc64nvme: { bits: 64, high: 0x9a6c9329, low: 0xac4bc9b5 },
}

export type PartCrc = { readonly crc: Uint8Array; readonly sizeBytes: number }

export const isCrc = (name: string): name is CrcName => name in POLYNOMIALS

export function combineCrcs(name: CrcName, parts: readonly PartCrc[]): Uint8Array {
  const polynomial = POLYNOMIALS[name]
  // Cache the CRC shift factor by part size: nearly all parts of a multipart upload have the same length.
  const shifts = new Map<number, Halves>()
  let sum: Halves = { high: 0, low: 0 }
  for (const { crc, sizeBytes } of parts) {
    const shift = shifts.get(sizeBytes) ?? shiftBy(sizeBytes, polynomial)
    shifts.set(sizeBytes, shift)
    const halves = halvesOf(crc, polynomial)
    const moved = multiply(sum, shift, polynomial)
    sum = { high: moved.high ^ halves.high, low: moved.low ^ halves.low }
  }
  const joined = new Uint8Array(polynomial.bits / 8)
  if (polynomial.bits === 64) writeU32(joined, 0, sum.high)
  writeU32(joined, joined.length - 4, sum.low)
  return joined
}

function halvesOf(crc: Uint8Array, { bits }: Polynomial): Halves {
  return { high: bits === 64 ? readU32(crc, 0) : 0, low: readU32(crc, crc.length - 4) }
}

/** Returns x^(8 * sizeBytes) modulo the polynomial. */
function shiftBy(sizeBytes: number, polynomial: Polynomial): Halves {
  let result = powerOf(0, polynomial)
  let square = powerOf(8, polynomial)
  // Divide instead of shifting bits: a part's length may exceed 32 bits.
  for (let left = sizeBytes; left > 0; left = Math.floor(left / 2)) {
    if (left % 2 === 1) result = multiply(result, square, polynomial)
    square = multiply(square, square, polynomial)
  }
  return result
}

/** Returns the CRC polynomial x^power, for powers small enough to need no reduction. */
function powerOf(power: number, { bits }: Polynomial): Halves {
  const bit = 2 ** (31 - power)
  return bits === 64 ? { high: bit, low: 0 } : { high: 0, low: bit }
}

function multiply(a: Halves, b: Halves, { bits, high: polyHigh, low: polyLow }: Polynomial): Halves {
  let [sumHigh, sumLow, high, low] = [0, 0, b.high, b.low]
  for (let at = bits - 1; at >= 0; at--) {
    const bit = (at >= 32 ? a.high >>> (at - 32) : a.low >>> at) & 1
    if (bit === 1) {
      sumHigh ^= high
      sumLow ^= low
    }
    const isOdd = (low & 1) === 1
    low = (low >>> 1) | (high << 31)
    high >>>= 1
    if (isOdd) {
      high ^= polyHigh
      low ^= polyLow
    }
  }
  return { high: sumHigh, low: sumLow }
}
