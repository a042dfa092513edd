/**
 * A streaming parser for the `multipart/form-data` body of a POST upload: fields, then one part named `file`. Later
 * fields are ignored, as in S3.
 *
 * Guarantees: (1) the result does not depend on how the body is split into chunks; (2) the file is passed on as it
 * arrives, and everything else fits one buffer of `MAX_FORM_BYTES`; (3) time is linear; (4) a truncated body is an
 * error. Source: RFC 7578; RFC 2046 section 5.1.1.
 */
import { excerpt, fromLatin1, latin1, ok, type Result } from '../../../platform/base/index.ts'
import { s3Error, type S3Error } from '../errors.ts'

/** The limit on a form without its file's content, including boundaries and part headers. */
export const MAX_FORM_BYTES = 32_768

/** What precedes the file's content, in Latin-1, one character per byte. Field names are lower-case. */
export type Form = { readonly fields: ReadonlyMap<string, string>; readonly filename: string }

/** An error from a handler stops the parser. */
export type FormHandlers = {
  readonly onFile: (form: Form) => Result<void, S3Error>
  readonly onContent: (bytes: Uint8Array) => Result<void, S3Error>
}

const CR = 0x0d
const LF = 0x0a
const HYPHEN = 0x2d

const malformed = (reason: string): Result<never, S3Error> =>
  s3Error('MalformedPOSTRequest', `The body is not well-formed multipart/form-data: ${reason}.`)
const TOO_LARGE = s3Error(
  'MaxPostPreDataLengthExceededError',
  `The fields of the form, without its file, exceed ${MAX_FORM_BYTES} bytes.`,
)
const ONE_FILE = s3Error('InvalidArgument', 'A form must have exactly one field named file, after the others.')

/** Returns the boundary of a Content-Type header: 1 to 70 printable characters. */
export function boundaryOf(contentType: string): Result<string, S3Error> {
  const boundary = parametersOf(contentType).get('boundary') ?? ''
  return /^[ -~]{1,70}$/.test(boundary) ? ok(boundary) : malformed('the content type has no valid boundary')
}

/** Parses the parameters of a header value. Browsers do not escape backslashes, so only `\"` is an escape. */
function parametersOf(header: string): ReadonlyMap<string, string> {
  const all = header.matchAll(/;[ \t]*([\w*-]+)=(?:"((?:\\"|[^"])*)"|([^ \t\r\n";]*))/g)
  return new Map(
    Array.from(all, ([, name = '', quoted, token = '']) => [
      name.toLowerCase(),
      quoted?.replaceAll('\\"', '"') ?? token,
    ]),
  )
}

type State =
  | { readonly type: 'preamble' | 'headers' | 'file' | 'ignored' | 'epilogue' }
  | { readonly type: 'field'; readonly name: string }

export class FormParser {
  readonly #handlers: FormHandlers
  readonly #delimiter: Uint8Array
  /** How many bytes of the delimiter the input ends with. The first delimiter needs no CRLF before it. */
  #matched = 2
  #state: State = { type: 'preamble' }
  /** All input outside the file's content. The text of the current state is at `#start` to `#length`. */
  readonly #buffer = new Uint8Array(MAX_FORM_BYTES)
  #start = 0
  #length = 0
  readonly #fields = new Map<string, string>()
  #hasFile = false

  constructor(boundary: string, handlers: FormHandlers) {
    this.#delimiter = fromLatin1(`\r\n--${boundary}`)
    this.#handlers = handlers
  }

  /** Parses the next chunk of the body. Do not call it again after an error. */
  push(bytes: Uint8Array): Result<void, S3Error> {
    const delimiter = this.#delimiter
    let at = 0
    while (at < bytes.length) {
      let taken: Result<void, S3Error> = ok()
      // Also at a CR: otherwise a run of them would be passed on byte by byte, which blocks the server for seconds.
      const end = this.#matched === 0 ? this.#findCandidate(bytes, at) : at
      if (end > at) {
        taken = this.#take(bytes.subarray(at, end))
        at = end
      } else if (bytes[at] === delimiter[this.#matched]) {
        at++
        if (++this.#matched === delimiter.length) taken = this.#endPart()
      } else {
        // Only the delimiter's first byte is a CR, so no other match can start within the bytes that were held back.
        taken = this.#releaseMatched()
      }
      if (!taken.ok) return taken
    }
    return ok()
  }

  /** Checks that the body was complete. */
  end(): Result<void, S3Error> {
    if (this.#state.type !== 'epilogue') return malformed('it ends before the closing boundary')
    // Otherwise the "boundary" was the start of a line in the file, and the rest of the file would be lost.
    if (!/^[ \t]*(?:\r\n|$)/.test(this.#text())) return malformed('a part contains the boundary')
    return this.#hasFile ? ok() : ONE_FILE
  }

  /** Returns the first position at which a delimiter starts, or may start and continue in the next chunk. */
  #findCandidate(bytes: Uint8Array, from: number): number {
    const delimiter = this.#delimiter
    for (let at = bytes.indexOf(CR, from); at !== -1; at = bytes.indexOf(CR, at + 1)) {
      const maxLength = Math.min(delimiter.length, bytes.length - at)
      let same = 1
      while (same < maxLength && bytes[at + same] === delimiter[same]) same++
      if (same === maxLength) return at
    }
    return bytes.length
  }

  #releaseMatched(): Result<void, S3Error> {
    const held = this.#delimiter.slice(0, this.#matched)
    this.#matched = 0
    return this.#take(held)
  }

  /** Takes bytes that are known not to be part of a delimiter. */
  #take(bytes: Uint8Array): Result<void, S3Error> {
    let at = 0
    // The headers' end is found byte by byte, because the file's content may follow it.
    for (; at < bytes.length && this.#state.type === 'headers'; at++) {
      if (this.#length === MAX_FORM_BYTES) return TOO_LARGE
      this.#buffer[this.#length++] = bytes[at] as number
      const advanced = this.#advanceHeaders()
      if (!advanced.ok) return advanced
    }
    if (at === bytes.length) return ok()
    const rest = bytes.subarray(at)
    return this.#state.type === 'file' ? this.#handlers.onContent(rest) : this.#append(rest)
  }

  #append(bytes: Uint8Array): Result<void, S3Error> {
    if (this.#length + bytes.length > MAX_FORM_BYTES) return TOO_LARGE
    this.#buffer.set(bytes, this.#length)
    this.#length += bytes.length
    return ok()
  }

  #text(): string {
    return latin1(this.#buffer, this.#length, this.#start)
  }

  #enter(state: State): Result<void, S3Error> {
    this.#state = state
    this.#start = this.#length
    return ok()
  }

  /** A delimiter is followed by `--` if it is the last, and otherwise by headers up to an empty line. */
  #advanceHeaders(): Result<void, S3Error> {
    const buffer = this.#buffer
    const end = this.#length
    const count = end - this.#start
    if (count === 2 && buffer[end - 2] === HYPHEN && buffer[end - 1] === HYPHEN)
      return this.#enter({ type: 'epilogue' })
    const endsLine = (at: number): boolean => buffer[at - 2] === CR && buffer[at - 1] === LF
    return count >= 4 && endsLine(end) && endsLine(end - 2) ? this.#beginPart(this.#text()) : ok()
  }

  #beginPart(head: string): Result<void, S3Error> {
    const [padding = '', ...headers] = head.split('\r\n')
    if (!/^[ \t]*$/.test(padding)) return malformed('a part contains the boundary')
    if (headers.some((line) => /^content-transfer-encoding:[ \t]*(?:base64|quoted-printable)/i.test(line)))
      return malformed('a part has a transfer encoding')
    const disposition = headers.find((line) => /^content-disposition:[ \t]*form-data[ \t]*;/i.test(line))
    const parameters = parametersOf(disposition ?? '')
    const name = parameters.get('name')?.replaceAll(/[A-Z]/g, (letter) => letter.toLowerCase())
    if (name === undefined) return malformed('a part has no Content-Disposition with a name')
    if (this.#hasFile) return name === 'file' ? ONE_FILE : this.#enter({ type: 'ignored' })
    if (this.#fields.has(name)) return s3Error('InvalidArgument', `The form has two fields named ${excerpt(name)}.`)
    if (name !== 'file') return this.#enter({ type: 'field', name })
    this.#hasFile = true
    this.#enter({ type: 'file' })
    return this.#handlers.onFile({ fields: this.#fields, filename: parameters.get('filename') ?? '' })
  }

  #endPart(): Result<void, S3Error> {
    const state = this.#state
    this.#matched = 0
    if (state.type === 'headers') return malformed('a part ends within its headers')
    if (state.type === 'epilogue') return malformed('a boundary follows the closing one')
    if (state.type === 'field') this.#fields.set(state.name, this.#text())
    const counted = this.#append(this.#delimiter)
    return counted.ok ? this.#enter({ type: 'headers' }) : counted
  }
}
