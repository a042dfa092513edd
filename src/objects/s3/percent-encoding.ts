/**
 * Percent-encoding as S3 uses it in signatures and listings. Wire strings are Latin-1, because signatures cover bytes.
 * Source: RFC 3986 section 2; AWS Signature Version 4, "UriEncode".
 */

const UNRESERVED = /[A-Za-z0-9._~-]/
const HEX_PAIR = /^[0-9a-fA-F]{2}$/

const ENCODED: readonly string[] = Array.from({ length: 256 }, (_, byte) => {
  const character = String.fromCharCode(byte)
  return UNRESERVED.test(character) ? character : `%${byte.toString(16).toUpperCase().padStart(2, '0')}`
})

export function percentEncoded(bytes: Uint8Array, keepsSlash: boolean = false): string {
  let encoded = ''
  for (const byte of bytes) encoded += keepsSlash && byte === 0x2f ? '/' : ENCODED[byte]
  return encoded
}

/** Percent-decodes a string. A `%` that is not followed by two hex digits is kept literally. */
export function percentDecoded(encoded: string): Uint8Array {
  const bytes = new Uint8Array(encoded.length)
  let length = 0
  for (let at = 0; at < encoded.length; at++) {
    const pair = encoded[at] === '%' ? encoded.slice(at + 1, at + 3) : ''
    if (HEX_PAIR.test(pair)) {
      bytes[length++] = Number.parseInt(pair, 16)
      at += 2
    } else bytes[length++] = encoded.charCodeAt(at)
  }
  return bytes.subarray(0, length)
}

export type Parameter = readonly [name: Uint8Array, value: Uint8Array]

/** Parses a query string. `+` decodes to a space, as in forms. */
export function parametersOf(query: string): readonly Parameter[] {
  return query
    .split('&')
    .filter((part) => part !== '')
    .map((part) => {
      const at = part.indexOf('=')
      const [name, value] = at === -1 ? [part, ''] : [part.slice(0, at), part.slice(at + 1)]
      return [percentDecoded(name.replaceAll('+', ' ')), percentDecoded(value.replaceAll('+', ' '))]
    })
}
