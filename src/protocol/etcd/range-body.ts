/**
 * Builds a RangeResponse without its header from encoded KeyValues. Each is copied once, into chunks of growing size,
 * so that a long range scan never recopies what it has already collected.
 */
import { EMPTY, uninitializedBytes } from '../../platform/base/index.ts'
import { varintSize, writeVarint } from './protobuf-writer.ts'

const KVS_TAG = 0x12
const MORE_TAG = 0x18
const COUNT_TAG = 0x20
/** Maximum encoded size of a RangeResponse's `more` and `count` fields. */
const TAIL_BYTES = 2 + 1 + 8
const MAX_CHUNK_BYTES = 1024 * 1024
const MAX_EXPECTED_BYTES = 64 * 1024
/** Up to this size, a loop copies faster than `TypedArray.set`. */
const SHORT_COPY = 48

export class RangeBody {
  #full: Uint8Array[] = []
  #fullBytes = 0
  #chunk: Uint8Array | undefined
  #at = 0
  #isMeasuring = false
  #skippedBytes = 0

  /** The bytes held in memory. */
  get sizeBytes(): number {
    return this.#fullBytes + this.#at
  }

  /** The size of the KeyValues that `measureOnly` has dropped or kept out. */
  get skippedBytes(): number {
    return this.#skippedBytes
  }

  /** Drops the KeyValues added so far, and only counts the size of further ones. */
  measureOnly(): void {
    this.#isMeasuring = true
    this.#skippedBytes += this.sizeBytes
    this.take()
  }

  /** Removes and returns the KeyValues added so far. Each part consists of whole fields. */
  take(): readonly Uint8Array[] {
    const parts = this.#full
    if (this.#chunk !== undefined && this.#at > 0) parts.push(this.#chunk.subarray(0, this.#at))
    this.#full = []
    this.#chunk = undefined
    this.#fullBytes = this.#at = 0
    return parts
  }

  /** Appends the encoded KeyValue `source[from, end)`, omitting the bytes `[cutFrom, cutEnd)`. */
  add(source: Uint8Array, from: number, end: number, cutFrom: number = end, cutEnd: number = end): void {
    const length = end - from - (cutEnd - cutFrom)
    const fieldBytes = 1 + varintSize(length) + length
    if (this.#isMeasuring) {
      this.#skippedBytes += fieldBytes
      return
    }
    const chunk = this.#room(fieldBytes)
    chunk[this.#at] = KVS_TAG
    const at = writeVarint(chunk, this.#at + 1, length)
    copy(chunk, at, source, from, cutFrom)
    copy(chunk, at + cutFrom - from, source, cutEnd, end)
    this.#at = at + length
  }

  /** Makes room for KeyValues of about this size, which spares the growing chunks and joining them. */
  expect(sizeBytes: number): void {
    this.#room(Math.min(MAX_EXPECTED_BYTES, sizeBytes + (sizeBytes >> 3)))
  }

  /**
   * Returns the encoded RangeResponse without its header, followed by `otherFields`. No KeyValue may be added
   * afterwards.
   */
  finish(more: boolean, count: number, otherFields: Uint8Array = EMPTY): Uint8Array {
    const chunk = this.#room(TAIL_BYTES + otherFields.length)
    let at = this.#at
    if (more) {
      chunk[at++] = MORE_TAG
      chunk[at++] = 1
    }
    if (count > 0) {
      chunk[at++] = COUNT_TAG
      at = writeVarint(chunk, at, count)
    }
    copy(chunk, at, otherFields, 0, otherFields.length)
    at += otherFields.length
    if (this.#full.length === 0) return chunk.subarray(0, at)
    const whole = uninitializedBytes(this.#fullBytes + at)
    let offset = 0
    for (const part of this.#full) {
      whole.set(part, offset)
      offset += part.length
    }
    whole.set(chunk.subarray(0, at), offset)
    return whole
  }

  #room(sizeBytes: number): Uint8Array {
    if (this.#chunk !== undefined && this.#at + sizeBytes <= this.#chunk.length) return this.#chunk
    if (this.#chunk !== undefined && this.#at > 0) {
      this.#full.push(this.#chunk.subarray(0, this.#at))
      this.#fullBytes += this.#at
    }
    const grown = Math.min(MAX_CHUNK_BYTES, this.#fullBytes * 2)
    this.#chunk = uninitializedBytes(Math.max(grown, sizeBytes + TAIL_BYTES))
    this.#at = 0
    return this.#chunk
  }
}

function copy(target: Uint8Array, at: number, source: Uint8Array, from: number, end: number): void {
  if (end - from > SHORT_COPY) target.set(source.subarray(from, end), at)
  else for (let i = from, to = at; i < end;) target[to++] = source[i++] as number
}
