/**
 * A fast 64-bit keyed digest that replaces HMAC-SHA256 in simulations. It is about 50 times cheaper, and detects
 * corruption but not forgery.
 */

/** The length of the authentication tag that peer connections compare. */
const TAG_BYTES = 16

export function fakeHmac(key: Uint8Array, parts: readonly Uint8Array[]): Uint8Array {
  // The two 32-bit hash lanes stay local to this function: shared between functions, V8 would box them and allocate on
  // each update.
  let a = 0x243f6a88
  let b = 0x13198a2e
  for (let part = -1; part < parts.length; part++) {
    const bytes = part < 0 ? key : (parts[part] as Uint8Array)
    const { length } = bytes
    let at = 0
    for (const last = length - 4; at <= last; at += 4) {
      // The casts are safe, because `at + 3` is below the length.
      const word =
        (bytes[at] as number) |
        ((bytes[at + 1] as number) << 8) |
        ((bytes[at + 2] as number) << 16) |
        ((bytes[at + 3] as number) << 24)
      a = Math.imul(a ^ word, 0x9e3779b1)
      a ^= a >>> 15
      b = Math.imul(b ^ word, 0x85ebca6b)
      b = (((b << 13) | (b >>> 19)) + a) | 0
    }
    let rest = length
    for (; at < length; at++) rest = (rest << 8) | (bytes[at] as number)
    a = Math.imul(a ^ rest, 0xc2b2ae35)
    a ^= a >>> 16
    b = (Math.imul(b ^ rest, 0x27d4eb2f) + a) | 0
  }
  const made = new Uint8Array(TAG_BYTES)
  for (let i = 0; i < TAG_BYTES; i++) {
    const lane = i < TAG_BYTES / 2 ? a : b
    made[i] = lane >>> (8 * (i & 3))
  }
  return made
}
