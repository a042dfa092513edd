/**
 * Little-endian readers and writers for Skein's binary formats. The writer returns large byte strings as separate
 * buffers, so they are copied only once, when the frame is joined. The reader returns views.
 *
 * The reader never throws or reads out of bounds. It keeps the first error in `fault` and then returns zeros or empty
 * values; `finishReader` turns the error into a protocol-error.
 */
import type { LogIndex, MemberId, Result, Term } from '../../platform/base/index.ts'
import { EMPTY, err, failure, invariant, ok } from '../../platform/base/index.ts'

/** The writer references byte strings of at least this size instead of copying them. */
const MIN_ZERO_COPY_BYTES = 1024
const FIRST_CHUNK_BYTES = 256
/** Maximum size of the writer's buffer, which small frames share: one retained frame keeps the whole buffer alive. */
const MAX_CHUNK_BYTES = 16_384
const TWO_32 = 2 ** 32

export type Writer = { chunk: Uint8Array; view: DataView; start: number; at: number; parts: Uint8Array[] }

export function startWriter(sizeHint: number = FIRST_CHUNK_BYTES): Writer {
  const chunk = new Uint8Array(sizeHint)
  return { chunk, view: new DataView(chunk.buffer), start: 0, at: 0, parts: [] }
}

/** Returns the encoded frame's buffers in order. The writer's next frame reuses the rest of its current buffer. */
export function finishWriter(writer: Writer): readonly Uint8Array[] {
  flushChunk(writer)
  const { parts } = writer
  writer.parts = []
  return parts
}

function flushChunk(writer: Writer): void {
  if (writer.at > writer.start) writer.parts.push(writer.chunk.subarray(writer.start, writer.at))
  writer.start = writer.at
}

function reserve(writer: Writer, sizeBytes: number): void {
  if (writer.at + sizeBytes <= writer.chunk.length) return
  flushChunk(writer)
  writer.chunk = new Uint8Array(Math.max(sizeBytes, Math.min(writer.chunk.length * 2, MAX_CHUNK_BYTES)))
  writer.view = new DataView(writer.chunk.buffer)
  writer.start = 0
  writer.at = 0
}

export function putU8(writer: Writer, value: number): void {
  reserve(writer, 1)
  writer.chunk[writer.at++] = value
}

export function putFlag(writer: Writer, value: boolean): void {
  putU8(writer, value ? 1 : 0)
}

export function putU16(writer: Writer, value: number): void {
  reserve(writer, 2)
  writer.view.setUint16(writer.at, value, true)
  writer.at += 2
}

export function putU32(writer: Writer, value: number): void {
  invariant(Number.isInteger(value) && value >= 0 && value < TWO_32, 'u32-in-range')
  reserve(writer, 4)
  writer.view.setUint32(writer.at, value, true)
  writer.at += 4
}

/** Writes an integer in [0, 2^53) as 8 bytes. */
export function putCount(writer: Writer, value: number): void {
  invariant(Number.isSafeInteger(value) && value >= 0, 'count-in-range')
  reserve(writer, 8)
  writer.view.setUint32(writer.at, value >>> 0, true)
  writer.view.setUint32(writer.at + 4, Math.floor(value / TWO_32), true)
  writer.at += 8
}

export function putU64(writer: Writer, value: bigint): void {
  invariant(value >= 0n && value < 1n << 64n, 'u64-in-range')
  reserve(writer, 8)
  writer.view.setBigUint64(writer.at, value, true)
  writer.at += 8
}

export function putI64(writer: Writer, value: bigint): void {
  putU64(writer, BigInt.asUintN(64, value))
}

/** Writes a u32 length, then the bytes. Large byte strings are referenced, not copied. */
export function putBytes(writer: Writer, bytes: Uint8Array): void {
  putU32(writer, bytes.length)
  putRaw(writer, bytes)
}

/** Writes bytes without a length prefix. */
export function putRaw(writer: Writer, bytes: Uint8Array): void {
  if (bytes.length >= MIN_ZERO_COPY_BYTES) {
    flushChunk(writer)
    writer.parts.push(bytes)
    return
  }
  reserve(writer, bytes.length)
  writer.chunk.set(bytes, writer.at)
  writer.at += bytes.length
}

export type Reader = { readonly bytes: Uint8Array; readonly view: DataView; at: number; fault: string | undefined }

export function startReader(bytes: Uint8Array): Reader {
  return { bytes, view: new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength), at: 0, fault: undefined }
}

export function remaining(reader: Reader): number {
  return reader.fault === undefined ? reader.bytes.length - reader.at : 0
}

/** Records only the first decoding error, because later ones follow from it. */
export function fault(reader: Reader, what: string): void {
  reader.fault ??= `${what} at byte ${reader.at} of ${reader.bytes.length}`
}

function has(reader: Reader, sizeBytes: number): boolean {
  if (reader.fault !== undefined) return false
  if (reader.bytes.length - reader.at >= sizeBytes) return true
  fault(reader, 'too short')
  return false
}

export function getU8(reader: Reader): number {
  if (!has(reader, 1)) return 0
  return reader.bytes[reader.at++] as number
}

export function getFlag(reader: Reader): boolean {
  const value = getU8(reader)
  if (value > 1) fault(reader, `flag ${value}`)
  return value === 1
}

export function getU16(reader: Reader): number {
  if (!has(reader, 2)) return 0
  reader.at += 2
  return reader.view.getUint16(reader.at - 2, true)
}

export function getU32(reader: Reader): number {
  if (!has(reader, 4)) return 0
  reader.at += 4
  return reader.view.getUint32(reader.at - 4, true)
}

export function getCount(reader: Reader): number {
  if (!has(reader, 8)) return 0
  const low = reader.view.getUint32(reader.at, true)
  const high = reader.view.getUint32(reader.at + 4, true)
  if (high >= 1 << 21) {
    fault(reader, 'number of 2^53 or more')
    return 0
  }
  reader.at += 8
  return high * TWO_32 + low
}

export function getU64(reader: Reader): bigint {
  if (!has(reader, 8)) return 0n
  reader.at += 8
  return reader.view.getBigUint64(reader.at - 8, true)
}

export function getI64(reader: Reader): bigint {
  return BigInt.asIntN(64, getU64(reader))
}

// The casts to Term, LogIndex and MemberId are safe: `getCount` and the check against zero enforce their ranges.
export function getTerm(reader: Reader): Term {
  return getCount(reader) as Term
}

export function getIndex(reader: Reader): LogIndex {
  return getCount(reader) as LogIndex
}

export function getMember(reader: Reader): MemberId {
  const value = getU64(reader)
  if (value === 0n) fault(reader, 'member id 0')
  return value as MemberId
}

/** Reads a length-prefixed byte string as a view of the input, not a copy. */
export function getBytes(reader: Reader): Uint8Array {
  return getRaw(reader, getU32(reader))
}

export function getRaw(reader: Reader, sizeBytes: number): Uint8Array {
  if (sizeBytes === 0 || !has(reader, sizeBytes)) return EMPTY
  reader.at += sizeBytes
  return reader.bytes.subarray(reader.at - sizeBytes, reader.at)
}

/** Reads a list length, and rejects one that the remaining input cannot hold before memory is allocated. */
export function getLength(reader: Reader, itemBytes: number): number {
  const count = getU32(reader)
  if (count * itemBytes <= remaining(reader)) return count
  fault(reader, `${count} items of at least ${itemBytes} bytes`)
  return 0
}

/** Returns `value` if decoding had no error and consumed all input. */
export function finishReader<T>(reader: Reader, what: string, value: T): Result<T> {
  if (reader.fault === undefined && reader.at < reader.bytes.length) {
    fault(reader, `${reader.bytes.length - reader.at} bytes left over`)
  }
  if (reader.fault === undefined) return ok(value)
  return err(failure('protocol-error', `${what} cannot be decoded: ${reader.fault}`))
}
