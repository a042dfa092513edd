/**
 * A stateless HPACK encoder: static table and literals, no dynamic table or Huffman coding. It costs some bytes on the
 * wire, but a constant block is encoded once for all connections and hits the peer's cache (`hpack.ts`).
 * Source: RFC 7541 section 6, and 7.1.3 for never-indexed literals.
 */
import { STATIC_TABLE } from './hpack-tables.ts'
import type { Header } from './hpack.ts'

/** A header name's static table indexes: the first one, and one per value. */
type StaticEntry = { readonly index: number; readonly values: Map<string, number> }

const STATIC: ReadonlyMap<string, StaticEntry> = knownNames()

function knownNames(): Map<string, StaticEntry> {
  const names = new Map<string, StaticEntry>()
  for (const [at, [name, value]] of STATIC_TABLE.entries()) {
    const known = names.get(name) ?? { index: at + 1, values: new Map() }
    known.values.set(value, at + 1)
    names.set(name, known)
  }
  return names
}

/**
 * Headers with secrets, sent as never-indexed literals: if a proxy compressed them, their size would leak their
 * content.
 */
const NEVER_INDEXED: ReadonlySet<string> = new Set(['authorization', 'cookie', 'proxy-authorization', 'token'])

const INDEXED = 0x80
const LITERAL = 0x00
const LITERAL_NEVER_INDEXED = 0x10
const TABLE_SIZE_UPDATE = 0x20

/** A dynamic table size update to 0, required after the peer lowers its table size (RFC 9113 section 4.3.1). */
export const TABLE_SIZE_ZERO: Uint8Array = Uint8Array.of(TABLE_SIZE_UPDATE)

/** Maximum encoding overhead per header: one index and two lengths. */
const MAX_OVERHEAD_BYTES = 2 + 6 + 6

/** Writes an HPACK prefixed integer at `at`, and returns the offset after it. */
function writeInteger(bytes: Uint8Array, at: number, prefixBits: number, flags: number, value: number): number {
  const mask = (1 << prefixBits) - 1
  if (value < mask) {
    bytes[at] = flags | value
    return at + 1
  }
  bytes[at] = flags | mask
  let end = at + 1
  let rest = value - mask
  for (; rest > 0x7f; rest >>>= 7) bytes[end++] = (rest & 0x7f) | 0x80
  bytes[end] = rest
  return end + 1
}

function writeText(bytes: Uint8Array, at: number, text: string): number {
  const { length } = text
  const begin = writeInteger(bytes, at, 7, 0, length)
  for (let i = 0; i < length; i++) bytes[begin + i] = text.charCodeAt(i)
  return begin + length
}

/** Encodes an HPACK header block. Names and values are Latin-1, and are not validated: that is up to the caller. */
export function encodeHeaders(headers: readonly Header[]): Uint8Array {
  let maxBytes = 0
  for (const [name, value] of headers) maxBytes += name.length + value.length + MAX_OVERHEAD_BYTES
  const bytes = new Uint8Array(maxBytes)
  let at = 0
  for (const [name, value] of headers) {
    const known = STATIC.get(name)
    const exact = known?.values.get(value)
    if (exact !== undefined) {
      at = writeInteger(bytes, at, 7, INDEXED, exact)
      continue
    }
    at = writeInteger(bytes, at, 4, NEVER_INDEXED.has(name) ? LITERAL_NEVER_INDEXED : LITERAL, known?.index ?? 0)
    if (known === undefined) at = writeText(bytes, at, name)
    at = writeText(bytes, at, value)
  }
  return bytes.subarray(0, at)
}
