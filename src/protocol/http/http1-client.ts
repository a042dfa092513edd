/**
 * The client side of HTTP/1.1, for requests that are sent one at a time and are never HEAD. Source: RFC 9112 sections 3
 * to 6.
 */
import { fromLatin1 } from '../../platform/base/index.ts'
import type { HttpRequest } from './grpc-types.ts'
import { Http1Body, type BodyReader } from './http1-body.ts'
import { framingOf, HeadReader, trimWhitespace } from './http1-head.ts'
import { isBodiless } from './http-status.ts'

/** A response's status, and its headers by lower-case name, with Latin-1 values. */
export type Http1ResponseHead = { readonly status: number; readonly fields: ReadonlyMap<string, string> }

type ResponseHandlers = BodyReader & {
  /** Also called for interim responses, such as `100 Continue`. */
  onHead(head: Http1ResponseHead): void
}

/** Encodes the request line and headers, which must not contain line breaks. */
export function encodeRequestHead({ method, path, fields }: HttpRequest): Uint8Array {
  const lines = Array.from(fields, ([name, value]) => `${name}: ${value}\r\n`)
  return fromLatin1(`${method} ${path} HTTP/1.1\r\n${lines.join('')}\r\n`)
}

/** Reads the response to one request. */
export class Http1ResponseReader {
  readonly #handlers: ResponseHandlers
  readonly #heads = new HeadReader()
  #body: Http1Body | undefined

  constructor(handlers: ResponseHandlers) {
    this.#handlers = handlers
  }

  /** Returns false if the response is malformed, has no explicit length, or is followed by other bytes. */
  receive(bytes: Uint8Array): boolean {
    let at = 0
    while (at < bytes.length) {
      if (this.#body?.isWhole === true) return false
      at = this.#body === undefined ? this.#takeHead(bytes, at) : this.#body.take(bytes, at)
      if (at === -1) return false
    }
    return true
  }

  #takeHead(bytes: Uint8Array, at: number): number {
    const { next, head: text } = this.#heads.take(bytes, at)
    if (text === undefined) return next
    const head = parseResponseHead(text)
    if (head === undefined) return -1
    const { status, fields } = head
    if (status < 200) {
      this.#handlers.onHead(head)
      return next
    }
    // A body that ends with the connection cannot be told from a truncated one.
    const hasLength = fields.has('content-length') || fields.has('transfer-encoding')
    const framing = isBodiless(status) ? 0 : hasLength ? framingOf(fields, true) : undefined
    if (framing === undefined) return -1
    this.#handlers.onHead(head)
    this.#body = new Http1Body(framing, this.#handlers)
    this.#body.begin()
    return next
  }
}

function parseResponseHead(text: string): Http1ResponseHead | undefined {
  const [first = '', ...lines] = text.split('\r\n')
  const status = /^HTTP\/1\.[01] (\d{3})(?: |$)/.exec(first)?.[1]
  if (status === undefined) return undefined
  const fields = new Map<string, string>()
  for (const line of lines) {
    const colon = line.indexOf(':')
    if (colon < 1) return undefined
    const name = line.slice(0, colon).toLowerCase()
    const value = trimWhitespace(line.slice(colon + 1))
    const known = fields.get(name)
    fields.set(name, known === undefined ? value : `${known},${value}`)
  }
  return { status: Number(status), fields }
}
