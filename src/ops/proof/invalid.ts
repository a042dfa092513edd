/** The `proof-invalid` error, and strict base64 decoding. */
import { failure, fromBase64, SkeinError, toBase64 } from '../../platform/base/index.ts'

export function invalid(reason: string): never {
  throw new SkeinError(failure('proof-invalid', `the proof does not hold: ${reason}`))
}

/**
 * Decodes base64. Returns undefined unless the text is exactly what encoding the bytes gives, so that each proof has
 * only one valid form.
 */
export function decodeCanonicalBase64(encoded: string): Uint8Array | undefined {
  const bytes = fromBase64(encoded)
  return bytes !== undefined && toBase64(bytes) === encoded ? bytes : undefined
}
