/**
 * The WAL's on-disk format, little-endian. The WAL is a directory of segments named `<number, 16 digits>.log`. A
 * segment has a header sector followed by sector-aligned batches, and is pre-filled with zeros so that fdatasync need
 * not update the file size. Its first batch holds only the state of every group, so earlier segments can be deleted.
 *
 * Segment header (the same prefix in all formats): magic u64, crc u32 (of the rest), format u32, number f64, salt 8
 * bytes.
 * Batch header: magic u32, crc u32 (of the rest of the header), salt 8 bytes, number f64, synced f64, payload length
 * u32, payload crc u32. The payload is a sequence of records (`records.ts`).
 *
 * `synced` is the highest batch known to be durable when this one was written. The header has its own checksum, so even
 * a torn batch proves that. The random per-segment salt keeps stale disk content, or a crafted client value, from
 * passing as a batch.
 */
import { SECTOR_BYTES } from '../../platform/world/index.ts'

export const FORMAT = 1
export const BATCH_HEADER_BYTES = 40
export const SALT_BYTES = 8
const SEGMENT_HEADER_BYTES = 32
const SEGMENT_MAGIC = 0x31474f4c_4e494b53n
const BATCH_MAGIC = 0x4b534254

export type Checksum = (bytes: Uint8Array, seed?: number) => number

export function sectors(sizeBytes: number): number {
  return Math.ceil(sizeBytes / SECTOR_BYTES) * SECTOR_BYTES
}

export function segmentName(number: number): string {
  return `${String(number).padStart(16, '0')}.log`
}

export function segmentNumber(name: string): number | undefined {
  const match = /^(\d{16})\.log$/.exec(name)
  if (match === null) return undefined
  const number = Number(match[1])
  return Number.isSafeInteger(number) && number > 0 ? number : undefined
}

export function encodeSegmentHeader(number: number, salt: Uint8Array, checksum: Checksum): Uint8Array {
  const bytes = new Uint8Array(SECTOR_BYTES)
  const view = new DataView(bytes.buffer)
  view.setBigUint64(0, SEGMENT_MAGIC, true)
  view.setUint32(12, FORMAT, true)
  view.setFloat64(16, number, true)
  bytes.set(salt, 24)
  view.setUint32(8, checksum(bytes.subarray(12, SEGMENT_HEADER_BYTES)), true)
  return bytes
}

export type SegmentHeader = { readonly format: number; readonly salt: Uint8Array }

/**
 * Decodes a segment header. Returns undefined if it is damaged or belongs to another segment. The format may be newer
 * than this version knows.
 */
export function decodeSegmentHeader(bytes: Uint8Array, number: number, checksum: Checksum): SegmentHeader | undefined {
  if (bytes.length < SEGMENT_HEADER_BYTES) return undefined
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  if (view.getBigUint64(0, true) !== SEGMENT_MAGIC || view.getFloat64(16, true) !== number) return undefined
  if (view.getUint32(8, true) !== checksum(bytes.subarray(12, SEGMENT_HEADER_BYTES))) return undefined
  return { format: view.getUint32(12, true), salt: bytes.slice(24, SEGMENT_HEADER_BYTES) }
}

export type BatchHeader = {
  readonly number: number
  readonly synced: number
  readonly payloadBytes: number
  readonly payloadCrc: number
}

/** Writes the header of a batch whose payload is already at `bytes[BATCH_HEADER_BYTES]`. */
export function writeBatchHeader(
  bytes: Uint8Array,
  salt: Uint8Array,
  { number, synced, payloadBytes }: Omit<BatchHeader, 'payloadCrc'>,
  checksum: Checksum,
): void {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  view.setUint32(0, BATCH_MAGIC, true)
  bytes.set(salt, 8)
  view.setFloat64(16, number, true)
  view.setFloat64(24, synced, true)
  view.setUint32(32, payloadBytes, true)
  view.setUint32(36, checksum(bytes.subarray(BATCH_HEADER_BYTES, BATCH_HEADER_BYTES + payloadBytes)), true)
  view.setUint32(4, checksum(bytes.subarray(8, BATCH_HEADER_BYTES)), true)
}

/**
 * Decodes the batch header at `offset`. Returns undefined if there is no valid one. Without `salt`, headers of any
 * segment are accepted, which is needed if the segment's own header is lost.
 */
export function decodeBatchHeader(
  bytes: Uint8Array,
  offset: number,
  salt: Uint8Array | undefined,
  checksum: Checksum,
): BatchHeader | undefined {
  if (offset + BATCH_HEADER_BYTES > bytes.length) return undefined
  const view = new DataView(bytes.buffer, bytes.byteOffset + offset, BATCH_HEADER_BYTES)
  if (view.getUint32(0, true) !== BATCH_MAGIC) return undefined
  if (salt !== undefined) for (let i = 0; i < SALT_BYTES; i++) if (bytes[offset + 8 + i] !== salt[i]) return undefined
  if (view.getUint32(4, true) !== checksum(bytes.subarray(offset + 8, offset + BATCH_HEADER_BYTES))) return undefined
  return {
    number: view.getFloat64(16, true),
    synced: view.getFloat64(24, true),
    payloadBytes: view.getUint32(32, true),
    payloadCrc: view.getUint32(36, true),
  }
}

/** On-disk size of a WAL batch: header and payload, padded to whole sectors. */
export function batchBytes(payloadBytes: number): number {
  return sectors(BATCH_HEADER_BYTES + payloadBytes)
}
