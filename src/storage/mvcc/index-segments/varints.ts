/** The bytes of segments and manifests: LEB128 numbers below 2^32, and strings in Latin-1. */
import { invariant } from '../../../platform/base/index.ts'

const MAX_VARINT_BYTES = 5

export const sizeOfVarint = (value: number): number => (value < 0x80 ? 1 : Math.ceil((32 - Math.clz32(value)) / 7))

export class ByteSink {
  length = 0
  #bytes: Uint8Array

  constructor(expectedBytes: number) {
    this.#bytes = new Uint8Array(expectedBytes)
  }

  varint(value: number): void {
    const bytes = this.#withRoom(MAX_VARINT_BYTES)
    let rest = value
    for (; rest >= 0x80; rest >>>= 7) bytes[this.length++] = (rest & 0x7f) | 0x80
    bytes[this.length++] = rest
  }

  /** Appends the characters from `from` on. */
  characters(text: string, from: number): void {
    const bytes = this.#withRoom(text.length - from)
    let end = this.length
    for (let at = from; at < text.length; at++) bytes[end++] = text.charCodeAt(at)
    this.length = end
  }

  append(more: Uint8Array): void {
    this.#withRoom(more.length).set(more, this.length)
    this.length += more.length
  }

  written(): Uint8Array {
    return this.#bytes.subarray(0, this.length)
  }

  #withRoom(sizeBytes: number): Uint8Array {
    if (this.length + sizeBytes <= this.#bytes.length) return this.#bytes
    const grown = new Uint8Array(2 * (this.length + sizeBytes))
    grown.set(this.#bytes)
    return (this.#bytes = grown)
  }
}

export class ByteSource {
  at = 0
  readonly #bytes: Uint8Array

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes
  }

  hasMore(): boolean {
    return this.at < this.#bytes.length
  }

  varint(): number {
    let value = 0
    for (let shift = 0; ; shift += 7) {
      // This also ends every loop of a local reader whose shared memory was reused under it.
      invariant(this.at < this.#bytes.length, 'segment-decodes')
      const byte = this.#bytes[this.at++] as number
      value |= (byte & 0x7f) << shift
      if (byte < 0x80) return value >>> 0
    }
  }

  take(sizeBytes: number): Uint8Array {
    invariant(this.at + sizeBytes <= this.#bytes.length, 'segment-decodes')
    return this.#bytes.subarray(this.at, (this.at += sizeBytes))
  }
}
