/** Decodes a history file to text: decompresses gzip and detects the encoding from the first bytes. */
import { gunzipSync } from 'node:zlib'
import { concatBytes, refuseUtf16 } from '../../platform/base/index.ts'
import { refuse } from '../exit.ts'

/** Bytes needed to detect the file type: the tar magic is at offset 257. */
export const BEGINNING_BYTES = 512

/** Size limit for gzip input, which is held in memory both compressed and decompressed. */
const MAX_UNPACKED_BYTES = 512 * 1024 * 1024

/** Magic bytes of unsupported binary formats, each with a hint. */
const BINARY_FORMATS: readonly {
  readonly magic: string
  readonly at: number
  readonly what: string
  readonly hint: string
}[] = [
  { magic: 'PK\u0003\u0004', at: 0, what: 'a zip archive', hint: 'Extract it, and name the history in it.' },
  { magic: 'ustar', at: 257, what: 'a tar archive', hint: 'Extract it with tar -xf, and name the history in it.' },
  { magic: '(\u00B5/\u00FD', at: 0, what: 'compressed with zstd', hint: 'Decompress it first: zstd -d FILE' },
  { magic: '\u00FD7zXZ', at: 0, what: 'compressed with xz', hint: 'Decompress it first: xz -dk FILE' },
  { magic: 'BZh', at: 0, what: 'compressed with bzip2', hint: 'Decompress it first: bzip2 -dk FILE' },
  {
    magic: 'JEPSEN',
    at: 0,
    what: 'Jepsen’s own storage, which only Jepsen can read',
    hint: 'Name history.edn, which is beside it.',
  },
]

const UNKNOWN_FORMAT_HINT =
  'Name the history itself, as text. If it is compressed, decompress it first. If it has another encoding: iconv -f latin1 -t utf-8 FILE > history'

/**
 * Decodes a file's chunks to text. The first chunk must have at least `BEGINNING_BYTES`, unless the file is shorter.
 * Throws `invalid-request` and `request-too-large`.
 */
export function* textOf(file: string, chunks: Iterable<Uint8Array>): Generator<string, void> {
  const source = chunks[Symbol.iterator]()
  const first = source.next()
  if (first.done === true) return
  const beginning = first.value
  if (beginning[0] === 0x1f && beginning[1] === 0x8b) {
    yield* textOf(file, [decompress(file, beginning, source)])
    return
  }
  for (const { magic, at: offset, what: reason, hint } of BINARY_FORMATS)
    if (latin1(beginning.subarray(offset, offset + magic.length)) === magic)
      refuse('invalid-request', `${file} is ${reason}`, hint)
  refuseUtf16(beginning, file)
  const decoder = new TextDecoder('utf-8', { fatal: true })
  let offset = 0
  const decode = (bytes: Uint8Array | undefined): string => {
    try {
      return decoder.decode(bytes, { stream: bytes !== undefined })
    } catch {
      const reason =
        bytes === undefined
          ? 'ends in the middle of a character of UTF-8'
          : `is not text: bytes ${offset} to ${offset + bytes.length} are not valid UTF-8`
      return refuse('invalid-request', `${file} ${reason}`, UNKNOWN_FORMAT_HINT)
    }
  }
  for (let next: IteratorResult<Uint8Array, unknown> = first; next.done !== true; next = source.next()) {
    const text = decode(next.value)
    offset += next.value.length
    if (text !== '') yield text
  }
  decode(undefined)
}

function latin1(bytes: Uint8Array): string {
  return String.fromCharCode(...bytes)
}

function decompress(file: string, beginning: Uint8Array, rest: Iterator<Uint8Array>): Uint8Array {
  const tooLarge = (): never =>
    refuse(
      'request-too-large',
      `${file} is compressed, and has more than ${MAX_UNPACKED_BYTES} bytes`,
      `Decompress it first: gunzip -k FILE`,
    )
  // Copy each chunk, because the reader reuses its buffer.
  const chunks = [beginning.slice()]
  let length = beginning.length
  for (let next = rest.next(); next.done !== true; next = rest.next()) {
    length += next.value.length
    if (length > MAX_UNPACKED_BYTES) tooLarge()
    chunks.push(next.value.slice())
  }
  try {
    return gunzipSync(concatBytes(chunks), { maxOutputLength: MAX_UNPACKED_BYTES })
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException
    if (code === 'ERR_BUFFER_TOO_LARGE') tooLarge()
    return refuse(
      'invalid-request',
      `${file} is compressed with gzip, and damaged or truncated: ${message}`,
      'Copy it again, or decompress what is there: gzip -dc FILE > history',
    )
  }
}
