/** Converts between bytes and base64 with padding (RFC 4648 section 4). */
import { base64Slice } from './bytes.ts'

const ALPHABET = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/'
const NONE = 64
/** Maps a character code to its 6-bit value. */
const VALUES: Readonly<Uint8Array> = valuesOf(ALPHABET)

function valuesOf(alphabet: string): Uint8Array {
  const values = new Uint8Array(128).fill(NONE)
  for (let i = 0; i < alphabet.length; i++) values[alphabet.charCodeAt(i)] = i
  return values
}

export function toBase64(bytes: Uint8Array): string {
  if (base64Slice !== undefined) return base64Slice.call(bytes, 0, bytes.length)
  let text = ''
  for (let i = 0; i < bytes.length; i += 3) {
    const [a = 0, b = 0, c = 0] = bytes.subarray(i, i + 3)
    const bits = (a << 16) | (b << 8) | c
    const left = bytes.length - i
    text += `${ALPHABET[bits >> 18]}${ALPHABET[(bits >> 12) & 63]}`
    text += `${left > 1 ? ALPHABET[(bits >> 6) & 63] : '='}${left > 2 ? ALPHABET[bits & 63] : '='}`
  }
  return text
}

/** Decodes padded base64, or returns undefined if it is malformed. */
export function fromBase64(text: string): Uint8Array | undefined {
  if (text.length % 4 !== 0) return undefined
  const padding = text.endsWith('==') ? 2 : text.endsWith('=') ? 1 : 0
  const length = text.length - padding
  const bytes = new Uint8Array((text.length / 4) * 3 - padding)
  let at = 0
  let bits = 0
  for (let i = 0; i < length; i++) {
    const value = VALUES[text.charCodeAt(i)] ?? NONE
    if (value === NONE) return undefined
    bits = ((bits << 6) | value) & 0xffffff
    const place = i & 3
    if (place > 0) bytes[at++] = bits >> (6 - 2 * place)
  }
  return bytes
}
