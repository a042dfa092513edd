/** Reads the head of an HTTP/1.1 request strictly. Source: RFC 9112 sections 3, 5 and 6. */
import { EMPTY, latin1 } from '../../platform/base/index.ts'
import type { HttpRequest } from './grpc-types.ts'

const MAX_TARGET_CHARS = 8192

export type Head =
  | {
      readonly status: undefined
      readonly request: HttpRequest
      /**
       * The request's Content-Length, or `chunked`. Undefined if its framing headers conflict or name another transfer
       * coding.
       */
      readonly body: number | 'chunked' | undefined
      /** The client wants the connection closed after the response. */
      readonly close: boolean
      /**
       * The client accepts chunked transfer coding (HTTP/1.1), so the response's length need not be known in advance.
       */
      readonly takesChunks: boolean
    }
  | { readonly status: number; readonly why: string }

function rejected(status: number, reason: string): Head {
  return { status, why: reason }
}

/** Parses the request line and headers. `text` is everything before the empty line. */
export function readHead(text: string): Head {
  const [first = '', ...lines] = text.split('\r\n')
  const match = /^([!#$%&'*+.^_`|~0-9A-Za-z-]+) ([\x21-\x7e]+) HTTP\/(\d)\.(\d)$/.exec(first)
  if (match === null) return rejected(400, 'the request line is malformed')
  const [, method = '', target = '', major, minor] = match
  if (major !== '1') return rejected(505, 'this server supports only HTTP/1.1 and HTTP/2')
  if (target.length > MAX_TARGET_CHARS) return rejected(414, 'the request target is too long')
  const fields = new Map<string, string>()
  for (const line of lines) {
    // A space before the colon, folded lines, and a bare CR or LF are refused, because each has been used for request
    // smuggling.
    const parts = /^([!#$%&'*+.^_`|~0-9A-Za-z-]+):([\t\x20-\x7e\x80-\xff]*)$/.exec(line)
    if (parts === null) return rejected(400, 'a header field is malformed')
    const name = (parts[1] as string).toLowerCase()
    const value = trimWhitespace(parts[2] as string)
    const known = fields.get(name)
    if (known !== undefined && (name === 'host' || name === 'content-length'))
      return rejected(400, `the header ${name} is given twice`)
    fields.set(name, known === undefined ? value : `${known},${value}`)
  }
  if (minor !== '0' && !fields.has('host')) return rejected(400, 'the request has no Host header')
  if (!/^(?:\/|https?:\/\/)/i.test(target) && target !== '*') return rejected(400, 'the request target is malformed')
  const { authority, path } = splitTarget(target)
  if (authority !== undefined) fields.set('host', authority)
  const options = (fields.get('connection') ?? '').toLowerCase().split(',').map(trimWhitespace)
  return {
    status: undefined,
    request: { method, path, fields },
    body: framingOf(fields, minor !== '0'),
    close: options.includes('close') || (minor === '0' && !options.includes('keep-alive')),
    takesChunks: minor !== '0',
  }
}

/** Trims spaces and tabs. A regular expression would take quadratic time on hostile input (ReDoS). */
export function trimWhitespace(text: string): string {
  const isBlank = (at: number): boolean => text[at] === ' ' || text[at] === '\t'
  let [from, to] = [0, text.length]
  while (from < to && isBlank(from)) from++
  while (to > from && isBlank(to - 1)) to--
  return text.slice(from, to)
}

export function framingOf(fields: ReadonlyMap<string, string>, mayBeChunked: boolean): number | 'chunked' | undefined {
  const coding = fields.get('transfer-encoding')
  const length = fields.get('content-length')
  // Reject Transfer-Encoding together with Content-Length, which enables request smuggling.
  if (coding !== undefined)
    return mayBeChunked && length === undefined && coding.toLowerCase() === 'chunked' ? 'chunked' : undefined
  if (length === undefined) return 0
  return /^\d{1,15}$/.test(length) ? Number(length) : undefined
}

/** Splits an absolute-form target, whose authority overrides the Host header (RFC 9112 section 3.2.2). */
function splitTarget(target: string): { readonly authority: string | undefined; readonly path: string } {
  const [, authority, path = ''] = /^https?:\/\/([^/?#]*)(.*)$/i.exec(target) ?? []
  if (authority === undefined) return { authority, path: target }
  return { authority, path: path.startsWith('/') ? path : `/${path}` }
}

const MAX_HEAD_BYTES = 16_384
const CR = 13
const LF = 10

/** Reassembles successive request heads from arbitrarily split input. */
export class HeadReader {
  /**
   * Buffers an incomplete request head in `#bytes[0, #used)`. The search for its closing empty line has reached
   * `#searched`.
   */
  #bytes: Uint8Array = EMPTY
  #used = 0
  #searched = 0

  get isEmpty(): boolean {
    return this.#used === 0
  }

  /** Discards the buffered request head and frees its memory. */
  clear(): void {
    this.#bytes = EMPTY
    this.#used = 0
    this.#searched = 0
  }

  /**
   * Consumes input from `from` on. `next` is the offset after the consumed bytes, or -1 if the request head is too
   * long. `head` is the request line and headers, once they are complete.
   */
  take(bytes: Uint8Array, from: number): { readonly next: number; readonly head?: string } {
    if (this.#used === 0) {
      // Most request heads arrive in one chunk, and need not be copied.
      const limit = Math.min(bytes.length, from + MAX_HEAD_BYTES + 1)
      const start = skipEmptyLines(bytes, from, limit)
      const end = headEnd(bytes, start, limit)
      if (end !== -1) return { next: end + 4, head: latin1(bytes, end, start) }
    }
    const count = Math.min(bytes.length - from, MAX_HEAD_BYTES + 1 - this.#used)
    const before = this.#used
    this.#append(bytes.subarray(from, from + count))
    const start = skipEmptyLines(this.#bytes, 0, this.#used)
    const end = headEnd(this.#bytes, Math.max(start, this.#searched), this.#used)
    if (end === -1) {
      this.#searched = Math.max(0, this.#used - 3)
      return { next: this.#used > MAX_HEAD_BYTES ? -1 : from + count }
    }
    const head = latin1(this.#bytes, end, start)
    this.#used = 0
    this.#searched = 0
    return { next: from + (end + 4 - before), head }
  }

  #append(bytes: Uint8Array): void {
    const size = this.#used + bytes.length
    if (size > this.#bytes.length) {
      const grown = new Uint8Array(Math.min(MAX_HEAD_BYTES + 1, Math.max(size, 2 * this.#bytes.length)))
      grown.set(this.#bytes.subarray(0, this.#used))
      this.#bytes = grown
    }
    this.#bytes.set(bytes, this.#used)
    this.#used = size
  }
}

/** Empty lines before a request are ignored (RFC 9112 section 2.2). */
function skipEmptyLines(bytes: Uint8Array, from: number, to: number): number {
  let at = from
  while (at + 1 < to && bytes[at] === CR && bytes[at + 1] === LF) at += 2
  return at
}

/** Returns the position of the empty line that ends the head, or -1. */
function headEnd(bytes: Uint8Array, from: number, to: number): number {
  for (let i = from; i + 3 < to; i++) {
    if (bytes[i] === CR && bytes[i + 1] === LF && bytes[i + 2] === CR && bytes[i + 3] === LF) return i
  }
  return -1
}
