/** HMAC-SHA256 (RFC 2104) for peer traffic, truncated to 16 bytes. */
import { createHmac, hash } from 'node:crypto'

const MAC_BYTES = 16
const BLOCK_BYTES = 64
const DIGEST_BYTES = 32
const [INNER_PAD, OUTER_PAD] = [0x36, 0x5c]
/** Above this size, copying the message costs more than an `Hmac` object. */
export const MAX_SHORT_BYTES = 8_192

/**
 * Returns a function that computes the MAC of the concatenated `parts`. Most messages are short, and an `Hmac` object
 * costs more to create and collect than they cost to hash. Two one-shot hashes give the same MAC without one.
 */
export function createAuthenticator(): (key: Uint8Array, parts: readonly Uint8Array[]) => Uint8Array {
  const inner = new Uint8Array(BLOCK_BYTES + MAX_SHORT_BYTES)
  const outer = new Uint8Array(BLOCK_BYTES + DIGEST_BYTES)
  return (key, parts) => {
    let sizeBytes = 0
    for (const part of parts) sizeBytes += part.length
    if (sizeBytes > MAX_SHORT_BYTES || key.length > BLOCK_BYTES) {
      const hmac = createHmac('sha256', key)
      for (const part of parts) hmac.update(part)
      return copyDigest(hmac.digest('binary'), new Uint8Array(MAC_BYTES), 0)
    }
    for (let i = 0; i < BLOCK_BYTES; i++) {
      const byte = i < key.length ? (key[i] as number) : 0
      inner[i] = byte ^ INNER_PAD
      outer[i] = byte ^ OUTER_PAD
    }
    let end = BLOCK_BYTES
    for (const part of parts) {
      inner.set(part, end)
      end += part.length
    }
    copyDigest(hash('sha256', inner.subarray(0, end), 'binary'), outer, BLOCK_BYTES)
    return copyDigest(hash('sha256', outer, 'binary'), new Uint8Array(MAC_BYTES), 0)
  }
}

/** Fills the rest of `to`. Digests are taken as Latin-1 strings, because a `Buffer` is allocated outside the heap. */
function copyDigest(digest: string, to: Uint8Array, at: number): Uint8Array {
  for (let i = at; i < to.length; i++) to[i] = digest.charCodeAt(i - at)
  return to
}
