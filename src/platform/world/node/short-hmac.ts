/**
 * A fast HMAC-SHA256 (RFC 2104, FIPS 180-4) for short messages, which most peer traffic is. Node.js allocates several
 * objects per MAC and takes 2 to 10 µs. This avoids them, and hashes each key's two pad blocks only once.
 */

/** The native HMAC is faster above this message size. */
export const SHORT_BYTES = 256
const MAC_BYTES = 16
const BLOCK_BYTES = 64

/** The first 32 bits of the fractional parts of the cube roots of the first 64 primes. */
const ROUNDS = new Int32Array([
  0x428a2f98, 0x71374491, 0xb5c0fbcf, 0xe9b5dba5, 0x3956c25b, 0x59f111f1, 0x923f82a4, 0xab1c5ed5, 0xd807aa98,
  0x12835b01, 0x243185be, 0x550c7dc3, 0x72be5d74, 0x80deb1fe, 0x9bdc06a7, 0xc19bf174, 0xe49b69c1, 0xefbe4786,
  0x0fc19dc6, 0x240ca1cc, 0x2de92c6f, 0x4a7484aa, 0x5cb0a9dc, 0x76f988da, 0x983e5152, 0xa831c66d, 0xb00327c8,
  0xbf597fc7, 0xc6e00bf3, 0xd5a79147, 0x06ca6351, 0x14292967, 0x27b70a85, 0x2e1b2138, 0x4d2c6dfc, 0x53380d13,
  0x650a7354, 0x766a0abb, 0x81c2c92e, 0x92722c85, 0xa2bfe8a1, 0xa81a664b, 0xc24b8b70, 0xc76c51a3, 0xd192e819,
  0xd6990624, 0xf40e3585, 0x106aa070, 0x19a4c116, 0x1e376c08, 0x2748774c, 0x34b0bcb5, 0x391c0cb3, 0x4ed8aa4a,
  0x5b9cca4f, 0x682e6ff3, 0x748f82ee, 0x78a5636f, 0x84c87814, 0x8cc70208, 0x90befffa, 0xa4506ceb, 0xbef9a3f7,
  0xc67178f2,
])
/** SHA-256's initial state: the first 32 fractional bits of the square roots of the first eight primes. */
const START = [0x6a09e667, 0xbb67ae85, 0x3c6ef372, 0xa54ff53a, 0x510e527f, 0x9b05688c, 0x1f83d9ab, 0x5be0cd19] as const

const words = new Int32Array(64)
const state = new Int32Array(8)
/** The message with its padding. */
const input = new Uint8Array(SHORT_BYTES + 2 * BLOCK_BYTES)
/** The inner digest with its padding: together with the key's block it has 768 bits. */
const outerBlock = new Uint8Array(BLOCK_BYTES)
outerBlock[32] = 0x80
outerBlock[62] = 3

function rotateRight(x: number, bits: number): number {
  return (x >>> bits) | (x << (32 - bits))
}

function wordAt(bytes: Uint8Array, at: number): number {
  const high = ((bytes[at] as number) << 8) | (bytes[at + 1] as number)
  return (high << 16) | ((bytes[at + 2] as number) << 8) | (bytes[at + 3] as number)
}

/** Adds one block to the digest in `state`. */
function addBlock(bytes: Uint8Array, from: number): void {
  for (let i = 0, at = from; i < 16; i++, at += 4) words[i] = wordAt(bytes, at)
  for (let i = 16; i < 64; i++) {
    const x = words[i - 15] as number
    const y = words[i - 2] as number
    const s0 = rotateRight(x, 7) ^ rotateRight(x, 18) ^ (x >>> 3)
    const s1 = rotateRight(y, 17) ^ rotateRight(y, 19) ^ (y >>> 10)
    words[i] = ((words[i - 16] as number) + s0 + (words[i - 7] as number) + s1) | 0
  }
  let a = state[0] as number
  let b = state[1] as number
  let c = state[2] as number
  let d = state[3] as number
  let e = state[4] as number
  let f = state[5] as number
  let g = state[6] as number
  let h = state[7] as number
  for (let i = 0; i < 64; i++) {
    const choice = g ^ (e & (f ^ g))
    const majority = (a & b) | (c & (a | b))
    // Truncate each sum to 32 bits immediately, or V8 falls back to floating point.
    const one =
      (h +
        (rotateRight(e, 6) ^ rotateRight(e, 11) ^ rotateRight(e, 25)) +
        choice +
        (ROUNDS[i] as number) +
        (words[i] as number)) |
      0
    const two = ((rotateRight(a, 2) ^ rotateRight(a, 13) ^ rotateRight(a, 22)) + majority) | 0
    h = g
    g = f
    f = e
    e = (d + one) | 0
    d = c
    c = b
    b = a
    a = (one + two) | 0
  }
  state[0] = ((state[0] as number) + a) | 0
  state[1] = ((state[1] as number) + b) | 0
  state[2] = ((state[2] as number) + c) | 0
  state[3] = ((state[3] as number) + d) | 0
  state[4] = ((state[4] as number) + e) | 0
  state[5] = ((state[5] as number) + f) | 0
  state[6] = ((state[6] as number) + g) | 0
  state[7] = ((state[7] as number) + h) | 0
}

/** The SHA-256 states after a key's inner and outer pad blocks. */
type Keyed = { readonly inner: Int32Array; readonly outer: Int32Array }

function afterKey(key: Uint8Array, pad: number): Int32Array {
  const block = new Uint8Array(BLOCK_BYTES).fill(pad)
  for (const [i, byte] of key.entries()) block[i] = byte ^ pad
  state.set(START)
  addBlock(block, 0)
  return state.slice()
}

function putState(out: Uint8Array, sizeBytes: number): Uint8Array {
  for (let i = 0, at = 0; at < sizeBytes; i++, at += 4) {
    const word = state[i] as number
    out[at] = word >>> 24
    out[at + 1] = word >>> 16
    out[at + 2] = word >>> 8
    out[at + 3] = word
  }
  return out
}

type ShortHmac = (key: Uint8Array, parts: readonly Uint8Array[]) => Uint8Array | undefined

/**
 * Returns a function that computes the 16-byte truncated MAC of the concatenated `parts`, or undefined if they or the
 * key are too long. Keys must not be modified.
 */
export function createShortHmac(): ShortHmac {
  /** Cached states for the session keys of open peer connections. */
  const known = new WeakMap<Uint8Array, Keyed>()
  const keyed = (key: Uint8Array): Keyed => {
    const found = known.get(key)
    if (found !== undefined) return found
    const made = { inner: afterKey(key, 0x36), outer: afterKey(key, 0x5c) }
    known.set(key, made)
    return made
  }
  return (key, parts) => {
    let sizeBytes = 0
    for (const part of parts) sizeBytes += part.length
    if (sizeBytes > SHORT_BYTES || key.length > BLOCK_BYTES) return undefined
    let end = 0
    for (const part of parts) for (let i = 0; i < part.length; i++) input[end++] = part[i] as number
    const { inner, outer } = keyed(key)
    return macOf(inner, outer, end)
  }
}

/** Computes the MAC of the first `sizeBytes` of `input`. */
function macOf(inner: Int32Array, outer: Int32Array, sizeBytes: number): Uint8Array {
  const paddedBytes = Math.ceil((sizeBytes + 9) / BLOCK_BYTES) * BLOCK_BYTES
  input.fill(0, sizeBytes, paddedBytes)
  input[sizeBytes] = 0x80
  const bits = (sizeBytes + BLOCK_BYTES) * 8
  input[paddedBytes - 2] = bits >>> 8
  input[paddedBytes - 1] = bits
  state.set(inner)
  for (let at = 0; at < paddedBytes; at += BLOCK_BYTES) addBlock(input, at)
  putState(outerBlock, 32)
  state.set(outer)
  addBlock(outerBlock, 0)
  return putState(new Uint8Array(MAC_BYTES), MAC_BYTES)
}
