/** Converts between bytes and base64 with padding (RFC 4648 section 4). */
import { base64Slice, fromLatin1, latin1 } from './bytes.ts'

/** `atob` would also take white space, and text without padding. */
const BASE64 = /^[A-Za-z0-9+/]*={0,2}$/

export function toBase64(bytes: Uint8Array): string {
  return base64Slice === undefined ? btoa(latin1(bytes)) : base64Slice.call(bytes, 0, bytes.length)
}

/** Decodes padded base64, or returns undefined if it is malformed. */
export function fromBase64(text: string): Uint8Array | undefined {
  return text.length % 4 === 0 && BASE64.test(text) ? fromLatin1(atob(text)) : undefined
}
