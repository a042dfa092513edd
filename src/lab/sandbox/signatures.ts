/**
 * Replaces signing and verification. Deterministic signatures are computed synchronously. Randomized ones (ECDSA,
 * RSA-PSS) are rejected, because OpenSSL's generator cannot be seeded.
 */
import crypto, { KeyObject, type SignKeyObjectInput, type VerifyKeyObjectInput } from 'node:crypto'
import { types } from 'node:util'
import { type Answer, answer } from './random.ts'
import type { Guest } from './guest.ts'
import type { Replacer } from './monkey-patch.ts'

/** A key in one of the forms that Node.js takes: an object, a text or bytes, alone or with a padding. */
type SigningKey = SignKeyObjectInput | KeyObject | string
type Signing = readonly [algorithm: string | null, data: Uint8Array, key: SigningKey, callback?: Answer<Buffer>]
type Verifying = readonly [
  algorithm: string | null,
  data: Uint8Array,
  key: VerifyKeyObjectInput,
  signature: Uint8Array,
  callback?: Answer<boolean>,
]

const REPEATABLE: ReadonlySet<string> = new Set(['rsa', 'ed25519', 'ed448'])

export function replaceSignatures({ replace }: Replacer): void {
  const { sign, verify } = crypto
  // Rejects a key whose signatures are randomized. Called after signing, when the key is known to be valid.
  const rejectRandomized = (guest: Guest, key: SigningKey): void => {
    const kind = kindOf(key)
    if (!REPEATABLE.has(kind)) guest.reject(`crypto.sign() by ${kind}`)
  }
  replace(crypto, 'sign', (guest, [algorithm, data, key, callback]: Signing) => {
    const signature = sign(algorithm, data, key)
    rejectRandomized(guest, key)
    return answer(signature, callback)
  })
  replace(crypto, 'verify', (_guest, [algorithm, data, key, signature, callback]: Verifying) =>
    answer(verify(algorithm, data, key, signature), callback),
  )
  replace(crypto.Sign.prototype, 'sign', (guest, [key]: readonly [SigningKey], { real }) => {
    const signature = real()
    rejectRandomized(guest, key)
    return signature
  })
}

function kindOf(key: SigningKey): string {
  if (typeof key === 'object' && 'padding' in key && key.padding === crypto.constants.RSA_PKCS1_PSS_PADDING)
    return 'rsa-pss'
  const inner: unknown = typeof key === 'object' && 'key' in key ? key.key : key
  if (inner instanceof KeyObject) return inner.asymmetricKeyType ?? inner.type
  const object = types.isCryptoKey(inner) ? KeyObject.from(inner) : crypto.createPrivateKey(key as string)
  return object.asymmetricKeyType ?? object.type
}
