/** The notary's Ed25519 signing key, stored in `key.pem` in its directory. */
import { createPrivateKey, createPublicKey, generateKeyPairSync, sign, type KeyObject } from 'node:crypto'
import { SkeinError, utf8 } from '../../platform/base/index.ts'
import { promisify, type Signer } from '../../ops/notary/index.ts'
import { noteKey } from '../../ops/proof/index.ts'
import type { Disk } from '../../platform/world/index.ts'
import { pemOf } from '../../platform/world/node/index.ts'
import { refuse } from '../exit.ts'

const MAX_PEM_BYTES = 10_000
/** The raw public key is the last 32 bytes of its SPKI encoding (RFC 8410). */
const KEY_BYTES = 32

/** Generates the notary's key pair. It overwrites any existing key, so call it only when starting a new log. */
export async function makeKey(disk: Disk, directory: string): Promise<void> {
  const { privateKey } = generateKeyPairSync('ed25519')
  const pem = utf8(String(privateKey.export({ type: 'pkcs8', format: 'pem' })))
  await promisify<void>((done) => disk.replace(`${directory}/key.pem`, [pem], done))
}

export async function readSignature(disk: Disk, directory: string, origin: string): Promise<Signer> {
  const path = `${directory}/key.pem`
  const pem = await promisify<Uint8Array>((done) => disk.readWhole(path, MAX_PEM_BYTES, done)).catch((error: unknown) =>
    error instanceof SkeinError && error.code === 'not-found'
      ? refuse('not-found', `the key of the tree is lost: there is no ${path}`, LOST)
      : Promise.reject(error),
  )
  const privateKey = privateKeyOf(pem) ?? refuse('data-mismatch', `${path} is not an Ed25519 private key`, LOST)
  const publicKey = createPublicKey(privateKey).export({ type: 'spki', format: 'der' })
  return {
    key: noteKey(origin, new Uint8Array(publicKey.subarray(-KEY_BYTES))),
    sign: (text) => new Uint8Array(sign(null, text, privateKey)),
  }
}

const LOST =
  'Restore the file from a backup. Without it the notary cannot extend the tree: start a new one in another directory. Existing proofs stay valid.'

function privateKeyOf(pem: Uint8Array): KeyObject | undefined {
  try {
    const key = createPrivateKey(pemOf('key', pem))
    return key.asymmetricKeyType === 'ed25519' ? key : undefined
  } catch {
    return undefined
  }
}
