/**
 * A growable output buffer that HTTP/2 frames are written into directly. `take` returns a view of it, and later writes
 * append after that view. A large full buffer is set aside and a new one begun: growing to a megabyte would cost ten
 * times as much, in zeroing and copying.
 */

import { EMPTY, uninitializedBytes } from '../../platform/base/index.ts'

const INITIAL_BYTES = 4096
/** An output buffer that has grown beyond this size is not reused. */
const MAX_REUSED_BYTES = 65_536
/** Size of the new output buffer that is allocated when a large one is full. */
const NEXT_BYTES = 131_072

export class Output {
  private buffer: Uint8Array = EMPTY
  /** The output not yet handed to the socket is `buffer[from, used)`. */
  private from = 0
  private used = 0
  /** Full output buffers that wait to be sent, oldest first, and their total size. */
  private earlier: Uint8Array[] = []
  private earlierBytes = 0

  get sizeBytes(): number {
    return this.earlierBytes + this.used - this.from
  }

  private reserve(count: number): void {
    if (this.used + count <= this.buffer.length) return
    const left = this.buffer.subarray(this.from, this.used)
    const isLarge = left.length >= MAX_REUSED_BYTES
    this.buffer = uninitializedBytes(
      isLarge ? Math.max(NEXT_BYTES, count) : Math.max(INITIAL_BYTES, 2 * (left.length + count)),
    )
    this.from = 0
    this.used = isLarge ? 0 : left.length
    if (isLarge) {
      this.earlier.push(left)
      this.earlierBytes += left.length
    } else this.buffer.set(left)
  }

  frameHeader(length: number, type: number, flags: number, stream: number): void {
    this.reserve(9 + length)
    const b = this.buffer
    let at = this.used
    b[at++] = length >>> 16
    b[at++] = length >>> 8
    b[at++] = length
    b[at++] = type
    b[at++] = flags
    b[at++] = stream >>> 24
    b[at++] = stream >>> 16
    b[at++] = stream >>> 8
    b[at++] = stream
    this.used = at
  }

  raw(bytes: Uint8Array): void {
    this.reserve(bytes.length)
    this.buffer.set(bytes, this.used)
    this.used += bytes.length
  }

  u8(value: number): void {
    this.reserve(1)
    this.buffer[this.used++] = value
  }

  u32(value: number): void {
    this.reserve(4)
    const b = this.buffer
    b[this.used++] = value >>> 24
    b[this.used++] = value >>> 16
    b[this.used++] = value >>> 8
    b[this.used++] = value
  }

  /**
   * Returns the next output to send, or undefined if there is none. The caller owns the bytes, which are never
   * overwritten.
   */
  take(): Uint8Array | undefined {
    const first = this.earlierBytes === 0 ? undefined : this.earlier.shift()
    if (first !== undefined) {
      this.earlierBytes -= first.length
      return first
    }
    if (this.used === this.from) return undefined
    const taken = this.buffer.subarray(this.from, this.used)
    this.from = this.used
    if (this.buffer.length > MAX_REUSED_BYTES) {
      this.buffer = EMPTY
      this.from = this.used = 0
    }
    return taken
  }
}
