/**
 * Framing on an authenticated peer connection (pure). Length-prefixed frames form a stream, which is split into records
 * of length, MAC tag and up to 64 KiB. The tag covers the record and its sequence number. An empty record is a
 * heartbeat.
 *
 * Only the record length is used before the tag is verified. It is bounded and has its own check, or a corrupt length
 * would make the receiver wait and swallow later records. A frame is copied at most once, and not at all if it arrives
 * contiguously.
 * Source: the TLS 1.3 record layer (RFC 8446 section 5).
 */
import { createSlab, EMPTY, failure, type Failure, readU32, writeU32 } from '../../platform/base/index.ts'
import { lengthWord, MAX_RECORD_BYTES, recordLength } from '../../protocol/wire/index.ts'
import { equalProofs, TAG_BYTES, type Tagger } from './secrets.ts'

const LENGTH_BYTES = 4
export const RECORD_HEAD_BYTES: number = LENGTH_BYTES + TAG_BYTES

/** A frame as a list of buffers. */
export type Parts = readonly Uint8Array[]

export function lengthOf(parts: Parts): number {
  let sizeBytes = 0
  for (const part of parts) sizeBytes += part.length
  return sizeBytes
}

export interface RecordWriter {
  /** Encodes frames as authenticated records in one buffer, so that they are sent in one socket write. */
  frames(frames: readonly Parts[]): Uint8Array
  heartbeat(): Uint8Array
}

export function createRecordWriter(tag: Tagger): RecordWriter {
  let sequence = 0
  const prefix = new Uint8Array(LENGTH_BYTES)
  const makeBytes = createSlab()
  return {
    frames(frames) {
      let streamBytes = 0
      for (const parts of frames) streamBytes += LENGTH_BYTES + lengthOf(parts)
      const out = makeBytes(streamBytes + Math.ceil(streamBytes / MAX_RECORD_BYTES) * RECORD_HEAD_BYTES)
      let remainingBytes = streamBytes
      let at = 0
      let begin = 0
      let end = 0

      const openRecord = (): void => {
        begin = at
        at += RECORD_HEAD_BYTES
        end = at + Math.min(remainingBytes, MAX_RECORD_BYTES)
        remainingBytes -= end - at
      }
      const closeRecord = (): void => {
        const body = out.subarray(begin + RECORD_HEAD_BYTES, end)
        writeU32(out, begin, lengthWord(body.length))
        out.set(tag(sequence++, body), begin + LENGTH_BYTES)
      }
      const put = (bytes: Uint8Array): void => {
        let from = 0
        while (from < bytes.length) {
          if (at === end) {
            closeRecord()
            openRecord()
          }
          const count = Math.min(bytes.length - from, end - at)
          out.set(count === bytes.length ? bytes : bytes.subarray(from, from + count), at)
          from += count
          at += count
        }
      }

      openRecord()
      for (const parts of frames) {
        writeU32(prefix, 0, lengthOf(parts))
        put(prefix)
        for (const part of parts) put(part)
      }
      closeRecord()
      return out
    },
    heartbeat() {
      const out = new Uint8Array(RECORD_HEAD_BYTES)
      writeU32(out, 0, lengthWord(0))
      out.set(tag(sequence++, EMPTY), LENGTH_BYTES)
      return out
    },
  }
}

/** Copies a few header bytes. For so few, a loop is faster than allocating a subarray. */
function copyFew(from: Uint8Array, fromAt: number, to: Uint8Array, toAt: number, count: number): void {
  for (let i = 0; i < count; i++) to[toAt + i] = from[fromAt + i] as number
}

export interface FrameReader {
  push(bytes: Uint8Array): void
  /** Returns the next complete frame; undefined if more bytes are needed or the stream is corrupt. */
  next(): Uint8Array | undefined
  /** The number of complete records so far, heartbeats included. */
  records(): number
  /** Set once a record fails verification or a frame is too large. */
  readonly failure: Failure | undefined
}

export function createFrameReader(tag: Tagger, maxFrameBytes: number): FrameReader {
  let sequence = 0
  let input: Uint8Array = EMPTY
  let at = 0
  // Reassembly state of a fragmented record.
  const head = new Uint8Array(RECORD_HEAD_BYTES)
  const sentTag = head.subarray(LENGTH_BYTES)
  let headBytes = 0
  let partial: Uint8Array | undefined
  let partialBytes = 0
  // Payload of the last verified record, still to be parsed into frames.
  let body: Uint8Array = EMPTY
  let bodyAt = 0
  // Reassembly state of a frame that spans records.
  const prefix = new Uint8Array(LENGTH_BYTES)
  let prefixBytes = 0
  let frame: Uint8Array | undefined
  let frameBytes = 0

  const fail = (message: string): void => {
    reader.failure = failure('protocol-error', message)
    input = EMPTY
    body = EMPTY
    partial = undefined
    frame = undefined
    at = 0
    bodyAt = 0
  }

  /**
   * Verifies the next record's MAC and stores its payload in `body`. Returns false if it is incomplete or the stream is
   * corrupt.
   */
  const takeRecord = (): boolean => {
    if (reader.failure !== undefined) return false
    const wanted = Math.min(RECORD_HEAD_BYTES - headBytes, input.length - at)
    copyFew(input, at, head, headBytes, wanted)
    headBytes += wanted
    at += wanted
    if (headBytes < RECORD_HEAD_BYTES) return false
    const word = readU32(head, 0)
    const sizeBytes = recordLength(word)
    if (sizeBytes > MAX_RECORD_BYTES || word !== lengthWord(sizeBytes)) {
      fail("a record's length was modified in transit")
      return false
    }
    let whole: Uint8Array
    if (partial === undefined && input.length - at >= sizeBytes) {
      whole = input.subarray(at, at + sizeBytes)
      at += sizeBytes
    } else {
      partial ??= new Uint8Array(sizeBytes)
      const count = Math.min(sizeBytes - partialBytes, input.length - at)
      partial.set(input.subarray(at, at + count), partialBytes)
      partialBytes += count
      at += count
      if (partialBytes < sizeBytes) return false
      whole = partial
    }
    headBytes = 0
    partial = undefined
    partialBytes = 0
    if (!equalProofs(tag(sequence++, whole), sentTag)) {
      fail('a record was modified in transit, or comes from another sender')
      return false
    }
    body = whole
    bodyAt = 0
    return true
  }

  /** Returns the next frame if it ends within the current record; otherwise buffers the partial frame. */
  const takeFrame = (): Uint8Array | undefined => {
    if (frame === undefined) {
      const wanted = Math.min(LENGTH_BYTES - prefixBytes, body.length - bodyAt)
      copyFew(body, bodyAt, prefix, prefixBytes, wanted)
      prefixBytes += wanted
      bodyAt += wanted
      if (prefixBytes < LENGTH_BYTES) return undefined
      const sizeBytes = readU32(prefix, 0)
      if (sizeBytes > maxFrameBytes) {
        fail(`a frame of ${sizeBytes} bytes, at most ${maxFrameBytes} are allowed`)
        return undefined
      }
      prefixBytes = 0
      if (body.length - bodyAt >= sizeBytes) {
        const whole = body.subarray(bodyAt, bodyAt + sizeBytes)
        bodyAt += sizeBytes
        return whole
      }
      frame = new Uint8Array(sizeBytes)
      frameBytes = 0
    }
    const count = Math.min(frame.length - frameBytes, body.length - bodyAt)
    frame.set(body.subarray(bodyAt, bodyAt + count), frameBytes)
    frameBytes += count
    bodyAt += count
    if (frameBytes < frame.length) return undefined
    const whole = frame
    frame = undefined
    return whole
  }

  const reader = {
    failure: undefined as Failure | undefined,
    records: (): number => sequence,
    push(bytes: Uint8Array): void {
      if (reader.failure !== undefined) return
      if (at === input.length) {
        input = bytes
      } else {
        const rest = input.subarray(at)
        const joined = new Uint8Array(rest.length + bytes.length)
        joined.set(rest)
        joined.set(bytes, rest.length)
        input = joined
      }
      at = 0
    },
    next(): Uint8Array | undefined {
      for (;;) {
        if (bodyAt < body.length) {
          const whole = takeFrame()
          if (whole !== undefined) return whole
        } else if (!takeRecord()) {
          return undefined
        }
      }
    },
  }
  return reader
}
