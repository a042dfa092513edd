/**
 * Hashers for CRC-32C (Castagnoli) and CRC-64/NVME, both reflected. `bigint` is slow, so 64-bit values are two 32-bit
 * halves.
 */
import { crc32c as crcOf, writeU32 } from '../../platform/base/index.ts'
import type { Hasher } from '../../platform/world/index.ts'

/** A 64-bit integer as two 32-bit halves. */
export type Halves = { readonly high: number; readonly low: number }

/** Builds the CRC lookup table, split into high and low halves. */
function tablesOf(polynomial: Halves): { readonly high: Uint32Array; readonly low: Uint32Array } {
  const tables = { high: new Uint32Array(256), low: new Uint32Array(256) }
  for (let byte = 0; byte < 256; byte++) {
    let [high, low] = [0, byte]
    for (let bit = 0; bit < 8; bit++) {
      const isOdd = (low & 1) === 1
      low = (low >>> 1) | (high << 31)
      high >>>= 1
      if (isOdd) [high, low] = [high ^ polynomial.high, low ^ polynomial.low]
    }
    tables.high[byte] = high
    tables.low[byte] = low
  }
  return tables
}

const NVME: ReturnType<typeof tablesOf> = tablesOf({ high: 0x9a6c9329, low: 0xac4bc9b5 })

function bigEndian(...words: readonly number[]): Uint8Array {
  const bytes = new Uint8Array(words.length * 4)
  for (const [at, word] of words.entries()) writeU32(bytes, at * 4, word)
  return bytes
}

export function crc32c(): Hasher {
  let crc = 0
  return {
    update(bytes) {
      crc = crcOf(bytes, crc)
    },
    digest: () => bigEndian(crc),
  }
}

export function crc64nvme(): Hasher {
  let crc: Halves = { high: -1, low: -1 }
  return {
    update(bytes) {
      let { high, low } = crc
      for (const byte of bytes) {
        const at = (low ^ byte) & 0xff
        low = ((low >>> 8) | (high << 24)) ^ (NVME.low[at] as number)
        high = (high >>> 8) ^ (NVME.high[at] as number)
      }
      crc = { high, low }
    },
    digest: () => bigEndian(~crc.high, ~crc.low),
  }
}
