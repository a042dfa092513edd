/** Reads the body of an HTTP/1.1 request, of known length or in chunks. Source: RFC 9112 sections 6 and 7.1. */

const LF = 10
/** Maximum length of a chunk-size or trailer line. Chunk extensions are ignored. */
const MAX_LINE_CHARS = 1024
/** Maximum number of trailers, which are ignored. */
const MAX_TRAILERS = 64

export type BodyReader = { onBody(bytes: Uint8Array): void; onBodyEnd(): void }

export class Http1Body {
  readonly #reader: BodyReader
  /** Parser state, named after the expected input: body bytes, a chunk size, the CRLF after a chunk, or a trailer. */
  #next: 'bytes' | 'size' | 'line end' | 'trailer' | 'nothing'
  readonly #isChunked: boolean
  #left: number
  #line = ''
  #trailers = 0

  constructor(framing: number | 'chunked', reader: BodyReader) {
    this.#reader = reader
    this.#isChunked = framing === 'chunked'
    this.#left = framing === 'chunked' ? 0 : framing
    this.#next = framing === 'chunked' ? 'size' : 'bytes'
  }

  get isWhole(): boolean {
    return this.#next === 'nothing'
  }

  /** Call once before feeding any bytes, so that an empty request body completes immediately. */
  begin(): void {
    if (this.#next === 'bytes' && this.#left === 0) this.#end()
  }

  /**
   * Reads bytes from `from` on. Returns the position after the last one that belongs to the body, or -1 if it is
   * malformed.
   */
  take(bytes: Uint8Array, from: number): number {
    let at = from
    while (at < bytes.length && this.#next !== 'nothing') {
      if (this.#next === 'bytes') {
        const end = Math.min(bytes.length, at + this.#left)
        this.#left -= end - at
        this.#reader.onBody(bytes.subarray(at, end))
        at = end
        if (this.#left > 0) continue
        if (this.#isChunked) this.#next = 'line end'
        else this.#end()
        continue
      }
      const byte = bytes[at++] as number
      if (byte !== LF) {
        this.#line += String.fromCharCode(byte)
        if (this.#line.length > MAX_LINE_CHARS) return -1
        continue
      }
      const line = this.#line
      this.#line = ''
      if (!line.endsWith('\r') || !this.#accept(line.slice(0, -1))) return -1
    }
    return at
  }

  /** Handles one line of chunked framing. Returns false if it is malformed. */
  #accept(line: string): boolean {
    if (this.#next === 'line end') {
      this.#next = 'size'
      return line === ''
    }
    if (this.#next === 'trailer') {
      if (line === '') this.#end()
      return ++this.#trailers <= MAX_TRAILERS
    }
    const size = /^0{0,8}([0-9a-f]{1,8})(?:[ \t]*;[\t\x20-\x7e]*)?$/i.exec(line)?.[1]
    if (size === undefined) return false
    this.#left = Number.parseInt(size, 16)
    this.#next = this.#left === 0 ? 'trailer' : 'bytes'
    return true
  }

  #end(): void {
    this.#next = 'nothing'
    this.#reader.onBodyEnd()
  }
}
