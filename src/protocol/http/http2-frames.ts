/**
 * Splits a byte stream into HTTP/2 frames. A contiguous frame is read in place; a fragmented one is reassembled with
 * one copy per byte.
 */
import { ConnectionError, ERROR, FRAME_HEADER_BYTES, MAX_FRAME_BYTES } from './http2-constants.ts'

/**
 * Called with a whole frame, `bytes[at, end)`, which is valid during the call. If it returns false, nothing more is
 * read.
 */
export type FrameSink = (bytes: Uint8Array, at: number, end: number) => boolean

export class FrameReader {
  /** The buffer of a partly received HTTP/2 frame. */
  private part: Uint8Array | undefined
  private partBytes = 0
  private readonly sink: FrameSink

  constructor(sink: FrameSink) {
    this.sink = sink
  }

  /**
   * Splits input into frames for the `FrameSink`, whose exceptions propagate. Throws ConnectionError if a frame is too
   * large.
   */
  push(input: Uint8Array, from: number): void {
    let at = this.part === undefined ? from : this.complete(this.part, input, from)
    if (at === STOP) return
    const whole = input.length - FRAME_HEADER_BYTES
    while (at <= whole) {
      const end = at + FRAME_HEADER_BYTES + lengthOf(input, at)
      if (end > input.length) break
      if (!this.sink(input, at, end)) return
      at = end
    }
    if (at < input.length) this.keep(input, at)
  }

  private keep(input: Uint8Array, at: number): void {
    const have = input.length - at
    const size = have < FRAME_HEADER_BYTES ? FRAME_HEADER_BYTES : FRAME_HEADER_BYTES + lengthOf(input, at)
    this.part = new Uint8Array(size)
    this.part.set(input.subarray(at))
    this.partBytes = have
  }

  /** Adds bytes to the incomplete frame, and emits it if it is complete. Returns the position of the next frame. */
  private complete(begun: Uint8Array, input: Uint8Array, from: number): number {
    let part = begun
    let at = from
    while (this.partBytes < FRAME_HEADER_BYTES) {
      if (at === input.length) return at
      part[this.partBytes++] = input[at++] as number
      if (this.partBytes === FRAME_HEADER_BYTES) {
        const grown = new Uint8Array(FRAME_HEADER_BYTES + lengthOf(part, 0))
        grown.set(part)
        part = grown
        this.part = part
      }
    }
    const count = Math.min(part.length - this.partBytes, input.length - at)
    part.set(input.subarray(at, at + count), this.partBytes)
    this.partBytes += count
    at += count
    if (this.partBytes < part.length) return at
    this.part = undefined
    this.partBytes = 0
    return this.sink(part, 0, part.length) ? at : STOP
  }
}

const STOP = -1

function lengthOf(bytes: Uint8Array, at: number): number {
  const length = ((bytes[at] as number) << 16) | ((bytes[at + 1] as number) << 8) | (bytes[at + 2] as number)
  if (length <= MAX_FRAME_BYTES) return length
  throw new ConnectionError(ERROR.frameSize, `a frame has ${length} bytes, the limit is ${MAX_FRAME_BYTES}`)
}

export function u32(bytes: Uint8Array, at: number): number {
  return (
    (((bytes[at] as number) << 24) |
      ((bytes[at + 1] as number) << 16) |
      ((bytes[at + 2] as number) << 8) |
      (bytes[at + 3] as number)) >>>
    0
  )
}
