/**
 * Decodes `aws-chunked` bodies, with optional chunk signatures and trailers. The encoding is detected by
 * `x-amz-content-sha256`, because some clients omit `content-encoding`. Source: AWS, "Signature Calculations:
 * Transferring Payload in Multiple Chunks" and "… with Trailing Headers".
 */
import { latin1, ok, toHex, utf8, type Result } from '../../platform/base/index.ts'
import type { Hasher } from '../../platform/world/index.ts'
import { s3Error, type S3Error } from './errors.ts'
import { constantTimeEqual, sign, signingKey, type Signature } from './sigv4.ts'

type Framing = { readonly isSigned: boolean; readonly hasTrailer: boolean }

/** The values of `x-amz-content-sha256` that select `aws-chunked`. */
const KINDS: ReadonlyMap<string, Framing> = new Map([
  ['STREAMING-AWS4-HMAC-SHA256-PAYLOAD', { isSigned: true, hasTrailer: false }],
  ['STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER', { isSigned: true, hasTrailer: true }],
  ['STREAMING-UNSIGNED-PAYLOAD-TRAILER', { isSigned: false, hasTrailer: true }],
])

const SIGNED_CHUNK = 'AWS4-HMAC-SHA256-PAYLOAD'
const SIGNED_TRAILER = 'AWS4-HMAC-SHA256-TRAILER'
const TRAILER_SIGNATURE = 'x-amz-trailer-signature'
const LF = 10
const MAX_LINE_BYTES = 1024
const MAX_TRAILERS = 16
/** minio-go sends an extra empty line after the checksum trailer, before the signature or the final line. */
const MAX_EMPTY_LINES = 2

export function isAwsChunked(payload: string): boolean {
  return payload.startsWith('STREAMING-')
}

/** A chunk's data is emitted before its signature is verified: do not commit it until `end` succeeds. */
export interface BodyDecoder {
  push(bytes: Uint8Array): Result<void, S3Error>
  /** Finishes decoding the body, and returns its trailing headers. */
  end(): Result<ReadonlyMap<string, string>, S3Error>
}

/** Rejects unsupported `STREAMING-*` payload types. */
export function checkFraming(payload: string): Result<void, S3Error> {
  if (!isAwsChunked(payload) || KINDS.has(payload)) return ok()
  return s3Error('NotImplemented', `Bodies of the kind ${payload} are not supported.`)
}

/**
 * Creates a decoder for an `aws-chunked` body. `signature.payload` must have passed `checkFraming`. `sha256` creates a
 * hasher.
 */
export function createChunkedDecoder(
  signature: Signature,
  secret: string,
  sha256: () => Hasher,
  onContent: (bytes: Uint8Array) => void,
): BodyDecoder {
  const kind = KINDS.get(signature.payload) ?? { isSigned: true, hasTrailer: true }
  return new ChunkedDecoder(kind, new SignatureChain(signature, secret), sha256, onContent)
}

class ChunkedDecoder implements BodyDecoder {
  readonly #kind: Framing
  readonly #chain: SignatureChain
  readonly #sha256: () => Hasher
  readonly #onContent: (bytes: Uint8Array) => void
  /** The parser state: the token expected next. */
  #next: 'size' | 'bytes' | 'line end' | 'trailer' | 'nothing' = 'size'
  #line = ''
  #left = 0
  /** The current chunk's claimed signature, and the running hash of its data. */
  #signed = ''
  #hash: Hasher | undefined
  readonly #trailers = new Map<string, string>()
  /** The number of empty lines since the body's final, zero-length chunk. */
  #emptyLines = 0

  constructor(kind: Framing, chain: SignatureChain, sha256: () => Hasher, onContent: (bytes: Uint8Array) => void) {
    this.#kind = kind
    this.#chain = chain
    this.#sha256 = sha256
    this.#onContent = onContent
  }

  push(bytes: Uint8Array): Result<void, S3Error> {
    let at = 0
    while (at < bytes.length) {
      if (this.#next === 'bytes') {
        const content = bytes.subarray(at, at + this.#left)
        this.#hash?.update(content)
        this.#onContent(content)
        at += content.length
        this.#left -= content.length
        if (this.#left > 0) break
        if (!this.#isChunkRight()) return forged()
        this.#next = 'line end'
        continue
      }
      if (this.#next === 'nothing') return malformed('data follows the last chunk and its trailer')
      const end = bytes.indexOf(LF, at)
      this.#line += latin1(bytes, end === -1 ? bytes.length : end, at)
      if (this.#line.length > MAX_LINE_BYTES) return malformed('a line is too long')
      if (end === -1) break
      at = end + 1
      const line = this.#line.endsWith('\r') ? this.#line.slice(0, -1) : this.#line
      this.#line = ''
      const taken = this.#take(line)
      if (!taken.ok) return taken
    }
    return ok()
  }

  end(): Result<ReadonlyMap<string, string>, S3Error> {
    // Some clients omit the empty line that ends an `aws-chunked` body, and most send only one.
    if (this.#next === 'trailer' && this.#line === '') this.#next = 'nothing'
    if (this.#next === 'trailer') return malformed('the fields after the last chunk are malformed')
    if (this.#next !== 'nothing') return s3Error('IncompleteBody', 'The body ends before its last chunk.')
    const signed = this.#trailers.get(TRAILER_SIGNATURE)
    this.#trailers.delete(TRAILER_SIGNATURE)
    if (this.#kind.isSigned && this.#kind.hasTrailer) {
      const text = Array.from(this.#trailers, ([name, value]) => `${name}:${value}\n`).join('')
      if (!this.#chain.isNext(SIGNED_TRAILER, [this.#hashOf(text)], signed ?? '')) return forged()
    }
    // Unannounced trailers are unsigned, so an attacker could have appended them.
    if (!this.#kind.hasTrailer && this.#trailers.size > 0) return malformed('fields follow the last chunk')
    return ok(this.#trailers)
  }

  #take(line: string): Result<void, S3Error> {
    if (this.#next === 'line end') {
      this.#next = 'size'
      return line === '' ? ok() : malformed('a chunk is longer than its size')
    }
    if (this.#next === 'trailer') {
      const at = line.indexOf(':')
      if (line === '') this.#next = ++this.#emptyLines < MAX_EMPTY_LINES ? 'trailer' : 'nothing'
      else if (at < 1 || this.#trailers.size >= MAX_TRAILERS)
        return malformed('the fields after the last chunk are malformed')
      else this.#trailers.set(line.slice(0, at).trim().toLowerCase(), line.slice(at + 1).trim())
      return ok()
    }
    // One chunk may exceed 4 GiB. 13 hex digits is the longest size that a JavaScript number holds exactly.
    const [, size, , signed = ''] = /^0*([0-9a-f]{1,13})(;chunk-signature=([0-9a-f]{64}))?$/i.exec(line) ?? []
    if (size === undefined) return malformed('a chunk does not begin with its size')
    this.#left = Number.parseInt(size, 16)
    this.#signed = signed
    this.#hash = this.#kind.isSigned ? this.#sha256() : undefined
    this.#next = this.#left === 0 ? 'trailer' : 'bytes'
    return this.#left > 0 || this.#isChunkRight() ? ok() : forged()
  }

  #isChunkRight(): boolean {
    if (this.#hash === undefined) return true
    return this.#chain.isNext(SIGNED_CHUNK, [this.#hashOf(''), toHex(this.#hash.digest())], this.#signed)
  }

  #hashOf(text: string): string {
    const hash = this.#sha256()
    hash.update(utf8(text))
    return toHex(hash.digest())
  }
}

function malformed(reason: string): Result<never, S3Error> {
  return s3Error('InvalidRequest', `The body is not aws-chunked: ${reason}.`)
}

function forged(): Result<never, S3Error> {
  return s3Error('SignatureDoesNotMatch', 'The signature of a chunk does not match its bytes.')
}

/** Verifies chunk signatures. Each covers the previous one, so chunks cannot be dropped or reordered. */
class SignatureChain {
  readonly #signature: Signature
  readonly #key: Uint8Array
  #last: string

  constructor(signature: Signature, secret: string) {
    this.#signature = signature
    this.#key = signingKey(signature, secret)
    this.#last = signature.signature
  }

  isNext(algorithm: string, hashes: readonly string[], signed: string): boolean {
    const { time, scope } = this.#signature
    const right = sign(this.#key, [algorithm, time, scope, this.#last, ...hashes])
    this.#last = right
    return constantTimeEqual(right, signed)
  }
}
