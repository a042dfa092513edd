/**
 * Checksummed framing for server-to-server streams without TLS. TCP's checksum misses about one corrupt packet in
 * 65,000, and the receiver would store the corrupt bytes under a fresh checksum.
 *
 *     preamble                         8 bytes, from the connecting side
 *     length (4), CRC-32 (4), bytes    a record of at most 64 KiB
 *
 * Each CRC-32 continues the previous one, so missing or duplicated records are detected too.
 */
import { concatBytes, readU32, startsWith, writeU32 } from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'
import { lengthWord, MAX_RECORD_BYTES, recordLength } from './record-length.ts'

export type Checksum = World['checksum']

/** Opens a checksummed stream: NUL, "sums", CR, LF, SUB. No other protocol on the port starts like this. */
export const CHECKSUM_PREAMBLE: Uint8Array = Uint8Array.of(0, 0x73, 0x75, 0x6d, 0x73, 13, 10, 26)
const HEAD_BYTES = 8

/**
 * Whether a connection's first bytes open a checksummed stream. 'need-more' if they are a proper prefix of its
 * preamble.
 */
export function detectChecksumPreamble(bytes: Uint8Array): 'yes' | 'no' | 'need-more' {
  if (startsWith(bytes, CHECKSUM_PREAMBLE)) return 'yes'
  return startsWith(CHECKSUM_PREAMBLE, bytes) ? 'need-more' : 'no'
}

/** A longer checksummed record is not concatenated with its header, because copying costs more than a second buffer. */
const MAX_COPIED_BYTES = 4_096

/**
 * Returns a function that frames bytes as checksummed records. Send its buffers in order and in one write, so that a
 * header does not cost a packet of its own.
 */
export function createChecksumWriter(checksum: Checksum): (bytes: Uint8Array) => readonly Uint8Array[] {
  let sum = 0
  return (bytes) => {
    const records: Uint8Array[] = []
    for (let at = 0; at < bytes.length; at += MAX_RECORD_BYTES) {
      const body = bytes.subarray(at, at + MAX_RECORD_BYTES)
      const head = new Uint8Array(HEAD_BYTES)
      sum = checksum(body, sum)
      writeU32(head, 0, lengthWord(body.length))
      writeU32(head, 4, sum)
      if (body.length <= MAX_COPIED_BYTES) records.push(concatBytes([head, body]))
      else records.push(head, body)
    }
    return records
  }
}

/**
 * Returns a function that consumes stream bytes and passes each verified record to `take`. It returns false on
 * corruption, and must not be called again after that.
 */
export function createChecksumReader(
  checksum: Checksum,
  take: (bytes: Uint8Array) => void,
): (bytes: Uint8Array) => boolean {
  const head = new Uint8Array(HEAD_BYTES)
  let headBytes = 0
  let leftBytes = 0
  let sum = 0
  /** The incomplete record, withheld until its checksum is verified. */
  let pieces: Uint8Array[] = []

  return (bytes) => {
    let at = 0
    while (at < bytes.length) {
      if (headBytes < HEAD_BYTES) {
        head[headBytes++] = bytes[at++] as number
        if (headBytes < HEAD_BYTES) continue
        const word = readU32(head, 0)
        leftBytes = recordLength(word)
        if (leftBytes === 0 || leftBytes > MAX_RECORD_BYTES || word !== lengthWord(leftBytes)) return false
        continue
      }
      const piece = bytes.subarray(at, at + leftBytes)
      at += piece.length
      leftBytes -= piece.length
      sum = checksum(piece, sum)
      pieces.push(piece)
      if (leftBytes > 0) continue
      if (sum !== readU32(head, 4)) return false
      const whole = pieces
      pieces = []
      headBytes = 0
      for (const record of whole) take(record)
    }
    return true
  }
}
