/**
 * Secrets derived from the cluster key with HMAC-SHA256 (RFC 2104): handshake proofs, session keys and record tags.
 * Each purpose has its own label, for domain separation.
 */
import { hmac } from '@noble/hashes/hmac.js'
import { sha256 } from '@noble/hashes/sha2.js'
import { CLIENT_KEY_PREFIX, toHex, utf8, writeU32, writeU53 } from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'

export const PROOF_BYTES = 32
/**
 * Length of a record's MAC: half of an HMAC-SHA256, which RFC 2104 (section 5) allows. An attacker has only one try per
 * connection.
 */
export const TAG_BYTES = 16

/** Length of an S3 secret key before hex encoding. AWS secret keys have 40 characters, and some clients check that. */
const SECRET_BYTES = 20
const FINGERPRINT_BYTES = 6
const SEPARATOR: Uint8Array = Uint8Array.of(0)

/** HMAC of a label and `parts`, which must be self-delimiting. */
export function prove(key: Uint8Array, label: string, parts: readonly Uint8Array[]): Uint8Array {
  const mac = hmac.create(sha256, key).update(utf8(label)).update(SEPARATOR)
  for (const part of parts) mac.update(part)
  return mac.digest()
}

/** Answers a joining server's nonce with proof of the cluster key. Both inputs have a fixed length. */
export function proveKey(key: Uint8Array, nonce: Uint8Array, cluster: bigint): Uint8Array {
  const of = new Uint8Array(8)
  new DataView(of.buffer).setBigUint64(0, cluster)
  return prove(key, 'skein key check', [nonce, of])
}

/** Signs a user's auth token, so that any server can verify it. */
export function signToken(key: Uint8Array, token: Uint8Array): Uint8Array {
  return prove(key, 'skein user token', [token])
}

/** The bearer token that members send with their gRPC calls to a peer URL. */
export function memberToken(key: Uint8Array): string {
  return toHex(prove(key, 'skein member token', []))
}

/** Admits a client while users are not enabled. Unlike the cluster key, it makes no member and no root. */
export function clientKeyOf(key: Uint8Array): string {
  return CLIENT_KEY_PREFIX + toHex(prove(key, 'skein client key', []))
}

/** Signs an offline client's access token. Never valid as a user's auth token. */
export function signOfflineToken(key: Uint8Array, token: Uint8Array): Uint8Array {
  return prove(key, 'skein device token', [token])
}

/** Derives the secret of an S3 access key. Every server can compute it, so it is never stored. */
export function accessKeySecret(key: Uint8Array, id: string): string {
  return toHex(prove(key, 'skein access key', [utf8(id)]).subarray(0, SECRET_BYTES))
}

/** Names a key without revealing it: the start of what `sha256sum` prints for its file from `skein keygen`. */
export function keyFingerprint(key: Uint8Array): string {
  return toHex(sha256(utf8(`${toHex(key)}\n`)).subarray(0, FINGERPRINT_BYTES))
}

/** Constant-time comparison, to prevent timing attacks. */
export function equalProofs(a: Uint8Array, b: Uint8Array): boolean {
  if (a.length !== b.length) return false
  let difference = 0
  for (let i = 0; i < a.length; i++) difference |= (a[i] as number) ^ (b[i] as number)
  return difference === 0
}

/** Computes a record's MAC. The implicit sequence number prevents replay and reordering. */
export type Tagger = (sequence: number, body: Uint8Array) => Uint8Array

/**
 * Creates a connection's record MAC function. `native` is the platform's faster HMAC, if any: all peer traffic passes
 * through here.
 */
export function createTagger(key: Uint8Array, native: World['authenticate']): Tagger {
  const digest = native === undefined ? portableDigest(key) : (parts: readonly Uint8Array[]) => native(key, parts)
  const head = new Uint8Array(12)
  return (sequence, body) => {
    writeU53(head, 0, sequence)
    writeU32(head, 8, body.length)
    const code = digest([head, body])
    return code.length === TAG_BYTES ? code : code.subarray(0, TAG_BYTES)
  }
}

/**
 * HMAC in plain JavaScript. The padded key blocks are hashed once and the state is cloned, which halves the cost of a
 * small record.
 */
function portableDigest(key: Uint8Array): (parts: readonly Uint8Array[]) => Uint8Array {
  const keyed = hmac.create(sha256, key)
  return (parts) => {
    const mac = keyed.clone()
    for (const part of parts) mac.update(part)
    return mac.digest()
  }
}
