/** gRPC's format for messages, status texts and deadlines. Source: gRPC's PROTOCOL-HTTP2.md. */
import { EMPTY, strictText, uninitializedBytes, utf8 } from '../../platform/base/index.ts'
import { GRPC_STATUS } from './grpc-types.ts'
import { MAX_FRAME_BYTES } from './http2-constants.ts'

export const PREFIX_BYTES = 5

/** Returns the length prefix of a message of `sizeBytes`. */
export function prefixOf(sizeBytes: number): Uint8Array {
  return Uint8Array.of(0, sizeBytes >>> 24, sizeBytes >>> 16, sizeBytes >>> 8, sizeBytes)
}

/**
 * Returns gRPC's length prefix (compressed flag u8, always 0, and length u32) and the first `count` bytes of the
 * message.
 */
export function prefixedStart(message: Uint8Array, count: number): Uint8Array {
  const bytes = new Uint8Array(PREFIX_BYTES + count)
  bytes[1] = message.length >>> 24
  bytes[2] = message.length >>> 16
  bytes[3] = message.length >>> 8
  bytes[4] = message.length
  bytes.set(message.subarray(0, count), PREFIX_BYTES)
  return bytes
}

/**
 * Initial reassembly buffer size for a large gRPC message once a full frame of it has arrived, which avoids regrowing
 * on every frame. Before that, at most twice the received bytes are allocated.
 */
const INITIAL_BUFFER_BYTES = 131_072

export type Problem = { readonly code: number; readonly message: string }

/** How many bytes of incomplete messages are held, over all calls of one connection. */
export type ReassemblyBudget = { held: number; readonly limit: number }

/**
 * Reassembles length-prefixed messages. Memory grows with the bytes received, not the announced length, which could be
 * gigabytes. Each byte is copied a bounded number of times.
 */
export class MessageReader {
  private readonly maxBytes: number
  private readonly partial: ReassemblyBudget
  /** The buffer of an incomplete gRPC message, including its length prefix. `have` bytes of it are filled. */
  private part: Uint8Array = EMPTY
  private have = 0

  constructor(maxBytes: number, partial: ReassemblyBudget) {
    this.maxBytes = maxBytes
    this.partial = partial
  }

  /** Whether the stream may end here, because no gRPC message is partly received. */
  get isWhole(): boolean {
    return this.have === 0
  }

  /** Drops an incomplete message. */
  release(): void {
    this.partial.held -= this.part.length
    this.part = EMPTY
    this.have = 0
  }

  /**
   * Calls `each` with a copy of every whole message in `bytes[start, end)`, until it returns false. Returns an error if
   * the body is malformed.
   */
  push(bytes: Uint8Array, start: number, end: number, each: (message: Uint8Array) => boolean): Problem | undefined {
    let at = start
    while (at < end) {
      if (this.have === 0 && end - at >= PREFIX_BYTES) {
        const length = this.lengthAt(bytes, at)
        if (typeof length !== 'number') return length
        const next = at + PREFIX_BYTES + length
        if (next <= end) {
          if (!each(bytes.slice(at + PREFIX_BYTES, next))) return undefined
          at = next
          continue
        }
      }
      const taken = this.gather(bytes, at, end)
      if (typeof taken !== 'number') return taken
      at += taken
      const message = this.takeWhole()
      if (message !== undefined && !each(message)) return undefined
    }
    return undefined
  }

  private lengthAt(bytes: Uint8Array, at: number): number | Problem {
    if (bytes[at] !== 0) {
      return {
        code: GRPC_STATUS.internal,
        message: 'grpc: a message is marked as compressed, but the call names no encoding',
      }
    }
    const length =
      (((bytes[at + 1] as number) << 24) |
        ((bytes[at + 2] as number) << 16) |
        ((bytes[at + 3] as number) << 8) |
        (bytes[at + 4] as number)) >>>
      0
    if (length <= this.maxBytes) return length
    return {
      code: GRPC_STATUS.resourceExhausted,
      message: `grpc: received message larger than max (${length} vs. ${this.maxBytes})`,
    }
  }

  /** Adds bytes to the incomplete message, and returns how many belonged to it. */
  private gather(bytes: Uint8Array, at: number, end: number): number | Problem {
    let taken = 0
    if (this.have < PREFIX_BYTES) {
      taken = Math.min(PREFIX_BYTES - this.have, end - at)
      this.append(bytes, at, at + taken, PREFIX_BYTES)
      if (this.have < PREFIX_BYTES) return taken
    }
    const length = this.lengthAt(this.part, 0)
    if (typeof length !== 'number') return length
    const size = PREFIX_BYTES + length
    const count = Math.min(size - this.have, end - at - taken)
    this.append(bytes, at + taken, at + taken + count, size)
    if (this.partial.held <= this.partial.limit) return taken + count
    return {
      code: GRPC_STATUS.resourceExhausted,
      message: `grpc: more than ${this.partial.limit} bytes of unfinished messages on one connection`,
    }
  }

  private append(bytes: Uint8Array, from: number, to: number, size: number): void {
    const needed = this.have + to - from
    if (needed > this.part.length) {
      // Adding the length prefix to the doubled buffer size lets a 256 KiB message fit after one doubling.
      const doubled = 2 * this.part.length + PREFIX_BYTES
      const least = needed < MAX_FRAME_BYTES ? doubled : Math.max(INITIAL_BUFFER_BYTES, doubled)
      const grown = uninitializedBytes(Math.min(size, Math.max(needed, least)))
      grown.set(this.part.subarray(0, this.have))
      this.partial.held += grown.length - this.part.length
      this.part = grown
    }
    this.part.set(bytes.subarray(from, to), this.have)
    this.have = needed
  }

  private takeWhole(): Uint8Array | undefined {
    if (this.have < PREFIX_BYTES) return undefined
    const length = this.lengthAt(this.part, 0)
    if (typeof length !== 'number' || this.have < PREFIX_BYTES + length) return undefined
    const message = this.part.subarray(PREFIX_BYTES, this.have)
    this.release()
    return message
  }
}

const UNITS: Readonly<Record<string, number>> = { H: 3_600_000, M: 60_000, S: 1000, m: 1, u: 0.001, n: 0.000_001 }

/** Returns the milliseconds of a `grpc-timeout`, or undefined if it is malformed. */
export function parseTimeout(value: string): number | undefined {
  const match = /^(\d{1,8})([HMSmun])$/.exec(value)
  return match === null ? undefined : Number(match[1]) * (UNITS[match[2] as string] as number)
}

export function formatTimeout(ms: number): string {
  const clamped = Math.max(0, Math.ceil(ms))
  return clamped < 100_000_000 ? `${clamped}m` : `${Math.min(99_999_999, Math.ceil(clamped / 1000))}S`
}

/**
 * Encodes a `grpc-message`: everything but printable ASCII is percent-encoded, and so is the percent sign. A space at
 * either end is encoded too, because HTTP/2 forbids header values to begin or end with one, and strict clients would
 * drop the message.
 */
export function encodeGrpcMessage(message: string): string {
  let encoded = ''
  const bytes = utf8(message)
  for (const [i, byte] of bytes.entries()) {
    const isAtEnd = i === 0 || i === bytes.length - 1
    const isPlain = byte >= (isAtEnd ? 0x21 : 0x20) && byte <= 0x7e && byte !== 0x25
    encoded += isPlain ? String.fromCharCode(byte) : `%${byte.toString(16).toUpperCase().padStart(2, '0')}`
  }
  return encoded
}

/** Decodes a `grpc-message`. Malformed parts stay as they are. */
export function decodeGrpcMessage(encoded: string): string {
  const bytes: number[] = []
  for (let i = 0; i < encoded.length; i++) {
    const hex = encoded[i] === '%' ? encoded.slice(i + 1, i + 3) : ''
    if (/^[0-9a-fA-F]{2}$/.test(hex)) {
      bytes.push(Number.parseInt(hex, 16))
      i += 2
    } else bytes.push(encoded.charCodeAt(i) & 0xff)
  }
  return strictText(Uint8Array.from(bytes)) ?? encoded
}

/**
 * Whether an application may send this name and value as gRPC metadata. Non-ASCII values need base64 and a name that
 * ends with `-bin`.
 */
export function isMetadata(name: string, value: string): boolean {
  return (
    /^[0-9a-z_.-]+$/.test(name) &&
    !name.startsWith('grpc-') &&
    !RESERVED.has(name) &&
    /^(?:[!-~](?:[ -~]*[!-~])?)?$/.test(value)
  )
}

/** Header names that HTTP/2 or gRPC use themselves, and so are not allowed as metadata. */
const RESERVED: ReadonlySet<string> = new Set([
  'connection',
  'content-length',
  'content-type',
  'host',
  'keep-alive',
  'proxy-connection',
  'te',
  'transfer-encoding',
  'upgrade',
])
